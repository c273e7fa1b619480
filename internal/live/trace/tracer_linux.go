//go:build linux && (amd64 || arm64)

package trace

import (
	"errors"
	"os"
	"os/exec"
	"runtime"

	"golang.org/x/sys/unix"
)

// A tracer follows the threads of one program and its descendants. The kernel takes requests for them only from the
// thread that has attached, so all of a tracer's work is done on that thread.
type tracer struct {
	hooks   []Hook
	rules   []Rule               // of all hooks
	threads map[int]*Thread      // by ID
	exited  chan unix.WaitStatus // gets that of the program; has room for it
}

func newTracer(hooks []Hook) *tracer {
	t := &tracer{hooks: hooks, threads: map[int]*Thread{}, exited: make(chan unix.WaitStatus, 1)}
	for _, h := range hooks {
		t.rules = append(t.rules, h.Rules...)
	}
	return t
}

const traceOptions = unix.PTRACE_O_TRACESECCOMP | unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_EXITKILL |
	unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_TRACEFORK | unix.PTRACE_O_TRACEVFORK | unix.PTRACE_O_TRACEEXEC

// run starts cmd, reports whether it could attach, and then serves it until no thread is left.
func (t *tracer) run(cmd *exec.Cmd, attached chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		attached <- err
		return
	}
	program := cmd.Process.Pid
	if err := t.attach(program); err != nil {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
		attached <- err
		return
	}
	attached <- nil
	for events := t.wait(); len(events) > 0; events = t.wait() {
		for _, e := range events {
			if e.status.Stopped() {
				t.stopped(e.id, e.status)
				continue
			}
			t.forget(e.id)
			if e.id == program {
				t.exited <- e.status
				program = 0 // a descendant may get its ID
			}
		}
	}
}

// attach begins to trace a process.
func (t *tracer) attach(process int) error {
	if errno := (&Thread{ID: process}).control(unix.PTRACE_SEIZE, traceOptions); errno != 0 {
		return os.NewSyscallError("ptrace", errno)
	}
	if t.thread(process) == nil {
		return errors.New("/proc does not describe the program")
	}
	return nil
}

// onlyTraced are the flags of wait4 that select what this thread traces. They leave all other children to their own
// exec.Cmd.
const onlyTraced = unix.WCLONE | unix.WNOTHREAD

// An event is the stop or the exit of a thread.
type event struct {
	id     int
	status unix.WaitStatus
}

// wait waits for an event, and returns all that there are, or none if no thread is left. The kernel reports threads in
// a fixed order. If each event were handled at once, a few busy threads could keep the others stopped.
func (t *tracer) wait() (events []event) {
	idle := t.poll()
	for n := 0; ; {
		flags := onlyTraced
		if idle != nil || len(events) > 0 {
			flags |= unix.WNOHANG
		}
		var status unix.WaitStatus
		id, err := unix.Wait4(-1, &status, flags, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case id > 0:
			events = append(events, event{id, status})
		case err != nil || len(events) > 0:
			return events
		default:
			idle(n)
			n++
			idle = t.poll()
		}
	}
}

// poll calls Hook.Poll, and returns the function Idle of a hook that is waiting, or nil.
func (t *tracer) poll() (idle func(int)) {
	for _, h := range t.hooks {
		if h.Poll != nil && h.Poll() {
			idle = h.Idle
		}
	}
	return idle
}

// Pending reports whether a thread has stopped or exited, and its tracer has yet to handle that. Only the functions
// of a Hook may call it.
func Pending() bool {
	var info unix.Siginfo
	_ = unix.Waitid(unix.P_ALL, 0, &info, onlyTraced|unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) // fails if no thread is left
	return info.Signo != 0
}

// stopped handles each kind of stop that ptrace(2) describes.
func (t *tracer) stopped(id int, status unix.WaitStatus) {
	th := t.thread(id)
	if th == nil {
		_ = unix.Kill(id, unix.SIGKILL) // it must not run without its hooks
		return
	}
	const afterCall = unix.SIGTRAP | 0x80
	kind := int(status >> 16)
	signal := status.StopSignal()
	th.Paused = kind == unix.PTRACE_EVENT_STOP && signal != unix.SIGTRAP
	switch {
	case th.Paused:
		_ = th.control(unix.PTRACE_LISTEN, 0) // it stays paused until SIGCONT
	case kind == unix.PTRACE_EVENT_SECCOMP:
		th.Continue(func() { t.enter(th) })
	case signal == afterCall:
		th.Continue(th.leave)
	case kind == unix.PTRACE_EVENT_EXEC:
		th.Continue(func() { t.exec(th) })
	case kind == unix.PTRACE_EVENT_STOP: // the thread is new, or was interrupted
		th.resume(0)
	case kind != 0: // it has created a thread or a process, which may not have stopped yet
		t.thread(th.otherThread())
		th.resume(0)
	default:
		th.resume(signal)
	}
}

// enter applies the rule that has stopped a thread.
func (t *tracer) enter(th *Thread) {
	info := th.syscallInfo()
	// The thread may have been killed, or stopped by a filter of the program's own.
	if info.op != unix.PTRACE_SYSCALL_INFO_SECCOMP || int(info.rule) >= len(t.rules) || t.rules[info.rule].Call != info.value {
		return
	}
	th.Call = Call{Number: info.value, Args: info.args, PC: info.pc, SP: info.sp}
	t.rules[info.rule].Enter(th)
}

// exec tells the hooks that the process of th has loaded a program. If another thread than the main one has done
// that, it has taken over the main thread's ID, and the kernel reports the end of neither.
func (t *tracer) exec(th *Thread) {
	if former := th.otherThread(); former != th.ID {
		t.forget(former)
	}
	th.after = nil
	for _, h := range t.hooks {
		if h.Exec != nil {
			h.Exec(th)
		}
	}
}

// thread returns the thread with the given ID, and tells the hooks if it is new. It returns nil if /proc does not
// describe a new thread, which may have ended before its creator has told us about it.
func (t *tracer) thread(id int) *Thread {
	if th := t.threads[id]; th != nil {
		return th
	}
	th := describeThread(id)
	if th == nil {
		return nil
	}
	t.threads[id] = th
	for _, h := range t.hooks {
		if h.Start != nil {
			h.Start(th)
		}
	}
	return th
}

// forget tells the hooks that a thread has ended, unless they have never heard of it.
func (t *tracer) forget(id int) {
	th := t.threads[id]
	if th == nil {
		return
	}
	delete(t.threads, id)
	for _, h := range t.hooks {
		if h.Exit != nil {
			h.Exit(th)
		}
	}
}
