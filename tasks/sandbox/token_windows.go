package sandbox

import (
	"fmt"
	"slices"
	"unsafe"

	"golang.org/x/sys/windows"
)

const (
	// tokenInfoBytes holds any list of privileges and any integrity label.
	tokenInfoBytes = 4 << 10
	// lowLabel lets processes of low integrity write a directory and its entries.
	lowLabel = "S:(ML;OICI;NW;;;LW)"
)

// traversePrivilege is SeChangeNotifyPrivilege. Without it a path opens only if each
// directory on the way allows that.
var traversePrivilege = windows.LUID{LowPart: 23}

// openOwnToken opens the token of this process. The caller closes it.
func openOwnToken(access uint32) (token windows.Token, err error) {
	if err := windows.OpenProcessToken(windows.CurrentProcess(), windows.TOKEN_QUERY|access, &token); err != nil {
		return 0, fmt.Errorf("open token: %w", err)
	}
	return token, nil
}

// tokenInfo returns the information of a class, which begins with a T.
func tokenInfo[T any](token windows.Token, class uint32) (*T, error) {
	buffer := make([]byte, tokenInfoBytes)
	var n uint32
	if err := windows.GetTokenInformation(token, class, &buffer[0], tokenInfoBytes, &n); err != nil {
		return nil, fmt.Errorf("read token: %w", err)
	}
	return (*T)(unsafe.Pointer(&buffer[0])), nil
}

// sparePrivileges returns the privileges of a token that a child does not need, enabled
// or not.
func sparePrivileges(token windows.Token) ([]windows.LUIDAndAttributes, error) {
	held, err := tokenInfo[windows.Tokenprivileges](token, windows.TokenPrivileges)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(held.AllPrivileges(), func(p windows.LUIDAndAttributes) bool { return p.Luid == traversePrivilege }), nil
}

// removePrivileges removes the spare privileges of this process for good.
func removePrivileges() error {
	token, err := openOwnToken(windows.TOKEN_ADJUST_PRIVILEGES)
	if err != nil {
		return err
	}
	defer token.Close()
	spare, err := sparePrivileges(token)
	if err != nil {
		return err
	}
	for _, p := range spare {
		p.Attributes = windows.SE_PRIVILEGE_REMOVED
		change := windows.Tokenprivileges{PrivilegeCount: 1, Privileges: [1]windows.LUIDAndAttributes{p}}
		if err := windows.AdjustTokenPrivileges(token, false, &change, 0, nil, nil); err != nil {
			return fmt.Errorf("remove privilege: %w", err)
		}
	}
	spare, err = sparePrivileges(token)
	return confirm(err == nil && len(spare) == 0)
}

// lowerIntegrity gives this process low integrity for good, and keeps one directory
// writable. If the directory takes no label the process stays as it is, because it could
// not work otherwise.
func lowerIntegrity(writable string) error {
	if err := labelLow(writable); err != nil {
		return fmt.Errorf("label the staging directory: %w", err)
	}
	low, err := windows.CreateWellKnownSid(windows.WinLowLabelSid)
	if err != nil {
		return err
	}
	token, err := openOwnToken(windows.TOKEN_ADJUST_DEFAULT)
	if err != nil {
		return err
	}
	defer token.Close()
	label := windows.Tokenmandatorylabel{Label: windows.SIDAndAttributes{Sid: low, Attributes: windows.SE_GROUP_INTEGRITY}}
	if err := windows.SetTokenInformation(token, windows.TokenIntegrityLevel, (*byte)(unsafe.Pointer(&label)), label.Size()); err != nil {
		return fmt.Errorf("set integrity level: %w", err)
	}
	got, err := tokenInfo[windows.Tokenmandatorylabel](token, windows.TokenIntegrityLevel)
	return confirm(err == nil && got.Label.Sid.Equals(low))
}

// labelLow labels an empty directory.
func labelLow(dir string) error {
	descriptor, err := windows.SecurityDescriptorFromString(lowLabel)
	if err != nil {
		return err
	}
	path, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return err
	}
	const shareAll = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	h, err := windows.CreateFile(path, windows.READ_CONTROL|windows.WRITE_OWNER, shareAll, nil, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS, 0)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h)
	return windows.SetKernelObjectSecurity(h, windows.LABEL_SECURITY_INFORMATION, descriptor)
}
