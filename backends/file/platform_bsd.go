//go:build darwin || freebsd

package file

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// fileSystem returns the kind and name of dir's file system. It trusts the
// MNT_LOCAL flag, and takes a RAM disk for a disk.
func fileSystem(dir *os.File) (fsKind, string, error) {
	var stat unix.Statfs_t
	if err := unix.Fstatfs(int(dir.Fd()), &stat); err != nil {
		return local, "", fmt.Errorf("fstatfs: %w", err)
	}
	switch name := unix.ByteSliceToString(stat.Fstypename[:]); {
	case uint64(stat.Flags)&unix.MNT_LOCAL == 0:
		return network, name, nil
	case name == "tmpfs":
		return volatile, name, nil
	}
	return local, "", nil
}
