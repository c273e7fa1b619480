//go:build linux && (amd64 || arm64)

package trace

import (
	"encoding/binary"
	"io"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A filter is a program in classic BPF, which the kernel runs at each system call; see seccomp(2).
type filter []unix.SockFilter

// The instructions of a filter. A jump skips Jt instructions if its test holds, and Jf if not.
const (
	load    = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	and     = unix.BPF_ALU | unix.BPF_AND
	ifEqual = unix.BPF_JMP | unix.BPF_JEQ
	decide  = unix.BPF_RET
)

// The offsets in struct seccomp_data, from which a filter loads.
const (
	numberOffset = 0
	archOffset   = 4
	argsOffset   = 16
)

// compile returns the filter for the given rules. A stop tells the tracer the index of its rule.
func compile(rules []Rule) filter {
	allow := unix.SockFilter{Code: decide, K: unix.SECCOMP_RET_ALLOW}
	f := filter{{Code: load, K: archOffset}, {Code: ifEqual, K: auditArch, Jt: 1}, allow}
	for i, r := range rules {
		action := unix.SECCOMP_RET_TRACE | uint32(i)
		if r.Fail != 0 {
			action = unix.SECCOMP_RET_ERRNO | uint32(r.Fail)
		}
		// Compile the rule from its end, because a test that fails must skip all the rest.
		rest := filter{{Code: decide, K: action}}
		for _, c := range slices.Backward(r.When) {
			rest = append(c.compile(uint8(len(rest))), rest...)
		}
		f = append(f, filter{{Code: load, K: numberOffset}, {Code: ifEqual, K: uint32(r.Call), Jf: uint8(len(rest))}}...)
		f = append(f, rest...)
	}
	return append(f, allow)
}

// compile returns instructions that skip the next n unless c holds.
func (c Condition) compile(n uint8) filter {
	low := uint32(argsOffset + 8*c.arg) // both architectures are little-endian
	if c.notNull {
		return filter{{Code: load, K: low}, {Code: ifEqual, Jf: 2}, {Code: load, K: low + 4}, {Code: ifEqual, Jt: n}}
	}
	return filter{{Code: load, K: low}, {Code: and, K: c.mask}, {Code: ifEqual, K: c.value, Jf: n}}
}

// send writes f for receiveFilter.
func (f filter) send(w io.Writer) error {
	if err := binary.Write(w, binary.NativeEndian, uint16(len(f))); err != nil {
		return err
	}
	return binary.Write(w, binary.NativeEndian, f)
}

func receiveFilter(r io.Reader) (filter, error) {
	var n uint16
	if err := binary.Read(r, binary.NativeEndian, &n); err != nil {
		return nil, err
	}
	f := make(filter, n)
	return f, binary.Read(r, binary.NativeEndian, f)
}

// install applies f to this thread and its descendants.
func (f filter) install() error {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	// Without this flag, older kernels take the program for a sandbox, and slow it down to protect it from Spectre.
	const flags = unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	program := &unix.SockFprog{Len: uint16(len(f)), Filter: &f[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(program))); errno != 0 {
		return errno
	}
	return nil
}
