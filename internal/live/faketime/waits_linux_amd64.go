package faketime

// This file makes timeouts follow the clock of a Skipper.
//
// A call with a timeout runs unchanged, because the kernel's clock is never ahead of the Skipper's. If the call is still
// waiting when its time has come, the Skipper interrupts it, and changes its result to that of a timeout.

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// A timedCall describes a system call that has a timeout.
type timedCall struct {
	number uint64
	when   []trace.Condition
	// arg is the index of the argument that has the timeout, or that points to it.
	arg    int
	format timeFormat
	// clock, if set, tells from the arguments whether the timeout is a time of some clock, and not a duration.
	clock func(args [6]uint64) (id uint32, absolute bool)
	// timedOut is the error of a call that has timed out, if that is an error.
	timedOut unix.Errno
	// left is the index of the argument that points to where the call stores the time that is left, or 0.
	left int
}

// milliseconds is the format of a timeout that is an int in the argument itself.
const milliseconds = timeFormat(time.Millisecond)

// The commands of futex(2) that wait.
const (
	futexWait          = 0
	futexWaitBitset    = 9
	futexWaitRequeuePI = 11
	futexLockPI2       = 13
)

func isFutex(command uint32) []trace.Condition {
	return []trace.Condition{trace.Bits(1, futexCommand, command)}
}

var timedCalls = []timedCall{
	{number: unix.SYS_POLL, arg: 2, format: milliseconds},
	{number: unix.SYS_EPOLL_WAIT, arg: 3, format: milliseconds},
	{number: unix.SYS_EPOLL_PWAIT, arg: 3, format: milliseconds},
	{number: unix.SYS_EPOLL_PWAIT2, arg: 3, format: timespec},
	{number: unix.SYS_PPOLL, arg: 2, format: timespec, left: 2},
	{number: unix.SYS_SELECT, arg: 4, format: timeval, left: 4},
	{number: unix.SYS_PSELECT6, arg: 4, format: timespec, left: 4},
	{number: unix.SYS_NANOSLEEP, arg: 0, format: timespec, left: 1},
	{number: unix.SYS_CLOCK_NANOSLEEP, arg: 2, format: timespec, left: 3, clock: sleepClock},
	{number: unix.SYS_RT_SIGTIMEDWAIT, arg: 2, format: timespec, timedOut: unix.EAGAIN},
	{number: unix.SYS_SEMTIMEDOP, arg: 3, format: timespec, timedOut: unix.EAGAIN},
	{number: unix.SYS_FUTEX, when: isFutex(futexWait), arg: 3, format: timespec, timedOut: unix.ETIMEDOUT},
	{number: unix.SYS_FUTEX, when: isFutex(futexWaitBitset), arg: 3, format: timespec, timedOut: unix.ETIMEDOUT, clock: futexClock},
}

func sleepClock(args [6]uint64) (id uint32, absolute bool) {
	return uint32(args[0]), args[1]&unix.TIMER_ABSTIME != 0
}

func futexClock(args [6]uint64) (id uint32, absolute bool) {
	if args[1]&futexRealtime != 0 {
		return unix.CLOCK_REALTIME, true
	}
	return unix.CLOCK_MONOTONIC, true
}

// A wait is a timedCall in progress.
type wait struct {
	*timedCall
	args [6]uint64
	// due is the time at which it times out; see Skipper.now.
	due time.Duration
	// absolute is set if its timeout is a time, and not a duration.
	absolute bool
	// expired is set once the Skipper has interrupted it.
	expired bool
}

func (s *Skipper) waitRules() []trace.Rule {
	rules := []trace.Rule{{Call: unix.SYS_RESTART_SYSCALL, Enter: s.resumeWait}}
	for _, c := range timedCalls {
		when := append([]trace.Condition{trace.NotNull(c.arg)}, c.when...)
		if c.format == milliseconds {
			when = append(when, trace.Bits(c.arg, 1<<31, 0)) // a negative timeout means none
		}
		rules = append(rules, trace.Rule{Call: c.number, When: when, Enter: func(t *trace.Thread) { s.enterWait(t, &c) }})
	}
	return rules
}

// enterWait notes when the call of t times out.
func (s *Skipper) enterWait(t *trace.Thread, c *timedCall) {
	w := &wait{timedCall: c, args: t.Call.Args}
	timeout := time.Duration(int32(w.args[c.arg])) * time.Millisecond
	if c.format != milliseconds {
		timeout = c.format.read(t, w.args[c.arg])
	}
	if timeout == never {
		return
	}
	if c.clock != nil {
		var id uint32
		id, w.absolute = c.clock(w.args)
		if w.absolute {
			timeout -= s.reading(t, id)
			s.tree.correctDeadline(t, c.arg, 0)
		}
	}
	w.due = s.now() + timeout
	s.await(t, w)
}

// reading returns the time of one of the clocks of t.
func (s *Skipper) reading(t *trace.Thread, id uint32) time.Duration {
	return hostTime(int32(id)) + s.tree.processes[t.Process].clock.offsetOf(id)
}

// await makes w the present wait of t.
func (s *Skipper) await(t *trace.Thread, w *wait) {
	s.threads[t].wait = w
	s.next = min(s.next, w.due)
	t.AfterCall(func(result int64) { s.leaveWait(s.threads[t], result) })
}

