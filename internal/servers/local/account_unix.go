//go:build unix

package local

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// withoutRoot is for programs that refuse to run as root. If this process is root, it makes
// cmd run as the first of the named users that exists, and chowns dir to that user.
func withoutRoot(cmd *exec.Cmd, dir string, names ...string) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if os.Geteuid() != 0 {
		return nil
	}
	for _, name := range names {
		account, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err := strconv.ParseUint(account.Uid, 10, 32)
		if err != nil {
			return err
		}
		gid, err := strconv.ParseUint(account.Gid, 10, 32)
		if err != nil {
			return err
		}
		for above := filepath.Dir(dir); above != "/"; above = filepath.Dir(above) {
			if found, err := os.Stat(above); err != nil || found.Mode()&0o001 == 0 {
				return fmt.Errorf("%s refuses to run as root, and user %s cannot access %s; set TMPDIR to a world-accessible directory", cmd.Path, name, above)
			}
		}
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		return os.Chown(dir, int(uid), int(gid))
	}
	return fmt.Errorf("%s refuses to run as root, and none of the users %q exists", cmd.Path, names)
}

// giveTo chowns a file to the user that withoutRoot has chosen for cmd, if any.
func giveTo(cmd *exec.Cmd, path string) error {
	if cmd.SysProcAttr == nil || cmd.SysProcAttr.Credential == nil {
		return nil
	}
	account := cmd.SysProcAttr.Credential
	return os.Lchown(path, int(account.Uid), int(account.Gid))
}
