package trace

import (
	"math"

	"golang.org/x/sys/unix"
)

const auditArch = unix.AUDIT_ARCH_X86_64

// argRegister and resultRegister follow the table in syscall(2).
func argRegister(r *unix.PtraceRegs, i int) *uint64 {
	return [...]*uint64{&r.Rdi, &r.Rsi, &r.Rdx, &r.R10, &r.R8, &r.R9}[i]
}

func resultRegister(r *unix.PtraceRegs) *uint64 { return &r.Rax }

// cancelCall gives the call before which t is stopped the number -1, for which the kernel does nothing.
func (t *Thread) cancelCall() {
	t.changeRegisters(func(r *unix.PtraceRegs) { r.Orig_rax = math.MaxUint64 })
}
