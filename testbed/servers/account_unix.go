//go:build unix && !lite

package servers

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// withoutRoot has cmd run under another account if this process is root's, for a
// program that refuses to be, and gives it dir. The account is the first of names that
// there is.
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
				return fmt.Errorf("%s refuses to run as root, and the account %s may not enter %s; set TMPDIR to a folder that all may enter", cmd.Path, name, above)
			}
		}
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		return os.Chown(dir, int(uid), int(gid))
	}
	return fmt.Errorf("%s refuses to run as root, and there is no account of %q to run it under", cmd.Path, names)
}
