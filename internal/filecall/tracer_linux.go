//go:build linux && (amd64 || arm64)

package filecall

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// A tracer follows the threads of one program and its descendants. The kernel takes requests for them only from the
// thread that has attached, so handlers send it orders.
type tracer struct {
	dir    string
	handle Handler
	orders chan func()
	exited chan unix.WaitStatus // gets that of the program; has room for it

	// Used only by the goroutine of run.
	calls map[int]*activeCall // by thread
	owed  int                 // the number of handlers whose next order is awaited
}

// An activeCall is a Call whose handler has not returned.
type activeCall struct {
	*decoder
	gone      chan struct{}
	result    chan Result // has room for one; closed if there is none
	executing bool
}

const traceOptions = unix.PTRACE_O_TRACESECCOMP | unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_EXITKILL |
	unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_TRACEFORK | unix.PTRACE_O_TRACEVFORK | unix.PTRACE_O_TRACEEXEC

// run starts cmd, reports whether it could attach, and then serves it until no thread and no handler is left.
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
		t.abandon(id)
		if id == program {
			t.exited <- status
			program = 0 // a descendant may get its ID
		}
	}
}

// No system call waits for both a thread and a channel. So while a call is held, the other threads are polled, and
// less often the longer they are quiet.
const minPoll, maxPoll = 100 * time.Microsecond, 10 * time.Millisecond

// wait carries out orders until a thread stops or exits, and returns its ID. That is negative if nothing is left to do.
func (t *tracer) wait() (id int, status unix.WaitStatus) {
	// These flags select what this thread traces, and leave all other children to their own exec.Cmd.
	const traced = unix.WCLONE | unix.WNOTHREAD
	for poll := time.Duration(0); t.owed > 0; poll = min(max(2*poll, minPoll), maxPoll) {
		select {
		case order := <-t.orders:
			t.owed--
			order()
		case <-time.After(poll):
		}
		if id, _ = unix.Wait4(-1, &status, traced|unix.WNOHANG, nil); id > 0 {
			return id, status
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
		c := t.calls[int(th)]
		c.executing = false
		t.owed++
		c.result <- c.decodeResult()
	case event == unix.PTRACE_EVENT_STOP && signal != unix.SIGTRAP:
		_ = th.control(unix.PTRACE_LISTEN, 0) // the process is paused until SIGCONT
	case event == unix.PTRACE_EVENT_EXEC:
		t.abandon(int(th)) // another thread may have replaced the main one, whose exit is then not reported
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
	c := &activeCall{decoder: d, gone: make(chan struct{}), result: make(chan Result, 1)}
	t.calls[int(th)] = c
	t.owed++
	go t.serve(c)
}

// serve calls the handler, and turns what that does into orders.
func (t *tracer) serve(c *activeCall) {
	call, ran := c.call, false
	call.Gone = c.gone
	call.Run = func() (Result, bool) {
		ran = true
		t.orders <- func() { t.execute(c) }
		r, ok := <-c.result
		return r, ok
	}
	t.handle(&call)
	t.orders <- func() { t.finish(c, ran) }
}

// execute lets the kernel execute c, and stop its thread again afterwards.
func (t *tracer) execute(c *activeCall) {
	if t.calls[int(c.thread)] != c {
		t.owed++ // its handler goes on at once
		return
	}
	c.executing = true
	_ = c.thread.control(unix.PTRACE_SYSCALL, 0)
}

// finish lets c return to the program.
func (t *tracer) finish(c *activeCall, ran bool) {
	if t.calls[int(c.thread)] != c {
		return
	}
	delete(t.calls, int(c.thread))
	if !ran {
		c.thread.skipCall(unix.EIO)
	}
	c.thread.resume(0)
}

// abandon ends the call of a thread that has gone, if it was in one.
func (t *tracer) abandon(id int) {
	c := t.calls[id]
	if c == nil {
		return
	}
	delete(t.calls, id)
	close(c.gone)
	close(c.result)
	if c.executing {
		t.owed++
	}
}
