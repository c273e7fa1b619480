package filecall

import "golang.org/x/sys/unix"

// olderSignatures returns the calls that newer architectures do without.
func olderSignatures() map[uint64]signature {
	return map[uint64]signature{
		unix.SYS_OPEN:      op("open", target, openFlags),
		unix.SYS_CREAT:     op("create", target),
		unix.SYS_STAT:      op("stat", target),
		unix.SYS_LSTAT:     op("stat", entry),
		unix.SYS_ACCESS:    op("access", target),
		unix.SYS_UTIME:     op("utime", target),
		unix.SYS_UTIMES:    op("utime", target),
		unix.SYS_FUTIMESAT: op("utime", base, target),
		unix.SYS_CHMOD:     op("chmod", target),
		unix.SYS_MKDIR:     op("mkdir", entry),
		unix.SYS_MKNOD:     op("mknod", entry),
		unix.SYS_RMDIR:     op("rmdir", entry),
		unix.SYS_UNLINK:    op("unlink", entry),
		unix.SYS_RENAME:    op("rename", entry, entry),
		unix.SYS_LINK:      op("link", entry, entry),
		unix.SYS_SYMLINK:   op("symlink", linkText, entry),
		unix.SYS_READLINK:  op("readlink", entry, output),
	}
}
