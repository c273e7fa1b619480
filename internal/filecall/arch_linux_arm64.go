package filecall

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

const auditArch = unix.AUDIT_ARCH_AARCH64

// olderSignatures returns nothing: arm64 has only the calls that all architectures have.
func olderSignatures() map[uint64]signature { return nil }

// skipCall makes the call before which t is stopped return an error instead of being executed.
func (t thread) skipCall(errno unix.Errno) {
	const callNumber = 0x404 // the register set NT_ARM_SYSTEM_CALL
	var regs unix.PtraceRegs
	if unix.PtraceGetRegs(int(t), &regs) == nil {
		regs.Regs[0] = -uint64(errno)
		_ = unix.PtraceSetRegs(int(t), &regs)
		none := [4]byte{0xff, 0xff, 0xff, 0xff}
		t.transfer(unix.PTRACE_SETREGSET, callNumber, unsafe.Pointer(&unix.Iovec{Base: &none[0], Len: uint64(len(none))}))
	}
}
