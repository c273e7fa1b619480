//go:build linux && (amd64 || arm64)

package trace

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// describeThread returns a new Thread, or nil if there is no traced thread with that ID.
func describeThread(id int) *Thread {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", id)) // empty if the thread has gone
	field := func(name string) int {
		_, rest, _ := strings.Cut(string(status), "\n"+name+":\t")
		value, _, _ := strings.Cut(rest, "\n")
		n, _ := strconv.Atoi(value)
		return n
	}
	if field("TracerPid") == 0 {
		return nil
	}
	return &Thread{ID: id, Process: field("Tgid"), Parent: field("PPid")}
}

// Hold keeps t stopped when the hook's function returns, until Continue is called.
func (t *Thread) Hold() { t.held = true }

// Continue calls f, and then lets the stopped thread t go on, unless f has called Hold.
func (t *Thread) Continue(f func()) {
	t.held = false
	f()
	if !t.held {
		t.resume(0)
	}
}

// AfterCall makes t stop again once its call has been executed, and calls f then. A negative result is an error
// number. It may be one of the kernel's own, which mean that a signal has interrupted the call. If t is killed
// first, f is not called.
func (t *Thread) AfterCall(f func(result int64)) { t.after = append(t.after, f) }

// leave calls the functions that were passed to AfterCall.
func (t *Thread) leave() {
	after := t.after
	t.after = nil
	info := t.syscallInfo()
	if info.op != unix.PTRACE_SYSCALL_INFO_EXIT { // the thread has been killed
		return
	}
	for _, f := range after {
		f(int64(info.value))
	}
}

// Interrupt ends the call in which t is waiting, as a signal would.
func (t *Thread) Interrupt() { _ = t.control(unix.PTRACE_INTERRUPT, 0) }

// SetArg makes the call before which t is stopped use another value for an argument, which must not be the first.
// The program does not see the change.
func (t *Thread) SetArg(i int, value uint64) {
	original := t.Call.Args[i]
	t.changeRegisters(func(r *unix.PtraceRegs) { *argRegister(r, i) = value })
	t.AfterCall(func(int64) {
		t.changeRegisters(func(r *unix.PtraceRegs) { *argRegister(r, i) = original })
	})
}

// SetResult changes the result of the call after which t is stopped.
func (t *Thread) SetResult(result int64) {
	t.changeRegisters(func(r *unix.PtraceRegs) { *resultRegister(r) = uint64(result) })
}

// Skip makes the call before which t is stopped return the given result instead of being executed.
func (t *Thread) Skip(result int64) {
	t.SetResult(result)
	t.cancelCall()
}

func (t *Thread) changeRegisters(change func(*unix.PtraceRegs)) {
	var r unix.PtraceRegs
	if unix.PtraceGetRegs(t.ID, &r) == nil {
		change(&r)
		_ = unix.PtraceSetRegs(t.ID, &r)
	}
}

// control makes a request of ptrace(2) whose data is a number.
func (t *Thread) control(request, data int) unix.Errno {
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(t.ID), 0, uintptr(data), 0, 0)
	return errno
}

// transfer makes a request of ptrace(2) whose data is a pointer.
func (t *Thread) transfer(request int, address uintptr, data unsafe.Pointer) {
	_, _, _ = unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(t.ID), address, uintptr(data), 0, 0)
}

// resume lets t run, and delivers a signal to it unless that is 0.
func (t *Thread) resume(signal unix.Signal) {
	request := unix.PTRACE_CONT
	if len(t.after) > 0 {
		request = unix.PTRACE_SYSCALL
	}
	_ = t.control(request, int(signal))
}

// otherThread returns the ID that comes with the event at which t is stopped, or 0.
func (t *Thread) otherThread() int {
	id, _ := unix.PtraceGetEventMsg(t.ID)
	return int(id)
}

// syscallInfo is struct ptrace_syscall_info.
type syscallInfo struct {
	op     uint8
	_      [7]byte
	pc, sp uint64
	value  uint64 // the number of the call before it is executed, and its result afterwards
	args   [6]uint64
	rule   uint32
}

// syscallInfo returns the call at which t is stopped.
func (t *Thread) syscallInfo() (info syscallInfo) {
	t.transfer(unix.PTRACE_GET_SYSCALL_INFO, unsafe.Sizeof(info), unsafe.Pointer(&info))
	return info
}

// Read returns up to n bytes of the memory of t.
func (t *Thread) Read(address, n uint64) []byte {
	b := make([]byte, n)
	local, remote := vectors(b, address)
	got, _ := unix.ProcessVMReadv(t.ID, local, remote, 0)
	return b[:max(0, got)]
}

// Write writes b to the memory of t, as far as t could do that itself, and reports whether it wrote all.
func (t *Thread) Write(address uint64, b []byte) bool {
	local, remote := vectors(b, address)
	n, _ := unix.ProcessVMWritev(t.ID, local, remote, 0)
	return n == len(b)
}

func vectors(b []byte, address uint64) ([]unix.Iovec, []unix.RemoteIovec) {
	return []unix.Iovec{{Base: unsafe.SliceData(b), Len: uint64(len(b))}}, []unix.RemoteIovec{{Base: uintptr(address), Len: len(b)}}
}

// Word returns the 64 bits at an address, or 0.
func (t *Thread) Word(address uint64) uint64 {
	var b [8]byte
	copy(b[:], t.Read(address, 8))
	return binary.LittleEndian.Uint64(b[:])
}

// Text returns the C string at an address.
func (t *Thread) Text(address uint64) string {
	return unix.ByteSliceToString(t.Read(address, unix.PathMax))
}

// File returns the path of a descriptor of t, which may be AT_FDCWD. That of a pipe or a socket is not absolute.
func (t *Thread) File(fd int32) string {
	link := fmt.Sprintf("/proc/%d/fd/%d", t.ID, fd)
	if fd == unix.AT_FDCWD {
		link = fmt.Sprintf("/proc/%d/cwd", t.ID)
	}
	path, _ := os.Readlink(link)
	return path
}
