//go:build unix

package tempdir

import (
	"io/fs"
	"os"
	"syscall"
)

// IsOwn reports whether a file belongs to the current user.
func IsOwn(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}
