// Package trace stops a program and its descendants at chosen system calls, so that those can be inspected, held or
// changed. It needs Linux 5.3 on amd64 or arm64, and no privileges. Begin with [Start] and [Hook].
//
// A seccomp filter selects the calls, and ptrace(2) stops the thread that makes one. The other threads go on.
// Signals stay pending while a thread is stopped, so a call that is held does not fail with EINTR.
//
// A process can have only one tracer, so everything that needs one is a Hook of this package. The calls of 32-bit
// programs are not seen. A traced program cannot trace its own children, or gain privileges from a set-user-ID file.
package trace

import "syscall"

// A Hook is told what a traced program does. Each field is optional. The tracer calls all functions on one goroutine,
// and the program may be waiting meanwhile, so they must not block.
type Hook struct {
	// Rules select the calls. Of all rules of all hooks, only the first that matches a call applies.
	Rules []Rule

	// Start is called for each new thread, including the first, before the thread runs.
	Start func(*Thread)
	// Exec is called when a process has loaded a new program, before the first instruction of that program.
	Exec func(*Thread)
	// Exit is called when a thread has ended. The main thread of a process is its last to end.
	Exit func(*Thread)

	// Poll is called whenever the tracer is about to wait for the next thread to stop. No system call can wait for both
	// a thread and something else. So if the hook waits for something else, such as a timer, Poll returns true. The
	// tracer then does not wait, but calls Idle and Poll in turn until a thread stops.
	Poll func() bool
	// Idle should sleep briefly. Its argument counts its earlier calls since a thread last stopped.
	Idle func(n int)
}

// A Rule says what happens at a system call.
type Rule struct {
	// Call is the number of the system call.
	Call uint64
	// When has conditions, all of which must hold.
	When []Condition
	// Enter is called with the thread, which is stopped before the call. The thread goes on when Enter returns,
	// unless Enter has called Thread.Hold.
	Enter func(*Thread)
	// Fail, in place of Enter, makes the call return this error without any effect.
	Fail syscall.Errno
}

// A Condition is a test of one argument of a call. The kernel makes the test, so a call that fails it costs no stop.
type Condition struct {
	arg         int
	mask, value uint32
	notNull     bool
}

// Equal holds if the argument with the index arg, as a 32-bit number, equals value.
func Equal(arg int, value uint32) Condition { return Bits(arg, ^uint32(0), value) }

// Bits is like Equal, but compares only the bits in mask.
func Bits(arg int, mask, value uint32) Condition {
	return Condition{arg: arg, mask: mask, value: value}
}

// NotNull holds if any of the 64 bits of the argument with the index arg is set.
func NotNull(arg int) Condition { return Condition{arg: arg, notNull: true} }

// A Call is a system call, as a thread has made it.
type Call struct {
	Number uint64
	Args   [6]uint64
	// PC and SP are the thread's program counter and stack pointer.
	PC, SP uint64
}

// A Thread is a traced thread. Only the functions of a Hook may use it. It may be killed at any time, after which
// changes to it have no effect and reads return nothing; Hook.Exit follows.
type Thread struct {
	// ID is the ID of the thread. It equals Process for the main thread.
	ID int
	// Process is the ID of the thread's process.
	Process int
	// Parent is the ID of the process that has started the thread's process.
	Parent int
	// Paused is set while the process is stopped by a signal such as SIGSTOP.
	Paused bool
	// Call is the latest call at which a Rule has stopped the thread.
	Call Call

	// held is set if the thread must stay stopped; see Hold.
	held bool
	// after has the functions that wait for the result of Call.
	after []func(result int64)
}
