//go:build linux && (amd64 || arm64)

package filecall

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A thread is the ID of a traced thread. It may be killed at any time, after which requests for it fail and
// reads return nothing. The tracer learns of that from wait4.
type thread int

// control makes a request of ptrace(2) whose data is a number.
func (t thread) control(request, data int) unix.Errno {
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(t), 0, uintptr(data), 0, 0)
	return errno
}

// transfer makes a request of ptrace(2) whose data is a pointer.
func (t thread) transfer(request int, address uintptr, data unsafe.Pointer) {
	_, _, _ = unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(t), address, uintptr(data), 0, 0)
}

// resume lets t run, and delivers a signal to it unless that is 0.
func (t thread) resume(signal unix.Signal) { _ = t.control(unix.PTRACE_CONT, int(signal)) }

// syscallInfo is the beginning of struct ptrace_syscall_info.
type syscallInfo struct {
	_     [24]byte
	value uint64 // the number of the call before it is executed, and its result afterwards
	args  [6]uint64
}

// syscall returns the call at which t is stopped.
func (t thread) syscall() syscallInfo {
	info := syscallInfo{value: math.MaxUint64} // no call has this number
	t.transfer(unix.PTRACE_GET_SYSCALL_INFO, unsafe.Sizeof(info), unsafe.Pointer(&info))
	return info
}

// read returns up to n bytes of the memory of t.
func (t thread) read(address, n uint64) []byte {
	b := make([]byte, n)
	local, remote := unix.Iovec{Base: unsafe.SliceData(b), Len: n}, unix.RemoteIovec{Base: uintptr(address), Len: len(b)}
	got, _ := unix.ProcessVMReadv(int(t), []unix.Iovec{local}, []unix.RemoteIovec{remote}, 0)
	return b[:max(0, got)]
}

// word returns the 64 bits at an address, or 0.
func (t thread) word(address uint64) uint64 {
	var b [8]byte
	copy(b[:], t.read(address, 8))
	return binary.LittleEndian.Uint64(b[:])
}

// text returns the C string at an address.
func (t thread) text(address uint64) string {
	return unix.ByteSliceToString(t.read(address, unix.PathMax))
}

// file returns the path of a descriptor of t, which may be AT_FDCWD. That of a pipe or a socket is not absolute.
func (t thread) file(fd int32) string {
	link := fmt.Sprintf("/proc/%d/fd/%d", t, fd)
	if fd == unix.AT_FDCWD {
		link = fmt.Sprintf("/proc/%d/cwd", t)
	}
	path, _ := os.Readlink(link)
	return path
}
