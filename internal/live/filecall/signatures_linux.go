//go:build linux && (amd64 || arm64)

package filecall

import (
	"maps"
	"sync"

	"golang.org/x/sys/unix"
)

// A signature has the Op of a system call, and the meaning of its leading arguments.
type signature struct {
	op         string
	parameters []parameter
}

func op(name string, parameters ...parameter) signature { return signature{name, parameters} }

type parameter int

const (
	descriptor   parameter = iota // an open file
	base                          // the descriptor to which the next path is relative
	entry                         // a path whose last element is not followed if it is a symbolic link
	target                        // a path whose last element may be
	linkText                      // the content of a symbolic link
	input                         // a buffer to write, followed by its length
	inputVector                   // an array of struct iovec
	output                        // a buffer to read into
	openFlags                     // as in open(2)
	openHow                       // a pointer to them
	unlinkFlags                   // as in unlinkat(2)
	flockFlags                    // as in flock(2)
	fcntlCommand                  // followed by its argument
)

// signatures returns the calls that are traced, by their numbers.
var signatures = sync.OnceValue(func() map[uint64]signature {
	all := map[uint64]signature{
		unix.SYS_OPENAT:     op("open", base, target, openFlags),
		unix.SYS_OPENAT2:    op("open", base, target, openHow),
		unix.SYS_CLOSE:      op("close", descriptor),
		unix.SYS_READ:       op("read", descriptor, output),
		unix.SYS_PREAD64:    op("read", descriptor, output),
		unix.SYS_READV:      op("read", descriptor),
		unix.SYS_PREADV:     op("read", descriptor),
		unix.SYS_PREADV2:    op("read", descriptor),
		unix.SYS_WRITE:      op("write", descriptor, input),
		unix.SYS_PWRITE64:   op("write", descriptor, input),
		unix.SYS_WRITEV:     op("write", descriptor, inputVector),
		unix.SYS_PWRITEV:    op("write", descriptor, inputVector),
		unix.SYS_PWRITEV2:   op("write", descriptor, inputVector),
		unix.SYS_TRUNCATE:   op("truncate", target),
		unix.SYS_FTRUNCATE:  op("truncate", descriptor),
		unix.SYS_FSYNC:      op("fsync", descriptor),
		unix.SYS_FDATASYNC:  op("fsync", descriptor),
		unix.SYS_FLOCK:      op("flock", descriptor, flockFlags),
		unix.SYS_FCNTL:      op("fcntl", descriptor, fcntlCommand),
		unix.SYS_GETDENTS64: op("readdir", descriptor),
		unix.SYS_NEWFSTATAT: op("stat", base, target),
		unix.SYS_STATX:      op("stat", base, target),
		unix.SYS_FACCESSAT:  op("access", base, target),
		unix.SYS_FACCESSAT2: op("access", base, target),
		unix.SYS_UTIMENSAT:  op("utime", base, target),
		unix.SYS_FCHMODAT:   op("chmod", base, target),
		unix.SYS_MKDIRAT:    op("mkdir", base, entry),
		unix.SYS_MKNODAT:    op("mknod", base, entry),
		unix.SYS_UNLINKAT:   op("unlink", base, entry, unlinkFlags),
		unix.SYS_RENAMEAT:   op("rename", base, entry, base, entry),
		unix.SYS_RENAMEAT2:  op("rename", base, entry, base, entry),
		unix.SYS_LINKAT:     op("link", base, entry, base, entry),
		unix.SYS_SYMLINKAT:  op("symlink", linkText, base, entry),
		unix.SYS_READLINKAT: op("readlink", base, entry, output),
	}
	maps.Copy(all, olderSignatures())
	return all
})
