package batch_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"gotong/tasks/batch"
)

// tableTasks returns the arguments of each task for a table that can be read only once.
func tableTasks(plan batch.Plan, separator string, csv bool, table, line string) (string, error) {
	args, sources, err := batch.SplitArgs(strings.Fields(line))
	if err = errors.Join(err, plan.SetColumns(separator, csv)); err != nil {
		return "", err
	}
	plan.Sources = sources
	stdin := io.NopCloser(strings.NewReader(table))
	args, open, err := plan.NameColumns(args, func(string) (io.ReadCloser, error) { return stdin, nil })
	if err != nil {
		return "", err
	}
	template, err := batch.ParseTemplate(args, false)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	for values, err := range plan.Tasks(open) {
		if err == nil {
			args, err = template.Expand(1, values)
		}
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&out, "%q", args)
	}
	return out.String(), nil
}

func TestTablesAsSpreadsheetsSaveThem(t *testing.T) {
	const want = `["17" "Lee, Ann"]["4" "two\n\"lines\""]`
	const comma = "name,age\n\"Lee, Ann\",17\n\"two\n\"\"lines\"\"\",4"
	semicolon := "name;age\nLee, Ann;17\n\"two\n\"\"lines\"\"\";4\n"
	for _, table := range []string{
		comma, "\ufeff" + strings.ReplaceAll(comma, "\n", "\r\n"), "\n" + comma + "\n,\n \n", strings.Replace(comma, "name,age", "Name , AGE", 1),
		semicolon, strings.ReplaceAll(semicolon, ";", "\t"), "sep=|\n" + strings.ReplaceAll(semicolon, ";", "|"),
		"\xff\xfe" + strings.Join(strings.Split(comma, ""), "\x00") + "\x00",
	} {
		if got, err := tableTasks(batch.Plan{}, "", true, table, "{age} {name} :::: -"); got != want {
			t.Errorf("%q gave %s, %v", table, got, err)
		}
	}
}

func TestColumns(t *testing.T) {
	for _, c := range []struct {
		header, csv                  bool
		separator, table, line, want string
	}{
		{false, false, "|", "anna|17", "{1} {2} :::: -", `["anna" "17"]`},
		{false, false, " | ", "a b | c", ":::: -", `["a b" "c"]`},
		{false, false, ".", "a.b", ":::: -", `["a" "b"]`},
		{false, false, ",|;", "a,b;c", "{x} :::: -", `["{x}" "a" "b" "c"]`},
		{false, true, ",", "a;b,c", ":::: -", `["a;b" "c"]`},
		{false, true, "", "", `::: "a,b",c`, `["a,b" "c"]`},
		{true, false, "", "f\nd/a.x\nb", "{n}{f/.} ::: n 1 2 :::: -", `["1a"]["1b"]["2a"]["2b"]`},
		{true, true, "", "a,b\n" + strings.Repeat("1,2\n", 100_000), "{2} :::: -", strings.Repeat(`["2"]`, 100_000)},
		{false, true, "", "city,n\nRome,1", "{ctiy} :::: -", `{ctiy} names no column; the first row has ["city" "n"]`},
		{false, true, "", "a,b\nLee, Ann,17", ":::: -", "line 2 does not have 2 cells"},
		{false, true, "", "a\n\"b\n" + strings.Repeat("c\n", 200_000), ":::: -", "is a quote missing?"},
		{false, true, "", strings.Repeat("c", 400_000), ":::: -", "a row of more than"},
		{false, true, ",+", "", ":::: -", "by one character"},
	} {
		got, err := tableTasks(batch.Plan{Header: c.header}, c.separator, c.csv, c.table, c.line)
		if got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%.40q with %s gave %.80s, %v", c.table, c.line, got, err)
		}
	}
}

func FuzzTable(f *testing.F) {
	f.Add("a;b\n\"1\n\";2\n")
	f.Fuzz(func(t *testing.T, table string) {
		all, err := tableTasks(batch.Plan{}, "", true, table, ":::: -")
		rest, errRest := tableTasks(batch.Plan{Header: true}, "", true, table, ":::: -")
		if err == nil && (errRest != nil || !strings.HasSuffix(all, rest)) {
			t.Errorf("%s, and without its header %s, %v", all, rest, errRest)
		}
	})
}
