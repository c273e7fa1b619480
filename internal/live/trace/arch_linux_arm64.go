package trace

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

const auditArch = unix.AUDIT_ARCH_AARCH64

// argRegister and resultRegister follow the table in syscall(2).
func argRegister(r *unix.PtraceRegs, i int) *uint64 { return &r.Regs[i] }

func resultRegister(r *unix.PtraceRegs) *uint64 { return &r.Regs[0] }

// cancelCall gives the call before which t is stopped the number -1, for which the kernel does nothing.
func (t *Thread) cancelCall() {
	const callNumber = 0x404 // the register set NT_ARM_SYSTEM_CALL
	none := [4]byte{0xff, 0xff, 0xff, 0xff}
	t.transfer(unix.PTRACE_SETREGSET, callNumber, unsafe.Pointer(&unix.Iovec{Base: &none[0], Len: uint64(len(none))}))
}
