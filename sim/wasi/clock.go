package wasi

import (
	"encoding/binary"
	"time"
)

// clock lets a program see time advance while it computes, although virtual time does not. Each
// reading adds clockReadTime, and the program later waits for its node to catch up.
type clock struct {
	read time.Duration // the last reading returned to the program
	node time.Duration // the node's clock at that time
}

const (
	// clockReadTime is how long reading the clock takes.
	clockReadTime = 100 * time.Nanosecond
	// maxAhead is how far a program can be ahead of its node before it waits.
	maxAhead = 10 * time.Microsecond
	// maxLate is how late a program may wake up.
	maxLate = 50 * time.Microsecond
)

// now returns the monotonic time for a program that reads the clock.
func (p *Process) now() time.Duration {
	p.clock.read += max(clockReadTime, -p.ahead())
	if ahead := p.ahead(); ahead > maxAhead {
		p.sleep(ahead)
	}
	return p.clock.read
}

// ahead returns how far the program is ahead of its node, or behind it if negative.
func (p *Process) ahead() time.Duration {
	node := p.node.Monotonic()
	if node < p.clock.node {
		p.clock.read = node // the clock was set back, which only a fault does
	}
	p.clock.node = node
	return p.clock.read - node
}

func (p *Process) clockTimeGet(a args) errno {
	t := p.now()
	ahead := max(0, p.ahead())
	switch a.u32(0) {
	case 0: // CLOCK_REALTIME
		t = p.node.Wall() + ahead
	case 1, 2, 3: // CLOCK_MONOTONIC, and the CPU time of the process and its thread
	case clockBoottime:
		t = p.node.Local() + ahead
	default:
		return errInvalid
	}
	p.put64(a.u32(2), uint64(max(1, t)))
	return 0
}

// clockBoottime is Linux's ID for CLOCK_BOOTTIME. WASI has no clock that counts during suspend, so
// other hosts reject it.
const clockBoottime = 7

// schedYield backs off exponentially, up to a millisecond, because a Go program that uses
// signal.Notify calls it in an endless loop.
func (p *Process) schedYield(args) errno {
	p.budget.yields = min(p.budget.yields+1, 6)
	p.sleep(15 * time.Microsecond << p.budget.yields)
	return 0
}

// catchUp waits until the node's clock reaches the program's last reading. It is called before the
// program sends anything, so that no message arrives before it was sent.
func (p *Process) catchUp() {
	if ahead := p.ahead(); ahead > 0 {
		p.sleep(ahead)
	}
}

// sleep blocks the program for d.
func (p *Process) sleep(d time.Duration) {
	for until := p.node.Monotonic() + d; until > p.node.Monotonic(); {
		p.wait(until - p.node.Monotonic())
	}
}

// wait blocks the program until one of its files changes state or d has passed. A negative d means
// no timeout.
func (p *Process) wait(d time.Duration) {
	from := p.node.Monotonic()
	if !p.killed {
		p.node.Await(&p.wake, d)
	}
	if p.killed {
		panic(errKilled)
	}
	p.budget.refill(p, p.node.Monotonic()-from)
}

// subscription is one thing that pollOneoff waits for.
type subscription struct {
	data uint64
	kind byte
	file *descriptor
	due  time.Duration
}

const (
	waitClock byte = iota
	waitRead
	waitWrite
)

// pollOneoff is where a program sleeps.
func (p *Process) pollOneoff(a args) errno {
	if n := a.u32(2); n == 0 || n > 1<<16 {
		return errInvalid
	}
	subs, due, e := p.subscriptions(a.u32(0), a.u32(2))
	if e != 0 {
		return e
	}
	waited := false
	for {
		if n := p.events(subs, a.u32(1)); n > 0 {
			p.put32(a.u32(3), n)
			return 0
		}
		d := time.Duration(-1)
		if due >= 0 {
			d = due - p.node.Monotonic()
		}
		p.wait(d)
		if !waited {
			waited = true
			p.wakeLate()
		}
	}
}

// wakeLate delays one wake-up in four, so that the program sometimes finds several events ready.
func (p *Process) wakeLate() {
	w := p.node.World()
	if w.Choose(p.random+"/late", 4) == 0 {
		p.sleep(time.Duration(1 + w.Choose(p.random+"/late", uint64(maxLate))))
	}
}

func (p *Process) subscriptions(at, n uint32) (subs []subscription, due time.Duration, e errno) {
	due = -1
	for i := range n {
		b := p.bytes(at+48*i, 48)
		s := subscription{data: binary.LittleEndian.Uint64(b), kind: b[8]}
		switch s.kind {
		case waitClock:
			timeout := time.Duration(min(binary.LittleEndian.Uint64(b[24:]), 1<<62))
			s.due = p.node.Monotonic() + timeout
			if binary.LittleEndian.Uint16(b[40:])&1 != 0 { // an absolute time
				s.due = timeout
				if binary.LittleEndian.Uint32(b[16:]) == 0 {
					s.due += p.node.Monotonic() - p.node.Wall()
				}
			}
			if due < 0 || s.due < due {
				due = max(0, s.due)
			}
		case waitRead, waitWrite:
			s.file = p.descriptor(binary.LittleEndian.Uint32(b[16:]))
		default:
			return nil, 0, errInvalid
		}
		subs = append(subs, s)
	}
	return subs, due, 0
}

// events writes an event for each subscription that is ready, and returns their number.
func (p *Process) events(subs []subscription, at uint32) (n uint32) {
	now := p.node.Monotonic()
	for _, s := range subs {
		e := errno(0)
		switch {
		case s.kind == waitClock && now < s.due:
			continue
		case s.kind == waitClock:
		case s.file == nil:
			e = errBadFile
		case s.kind == waitRead && !s.file.file.readable(), s.kind == waitWrite && !s.file.file.writable():
			continue
		}
		b := p.bytes(at+32*n, 32)
		clear(b)
		binary.LittleEndian.PutUint64(b, s.data)
		binary.LittleEndian.PutUint16(b[8:], uint16(e))
		b[10] = s.kind
		n++
	}
	return n
}
