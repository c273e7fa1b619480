package faketime

import (
	"encoding/binary"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// stubEntries has the position of each function in stubCode.
var stubEntries = map[string]int{"clock_gettime": 0, "gettimeofday": 0x41, "time": 0x6e}

// stubCode is the machine code of the patch; see vdso_linux.go.
var stubCode = []byte{
	// clock_gettime(id, timespec)
	0x57,                               // push rdi
	0x56,                               // push rsi
	0x50,                               // push rax ; to align the stack
	0xff, 0x15, 0xef, 0xff, 0xff, 0xff, // call [original]
	0x59,       // pop rcx
	0x5e,       // pop rsi
	0x5f,       // pop rdi
	0x85, 0xc0, // test eax, eax
	0x75, 0x30, // jne done
	0x83, 0xff, 0x10, // cmp edi, 16 ; len(offsets)
	0x73, 0x2b, // jae done
	0x89, 0xff, // mov edi, edi ; to clear the upper half
	0x48, 0x8d, 0x0d, 0x5a, 0xff, 0xff, 0xff, // lea rcx, [offsets]
	0x48, 0x69, 0x06, 0x00, 0xca, 0x9a, 0x3b, // imul rax, [rsi], 1e9 ; the time in nanoseconds
	0x48, 0x03, 0x46, 0x08, // add rax, [rsi+8]
	0x48, 0x03, 0x04, 0xf9, // add rax, [rcx+rdi*8]
	0x31, 0xd2, // xor edx, edx
	0xb9, 0x00, 0xca, 0x9a, 0x3b, // mov ecx, 1e9
	0x48, 0xf7, 0xf1, // div rcx
	0x48, 0x89, 0x06, // mov [rsi], rax
	0x48, 0x89, 0x56, 0x08, // mov [rsi+8], rdx
	0x31, 0xc0, // xor eax, eax
	0xc3, // done: ret

	// gettimeofday(timeval, timezone)
	0x48, 0x85, 0xf6, // test rsi, rsi
	0x74, 0x04, // je time
	0x48, 0x83, 0x26, 0x00, // and qword [rsi], 0 ; the time zone is obsolete
	0x48, 0x85, 0xff, // time: test rdi, rdi
	0x74, 0x1c, // je done
	0x57,             // push rdi
	0x48, 0x89, 0xfe, // mov rsi, rdi
	0x31, 0xff, // xor edi, edi
	0xe8, 0xa6, 0xff, 0xff, 0xff, // call clock_gettime
	0x5f,             // pop rdi
	0x8b, 0x47, 0x08, // mov eax, [rdi+8]
	0x31, 0xd2, // xor edx, edx
	0xb9, 0xe8, 0x03, 0x00, 0x00, // mov ecx, 1000
	0xf7, 0xf1, // div ecx
	0x48, 0x89, 0x47, 0x08, // mov [rdi+8], rax
	0x31, 0xc0, // done: xor eax, eax
	0xc3, // ret

	// time(result)
	0x57,                   // push rdi
	0x48, 0x83, 0xec, 0x10, // sub rsp, 16
	0x48, 0x89, 0xe6, // mov rsi, rsp
	0x31, 0xff, // xor edi, edi
	0xe8, 0x83, 0xff, 0xff, 0xff, // call clock_gettime
	0x58,             // pop rax
	0x59,             // pop rcx
	0x5f,             // pop rdi
	0x48, 0x85, 0xff, // test rdi, rdi
	0x74, 0x03, // je done
	0x48, 0x89, 0x07, // mov [rdi], rax
	0xc3, // done: ret
}

// olderReadingRules returns the rule for time(2), which newer architectures do without.
func (tr *tree) olderReadingRules() []trace.Rule {
	enter := func(t *trace.Thread) {
		now := time.Now().Add(tr.processes[t.Process].clock.offsetOf(unix.CLOCK_REALTIME)).Unix()
		if address := t.Call.Args[0]; address == 0 || t.Write(address, binary.LittleEndian.AppendUint64(nil, uint64(now))) {
			t.Skip(now)
		}
	}
	return []trace.Rule{{Call: unix.SYS_TIME, Enter: enter}}
}
