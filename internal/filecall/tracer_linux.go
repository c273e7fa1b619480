//go:build linux && (amd64 || arm64)

package filecall

import (
	"cmp"
	"errors"
	"iter"
	"os"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// A tracer follows the threads of one program and its descendants. The kernel takes requests for them only from the
// thread that has attached. Handlers are coroutines of that thread, since waking another is slow on a busy host.
type tracer struct {
	dir    string
	handle Handler
	exited chan unix.WaitStatus // gets that of the program; has room for it
	calls  map[thread]*activeCall
}

// An activeCall is a Call whose handler has not returned.
type activeCall struct {
	// next continues the handler until it waits: for the end of a hold, or with nil for the result. stop tells it
	// that its thread has gone.
	next      func() (heldUntil <-chan struct{}, waits bool)
	stop      func()
	heldUntil <-chan struct{}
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
	if errno := thread(program).control(unix.PTRACE_SEIZE, traceOptions); errno != 0 {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		attached <- os.NewSyscallError("ptrace", errno)
		return
	}
	attached <- nil
	for id, status := t.wait(); id > 0; id, status = t.wait() {
		if status.Stopped() {
			t.stopped(thread(id), status)
			continue
		}
		t.abandon(thread(id))
		if id == program {
			t.exited <- status
			program = 0 // a descendant may get its ID
		}
	}
}

// No system call waits for both a thread and a channel. So while a call is held, the other threads are polled, and
// less often the longer they are quiet.
const minPoll, maxPoll = 100 * time.Microsecond, 10 * time.Millisecond

// wait returns the ID of the next thread that stops or exits, or a negative one if none is left.
func (t *tracer) wait() (id int, status unix.WaitStatus) {
	// These flags select what this thread traces, and leave all other children to their own exec.Cmd.
	const traced = unix.WCLONE | unix.WNOTHREAD
	poll := minPoll
	for hold := t.release(); hold != nil; hold = t.release() {
		id, _ = unix.Wait4(-1, &status, traced|unix.WNOHANG, nil)
		if id > 0 {
			return id, status
		}
		select {
		case <-hold:
		case <-time.After(poll):
			poll = min(2*poll, maxPoll)
		}
	}
	for {
		if id, err := unix.Wait4(-1, &status, traced, nil); !errors.Is(err, unix.EINTR) {
			return id, status
		}
	}
}

// stopped handles each kind of stop that ptrace(2) describes.
func (t *tracer) stopped(th thread, status unix.WaitStatus) {
	const afterCall = unix.SIGTRAP | 0x80
	switch event, signal := int(status>>16), status.StopSignal(); {
	case event == unix.PTRACE_EVENT_SECCOMP:
		t.enter(th)
	case signal == afterCall:
		t.advance(th)
	case event == unix.PTRACE_EVENT_STOP && signal != unix.SIGTRAP:
		_ = th.control(unix.PTRACE_LISTEN, 0) // the process is paused until SIGCONT
	case event == unix.PTRACE_EVENT_EXEC:
		t.abandon(th) // another thread may have replaced the main one, whose exit is then not reported
		th.resume(0)
	case event != 0:
		th.resume(0)
	default:
		th.resume(signal)
	}
}

// enter starts a handler for the call at which a thread has stopped, if that concerns the directory.
func (t *tracer) enter(th thread) {
	d := decode(th, t.dir)
	if d == nil {
		th.resume(0)
		return
	}
	c := new(activeCall)
	c.next, c.stop = iter.Pull(func(yield func(<-chan struct{}) bool) {
		d.call.Hold = yield
		d.call.Fail = func() { th.skipCall(unix.EIO) }
		d.call.Run = func() (Result, bool) {
			ok := yield(nil)
			return d.decodeResult(), ok
		}
		t.handle(&d.call)
	})
	t.calls[th] = c
	t.advance(th)
}

// advance continues the handler of a thread's call.
func (t *tracer) advance(th thread) {
	c, waits := t.calls[th], false
	c.heldUntil, waits = c.next()
	switch {
	case !waits:
		delete(t.calls, th)
		th.resume(0)
	case c.heldUntil == nil:
		_ = th.control(unix.PTRACE_SYSCALL, 0) // it stops again after the call
	}
}

// release continues the calls whose holds have ended. It returns the end of some remaining hold, or nil.
func (t *tracer) release() (remaining <-chan struct{}) {
	for th, c := range t.calls {
		select {
		case <-c.heldUntil:
			t.advance(th)
		default:
		}
		remaining = cmp.Or(remaining, c.heldUntil)
	}
	return remaining
}

// abandon ends the call of a thread that has gone, if it was in one.
func (t *tracer) abandon(th thread) {
	if c := t.calls[th]; c != nil {
		delete(t.calls, th)
		c.stop()
	}
}