// resumeWait handles restart_syscall(2), with which the kernel continues a wait after a signal such as SIGSTOP.
func (s *Skipper) resumeWait(t *trace.Thread) {
	if w := s.threads[t].suspended; w != nil && w.args[0] == t.Call.Args[0] && w.args[w.arg] == t.Call.Args[w.arg] {
		s.await(t, w)
	}
}

// expire interrupts the thread t if its wait is due. Otherwise it returns when the wait will be, and never if not.
func (w *wait) expire(t *trace.Thread, now time.Duration) time.Duration {
	if w.due > now {
		return w.due
	}
	if !w.expired {
		w.expired = true
		t.Interrupt()
	}
	return never
}

// The kernel's own results for a call that was interrupted. It may yet repeat the call, or continue it.
const (
	firstRestart = -512 // ERESTARTSYS
	restartBlock = -516 // ERESTART_RESTARTBLOCK
)

// leaveWait turns the Skipper's interruption of a wait into a timeout, and corrects the time that is left.
func (s *Skipper) leaveWait(t *thread, result int64) {
	w := t.wait
	s.awake = t
	t.wait = nil
	t.suspended = nil
	interrupted := result == -int64(unix.EINTR) || restartBlock <= result && result <= firstRestart
	timedOut := interrupted && w.expired
	// The calls that sleep store the time only after a signal. The others always do, in the place of their timeout.
	stores := w.left == w.arg || interrupted && !timedOut && !w.absolute
	if w.left != 0 && stores {
		w.format.write(t.Thread, w.args[w.left], w.due-s.now())
	}
	switch {
	case timedOut:
		if w.number == unix.SYS_SELECT || w.number == unix.SYS_PSELECT6 {
			clearDescriptorSets(t.Thread, w.args)
		}
		t.SetResult(-int64(w.timedOut))
	case result == restartBlock:
		t.suspended = w
	}
}

// clearDescriptorSets empties the three sets of a call of select(2), as a timeout does.
func clearDescriptorSets(t *trace.Thread, args [6]uint64) {
	const maxDescriptors = 1 << 20
	words := (min(uint32(args[0]), maxDescriptors) + 63) / 64
	for _, set := range args[1:4] {
		t.Write(set, make([]byte, 8*words)) // fails for a null pointer
	}
}

// refusalRules returns the rules for the timers that a Skipper cannot keep.
func (s *Skipper) refusalRules() []trace.Rule {
	refuse := func(what string, call uint64, when ...trace.Condition) trace.Rule {
		return trace.Rule{Call: call, When: when, Enter: func(t *trace.Thread) { s.fail(t.Process, "uses "+what) }}
	}
	// A timeout of 0 only turns the timer off. The argument arg points to an array whose element i is the timeout.
	unlessZero := func(r trace.Rule, arg, i int) trace.Rule {
		fail := r.Enter
		r.Enter = func(t *trace.Thread) {
			if timespec.read(t, t.Call.Args[arg]+uint64(i*timeSize)) != 0 {
				fail(t)
			}
		}
		return r
	}
	socketOption := trace.Equal(1, unix.SOL_SOCKET)
	const inheritingMutex = "a mutex with priority inheritance and a timeout"
	return []trace.Rule{
		// Programs do without these two, as they must on older kernels.
		{Call: unix.SYS_IO_URING_SETUP, Fail: unix.ENOSYS},
		{Call: unix.SYS_IO_SETUP, Fail: unix.ENOSYS},
		unlessZero(refuse("the socket option SO_RCVTIMEO", unix.SYS_SETSOCKOPT, socketOption, trace.Equal(2, unix.SO_RCVTIMEO)), 3, 0),
		unlessZero(refuse("the socket option SO_SNDTIMEO", unix.SYS_SETSOCKOPT, socketOption, trace.Equal(2, unix.SO_SNDTIMEO)), 3, 0),
		unlessZero(refuse("a POSIX timer (timer_settime)", unix.SYS_TIMER_SETTIME), 2, 1),
		refuse("getitimer", unix.SYS_GETITIMER, trace.Equal(0, uint32(unix.ItimerReal))),
		refuse("timerfd_gettime", unix.SYS_TIMERFD_GETTIME),
		refuse("recvmmsg with a timeout", unix.SYS_RECVMMSG, trace.NotNull(4)),
		refuse("mq_timedsend", unix.SYS_MQ_TIMEDSEND, trace.NotNull(4)),
		refuse("mq_timedreceive", unix.SYS_MQ_TIMEDRECEIVE, trace.NotNull(4)),
		refuse("futex_wait with a timeout", unix.SYS_FUTEX_WAIT, trace.NotNull(4)),
		refuse("futex_waitv with a timeout", unix.SYS_FUTEX_WAITV, trace.NotNull(3)),
		refuse(inheritingMutex, unix.SYS_FUTEX, trace.Bits(1, futexCommand, futexLockPI), trace.NotNull(3)),
		refuse(inheritingMutex, unix.SYS_FUTEX, trace.Bits(1, futexCommand, futexLockPI2), trace.NotNull(3)),
		refuse(inheritingMutex, unix.SYS_FUTEX, trace.Bits(1, futexCommand, futexWaitRequeuePI), trace.NotNull(3)),
	}
}
