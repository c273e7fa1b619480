package local

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"unsafe"

	"golang.org/x/sys/unix"
)

// confinerName is os.Args[0] of this executable when it only confines itself and executes a server. Only a process
// itself can do that, and Go runs no code between fork and exec.
const confinerName = "lockproof-confiner"

// Initialization runs on the main thread, which is the one that is confined and executes the server.
func init() {
	if len(os.Args) < 4 || os.Args[0] != confinerName {
		return
	}
	dir, program, args := os.Args[1], os.Args[2], os.Args[3:]
	err := restrictWrites(dir)
	if err == nil {
		err = unix.Exec(program, args, os.Environ())
	}
	fmt.Fprintf(os.Stderr, "%s, confined to %s: %v\n", program, dir, err)
	os.Exit(1)
}

// confine changes cmd so that the program can write files only in dir. It does nothing on a kernel without Landlock.
func confine(cmd *exec.Cmd, dir string) {
	if landlockVersion() > 0 {
		cmd.Path, cmd.Args = "/proc/self/exe", append([]string{confinerName, dir, cmd.Path}, cmd.Args...)
	}
}

// landlockVersion returns the version of the kernel's Landlock, or 0 if it has none.
func landlockVersion() int {
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if errno != 0 {
		return 0
	}
	return int(version)
}

// restrictWrites keeps this thread, and what it executes, from changing files outside dir. It may still create sockets.
func restrictWrites(dir string) error {
	rights := uint64(unix.LANDLOCK_ACCESS_FS_WRITE_FILE | unix.LANDLOCK_ACCESS_FS_REMOVE_FILE | unix.LANDLOCK_ACCESS_FS_REMOVE_DIR |
		unix.LANDLOCK_ACCESS_FS_MAKE_REG | unix.LANDLOCK_ACCESS_FS_MAKE_DIR | unix.LANDLOCK_ACCESS_FS_MAKE_SYM)
	if landlockVersion() >= 3 {
		rights |= unix.LANDLOCK_ACCESS_FS_REFER | unix.LANDLOCK_ACCESS_FS_TRUNCATE
	}
	handled := unix.LandlockRulesetAttr{Handled_access_fs: rights}
	rules, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&handled)), unsafe.Sizeof(handled), 0)
	if errno != 0 {
		return errno
	}
	err := errors.Join(allow(rules, dir, rights), allow(rules, os.DevNull, unix.LANDLOCK_ACCESS_FS_WRITE_FILE),
		unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	if err != nil {
		return err
	}
	if _, _, errno := unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, rules, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// allow adds to a set of rules the given rights on path, and on everything beneath it.
func allow(rules uintptr, path string, rights uint64) error {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	rule := unix.LandlockPathBeneathAttr{Allowed_access: rights, Parent_fd: int32(fd)}
	_, _, errno := unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, rules, unix.LANDLOCK_RULE_PATH_BENEATH, uintptr(unsafe.Pointer(&rule)), 0, 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}
