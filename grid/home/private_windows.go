package home

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/windows"
)

// MakePrivate makes a directory that other users cannot open, with its parents. All that is
// made in it inherits this. One that exists stays as it is.
func MakePrivate(dir string) error {
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	// As in a user's profile: the user, the system and administrators, and nothing from above.
	rules, err := windows.SecurityDescriptorFromString(fmt.Sprintf("D:P(A;OICI;FA;;;%s)(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)", user.User.Sid))
	if err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	attributes := windows.SecurityAttributes{SecurityDescriptor: rules}
	attributes.Length = uint32(unsafe.Sizeof(attributes))
	if err := windows.CreateDirectory(name, &attributes); err != nil && !errors.Is(err, os.ErrExist) {
		return &os.PathError{Op: "mkdir", Path: dir, Err: err}
	}
	return nil
}

// Rights by which the entries of a directory can be read and changed.
const (
	readRights  = windows.GENERIC_ALL | windows.GENERIC_READ | windows.FILE_READ_DATA
	writeRights = windows.GENERIC_ALL | windows.GENERIC_WRITE | windows.FILE_WRITE_DATA | windows.FILE_APPEND_DATA | windows.WRITE_DAC
)

// crowds are the groups to which other users belong without being named.
var crowds = map[string]string{"S-1-1-0": "Everyone", "S-1-5-4": "Interactive", "S-1-5-11": "Authenticated Users", "S-1-5-32-545": "Users"}

// AccessOf returns what other users can do with a directory. Rights that were given to a
// user by name do not count.
func AccessOf(dir string) (Access, error) {
	rules, err := windows.GetNamedSecurityInfo(dir, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil && !errors.Is(err, windows.ERROR_NOT_SUPPORTED) {
		return Access{}, &os.PathError{Op: "read access rules", Path: dir, Err: err}
	}
	var list *windows.ACL
	if rules != nil {
		list, _, _ = rules.DACL() // nil if there is none
	}
	if list == nil {
		return Access{Read: true, Write: true, Why: "it has no access rules", Mend: "move it to a disk with NTFS"}, nil
	}
	var access Access
	for i := range uint32(list.AceCount) {
		var rule *windows.ACCESS_ALLOWED_ACE
		if err := windows.GetAce(list, i, &rule); err != nil {
			return Access{}, err
		}
		if rule.Header.AceType != windows.ACCESS_ALLOWED_ACE_TYPE || rule.Mask&(readRights|writeRights) == 0 {
			continue
		}
		if group, ok := crowds[(*windows.SID)(unsafe.Pointer(&rule.SidStart)).String()]; ok && !access.Write {
			access = Access{Read: access.Read || rule.Mask&readRights != 0, Write: rule.Mask&writeRights != 0, Why: "group " + group,
				Mend: "remove that group in the folder's Properties, under Security, Advanced"}
		}
	}
	return access, nil
}
