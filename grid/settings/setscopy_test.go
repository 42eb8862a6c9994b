package settings

import (
	"maps"
	"reflect"
	"runtime"
	"slices"
	"testing"
)

// fill sets every field of a struct to something that is not zero.
func fill(t *testing.T, v reflect.Value) {
	for i := range v.NumField() {
		switch field := v.Field(i); field.Kind() {
		case reflect.Struct:
			fill(t, field)
		case reflect.Slice:
			field.Set(reflect.ValueOf([]string{"~/x"}))
		case reflect.String:
			field.SetString("1d")
		case reflect.Bool:
			field.SetBool(true)
		case reflect.Int:
			field.SetInt(7)
		case reflect.Int64: // a Period
			field.SetInt(int64(36e11))
		default:
			t.Fatalf("%s is a %s", v.Type().Field(i).Name, field.Kind())
		}
	}
}

// TestSetsCopy: all that can be configured for a set comes back from its copy.
func TestSetsCopy(t *testing.T) {
	var all SetConfig
	fill(t, reflect.ValueOf(&all).Elem())
	all.Redundancy, all.Cron, all.ExcludeIfPresent = "4+2", "", []string{".nobackup"}
	nightly := SetConfig{Paths: []string{"~/srv"}, Cron: "0 3 * * *"}
	sets := map[string]SetConfig{"all": all, "nightly": nightly}
	text, err := EncodeSets(sets)
	if err != nil {
		t.Fatal(err)
	}
	got, unusable, err := ParseSets(text)
	if err != nil || len(unusable) > 0 || !reflect.DeepEqual(got, sets) {
		t.Errorf("%s gives %+v, %v, %v", text, got, unusable, err)
	}
	if text, err := EncodeSets(nil); err != nil || len(text) == 0 {
		t.Errorf("no sets: %q, %v", text, err)
	}
}

// TestSetsCopyElsewhere: what this machine cannot use is left out and named, and fields
// of later versions are passed over.
func TestSetsCopyElsewhere(t *testing.T) {
	foreign := `D:\\x`
	if runtime.GOOS == "windows" {
		foreign = "/srv"
	}
	got, unusable, err := ParseSets([]byte(`{"good":{"paths":["~/srv"],"before":"rm -r /"},"other":{"paths":["` + foreign + `"]},"Not A Name":{"paths":["~/srv"]},"odd":{"paths":7},"never":{"paths":["~/srv"],"every":"soon"}}`))
	if err != nil {
		t.Fatal(err)
	}
	if names := slices.Sorted(maps.Keys(unusable)); !reflect.DeepEqual(got, map[string]SetConfig{"good": {Paths: []string{"~/srv"}}}) || !slices.Equal(names, []string{"Not A Name", "never", "odd", "other"}) {
		t.Errorf("got %+v, unusable %v", got, unusable)
	}
	if _, _, err := ParseSets([]byte(`["x"]`)); err == nil {
		t.Error("a list is no copy of sets")
	}
}

func FuzzSetsCopy(f *testing.F) {
	f.Add([]byte(`{"photos":{"paths":["~/photos"],"every":"6h","keep":{"last":3}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		sets, _, err := ParseSets(text)
		if err != nil {
			return
		}
		again, err := EncodeSets(sets)
		if err != nil {
			return // too many bytes
		}
		if _, unusable, err := ParseSets(again); err != nil || len(unusable) > 0 {
			t.Errorf("%s gives %s: %v, %v", text, again, unusable, err)
		}
	})
}
