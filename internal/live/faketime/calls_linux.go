//go:build linux && (amd64 || arm64)

package faketime

// This file corrects the system calls in which a time passes between a program and the kernel: the readings that
// bypass the vDSO, and the waits that end at a time of the wall clock.

import (
	"encoding/binary"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// readingRules returns the rules for the calls that read the clocks with the given IDs.
func (tr *tree) readingRules(clocks []uint32) []trace.Rule {
	rules := append(tr.olderReadingRules(), trace.Rule{
		Call:  unix.SYS_GETTIMEOFDAY,
		When:  []trace.Condition{trace.NotNull(0)},
		Enter: func(t *trace.Thread) { tr.correctReading(t, unix.CLOCK_REALTIME, t.Call.Args[0], timeval) },
	})
	for _, id := range clocks {
		rules = append(rules, trace.Rule{
			Call:  unix.SYS_CLOCK_GETTIME,
			When:  []trace.Condition{trace.Equal(0, id)},
			Enter: func(t *trace.Thread) { tr.correctReading(t, id, t.Call.Args[1], timespec) },
		})
	}
	return rules
}

// correctReading adds the offset of a clock to the time that the call of t is going to store at the given address.
func (tr *tree) correctReading(t *trace.Thread, clock uint32, address uint64, f timeFormat) {
	p := tr.processes[t.Process]
	// On some virtual machines, the kernel's own vDSO makes a system call. The patch then adds the offset.
	if p.vdso.contains(t.Call.PC) {
		return
	}
	t.AfterCall(func(result int64) {
		if result == 0 {
			f.write(t, address, f.read(t, address)+p.clock.offsetOf(clock))
		}
	})
}

// futexRealtime is FUTEX_CLOCK_REALTIME, and futexCommand masks it and FUTEX_PRIVATE_FLAG out; see futex(2).
const (
	futexRealtime = 256
	futexCommand  = 127
	futexLockPI   = 6
)

// deadlineRules returns the rules for the calls that may take a time of the wall clock.
func (tr *tree) deadlineRules() []trace.Rule {
	// rule returns the rule for a call whose argument number arg points to an array of timespec.
	// Element i of that array is the time.
	rule := func(call uint64, arg, i int, when ...trace.Condition) trace.Rule {
		enter := func(t *trace.Thread) { tr.correctDeadline(t, arg, i) }
		return trace.Rule{Call: call, When: append(when, trace.NotNull(arg)), Enter: enter}
	}
	absolute := trace.Bits(1, unix.TIMER_ABSTIME, unix.TIMER_ABSTIME)
	return []trace.Rule{
		rule(unix.SYS_FUTEX, 3, 0, trace.Bits(1, futexRealtime, futexRealtime)),
		rule(unix.SYS_FUTEX, 3, 0, trace.Bits(1, futexCommand, futexLockPI)),
		rule(unix.SYS_FUTEX_WAITV, 3, 0),
		rule(unix.SYS_CLOCK_NANOSLEEP, 2, 0, absolute, trace.Equal(0, unix.CLOCK_REALTIME)),
		rule(unix.SYS_CLOCK_NANOSLEEP, 2, 0, absolute, trace.Equal(0, unix.CLOCK_TAI)),
		rule(unix.SYS_TIMERFD_SETTIME, 2, 1, absolute),
		rule(unix.SYS_TIMER_SETTIME, 2, 1, absolute),
		rule(unix.SYS_MQ_TIMEDSEND, 4, 0),
		rule(unix.SYS_MQ_TIMEDRECEIVE, 4, 0),
	}
}

// maxUptime tells the clocks apart where a call does not name its clock, as for a timer. A greater time is one of the
// wall clock, which counts from 1970, because a monotonic clock counts from the host's boot.
const maxUptime = 30 * 365 * 24 * time.Hour

// correctDeadline converts a time of the program's wall clock to one of the host's. The argument with the index arg
// points to an array of timespec, whose element i is that time.
func (tr *tree) correctDeadline(t *trace.Thread, arg, i int) {
	offset := tr.processes[t.Process].clock.offsetOf(unix.CLOCK_REALTIME)
	position := uint64(i * timeSize)
	deadline := timespec.read(t, t.Call.Args[arg]+position)
	if offset == 0 || deadline < maxUptime || deadline == never {
		return
	}
	// The program may share the array with other threads, so the call gets a copy. That goes on the thread's stack,
	// below the bytes that a function may use without moving the stack pointer.
	const redZone = 128
	copied := t.Call.SP - redZone - position - timeSize
	if t.Write(copied, t.Read(t.Call.Args[arg], position)) && timespec.write(t, copied+position, deadline-offset) {
		t.SetArg(arg, copied)
	}
}

// A timeFormat is a C structure with a number of seconds and a fraction. Its value is the unit of the fraction.
type timeFormat time.Duration

const (
	timespec = timeFormat(time.Nanosecond)
	timeval  = timeFormat(time.Microsecond)
	// timeSize is the size of either structure.
	timeSize = 16
)

// never stands for any time that is too great to compute with, or invalid. It is in the year 2116.
const never = time.Duration(math.MaxInt64 / 2)

// read returns the time at an address of t, or never.
func (f timeFormat) read(t *trace.Thread, address uint64) time.Duration {
	b := t.Read(address, timeSize)
	if len(b) < timeSize {
		return never
	}
	seconds := binary.LittleEndian.Uint64(b)
	fraction := binary.LittleEndian.Uint64(b[8:])
	if seconds >= uint64(never/time.Second) || fraction >= uint64(time.Second/time.Duration(f)) {
		return never
	}
	return time.Duration(seconds)*time.Second + time.Duration(fraction)*time.Duration(f)
}

// write stores d, or 0 if d is negative, at an address of t. It reports whether it could.
func (f timeFormat) write(t *trace.Thread, address uint64, d time.Duration) bool {
	d = max(0, d)
	b := binary.LittleEndian.AppendUint64(nil, uint64(d/time.Second))
	b = binary.LittleEndian.AppendUint64(b, uint64(d%time.Second/time.Duration(f)))
	return t.Write(address, b)
}
