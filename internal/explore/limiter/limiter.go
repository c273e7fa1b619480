// Package limiter decides when a probe may start on this host. Probes spend most of their time waiting,
// so many can run side by side. But too many cause stalls, and a stall leaves a probe undecided.
//
// A probe starts if all of these allow it:
//
//   - The rules of exclusion, such as that of a probe which needs the host alone; see [Request].
//   - The CPUs and the memory (pace.go). The limiter watches this process and its descendants
//     (host.go), and learns from them what a probe costs.
//   - The results of earlier probes, which show stalls and a congested server (window.go).
//
// The limiter keeps no queue. A caller asks for its most urgent probe, and asks again after [Poll]
// if there was no room. Begin with [New] and [Share.Admit].
package limiter

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// Poll is how soon a caller should ask again after a refusal.
const Poll = 10 * time.Millisecond

// The reasons for which [Share.Admit] refuses a probe.
var (
	// ErrNoRoom means that no probe may start now. The caller should not try a less urgent one.
	ErrNoRoom = errors.New("the host has no room for another probe")
	// ErrExcluded means that this probe may not run beside those in progress. Another probe might.
	ErrExcluded = errors.New("the probe cannot run beside those in progress")
)

// A Request says what a probe needs, besides CPU time and memory.
type Request struct {
	// Alone is set if the probe may run only beside other probes for which Alone is set.
	Alone bool
	// Serial is set if the probe needs a server to itself. A Share runs one such probe at a time.
	Serial bool
	// Retries counts the earlier runs of the probe that a busy host may have spoiled. Each of them
	// halves the number of probes beside which this one may start; see Share.Width.
	Retries int
	// Urgent is set if the probe goes before the probes of other shares that are not urgent.
	Urgent bool
}

// A Limiter admits the probes of one host. It is safe for concurrent use, and so are its shares.
type Limiter struct {
	// read returns the present state of the host.
	read func() reading
	// most, if not 0, is the most probes that may be in progress, however much room the host has.
	most int

	// mu guards the fields below, and those of the shares.
	mu     sync.Mutex
	pace   pace
	shares []*Share
	// running counts the probes in progress, and alone those of them that have Request.Alone set.
	running, alone int
	// admitted counts all probes so far. It serves as a clock; see Share.latest.
	admitted int
}

// New returns a limiter for this host. It starts no goroutine, and need not be closed.
func New() *Limiter {
	h := thisHost()
	return &Limiter{read: h.read, pace: pace{cpus: h.cpus(), blind: !h.visible()}}
}

// NewAtMost is like New, but the limiter never admits more than n probes at a time. That is for a
// server which accepts only so many connections.
func NewAtMost(n int) *Limiter {
	l := New()
	l.most = n
	return l
}

// A Share is the part of a Limiter that serves the probes of one subject. Shares that compete for
// the host get equal numbers of probes.
type Share struct {
	limiter *Limiter
	// turn has an element while a call of Wait is first in line.
	turn   chan struct{}
	window window
	// running counts the share's probes in progress.
	running int
	// serial is set while one of them has Request.Serial set.
	serial bool
	// latest is the value of Limiter.admitted when the share's latest probe started.
	latest int
	// waiting is the request that was last refused, if other shares should make way for it.
	waiting *Request
	// widest is the most probes that were in progress on the host when one of the share's started.
	widest int
	// starved counts the share's probes that a stall has left undecided.
	starved int
}

// NewShare returns a new share of l.
func (l *Limiter) NewShare() *Share {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &Share{limiter: l, turn: make(chan struct{}, 1), window: newWindow(l.pace.cpus, l.pace.blind)}
	l.shares = append(l.shares, s)
	return s
}

// Admit returns a place for a probe that must start at once, or else ErrNoRoom or ErrExcluded. The
// caller must give the place up with Leave or Cancel.
//
// After a refusal, other shares may leave the next place to s. So the caller must either ask again
// soon, or call Withdraw.
func (s *Share) Admit(r Request) (*Place, error) {
	l := s.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	s.waiting = nil
	if s.excludes(r) {
		// If only other shares keep the probe from having a quiet host, they must make way. They might
		// otherwise go on starting probes until their budget ends.
		if (r.Alone || r.Retries > 0) && s.running == 0 {
			s.waiting = &r
		}
		return nil, ErrExcluded
	}
	if !s.window.hasRoom(s.running) || l.most > 0 && l.running >= l.most {
		return nil, ErrNoRoom
	}
	l.observe(minInterval)
	yields := slices.ContainsFunc(l.shares, func(other *Share) bool { return other.goesBefore(s, r) })
	if yields || !l.pace.hasRoom(l.running) {
		s.waiting = &r
		return nil, ErrNoRoom
	}
	l.pace.start()
	l.admitted++
	s.count(r, 1)
	s.latest = l.admitted
	s.widest = max(s.widest, l.running)
	return &Place{share: s, request: r, starved: s.starved}, nil
}

// excludes reports whether the probes in progress keep the probe of r from starting.
func (s *Share) excludes(r Request) bool {
	l := s.limiter
	switch {
	case r.Serial && s.serial:
		return true
	case r.Retries > 0 && l.running >= max(1, s.width()>>r.Retries):
		return true
	case r.Alone:
		return l.running > l.alone
	}
	return l.alone > 0
}

// goesBefore reports whether s waits for a place, and should get it before the request r of another
// share.
func (s *Share) goesBefore(other *Share, r Request) bool {
	switch {
	case s.waiting == nil:
		return false
	case s.waiting.Urgent != r.Urgent:
		return s.waiting.Urgent
	case s.running != other.running:
		return s.running < other.running
	}
	return s.latest < other.latest
}

// count adds n, which is 1 or -1, to the counts of the probes in progress that are like r.
func (s *Share) count(r Request, n int) {
	s.running += n
	s.limiter.running += n
	if r.Alone {
		s.limiter.alone += n
	}
	if r.Serial {
		s.serial = n > 0
	}
}

// Withdraw says that the caller has stopped asking for a place.
func (s *Share) Withdraw() {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.waiting = nil
}

// Wait is like Admit, but waits until there is a place or ctx ends. Concurrent calls get their places in
// the order of the calls, except that an excluded probe goes to the end of the line.
func (s *Share) Wait(ctx context.Context, r Request) (*Place, error) {
	for ctx.Err() == nil {
		s.turn <- struct{}{}
		place, err := s.Admit(r)
		for errors.Is(err, ErrNoRoom) && ctx.Err() == nil {
			time.Sleep(Poll)
			place, err = s.Admit(r)
		}
		s.Withdraw()
		<-s.turn
		if err == nil {
			return place, nil
		}
		time.Sleep(Poll)
	}
	return nil, context.Cause(ctx)
}

// Observe lets the limiter look at the probes in progress. A caller that has no probe to start should call
// it now and then, so that the limiter learns how much memory a probe needs.
func (s *Share) Observe() {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.limiter.observe(idleInterval)
}

// observe brings the pace up to date, with a new reading of the host if the last one is older
// than the interval.
func (l *Limiter) observe(interval time.Duration) {
	now := time.Now()
	if l.pace.needsReading(now, interval) {
		l.pace.update(now, l.read(), l.running)
	}
	l.pace.advance(now)
}

// Width returns the most probes that have run side by side since s was made, or a small number that any
// host should be able to take, if that is greater.
func (s *Share) Width() int {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	return s.width()
}

func (s *Share) width() int { return max(s.widest, int(s.window.least)) }

// A Place is the permission for one probe to run.
type Place struct {
	share   *Share
	request Request
	// starved is the value of Share.starved when the probe started.
	starved int
}

// Leave gives up the place of a probe that has ended. It reports whether the host was overloaded during
// the probe. That is so if another probe of the share has starved in the meantime, because both ran under
// the same load.
func (p *Place) Leave(o Outcome) (overloaded bool) {
	s := p.share
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	overloaded = s.starved > p.starved
	if o.Starved {
		s.starved++
	}
	s.window.adjust(o)
	s.limiter.pace.end()
	s.count(p.request, -1)
	return overloaded
}

// Cancel gives up the place of a probe that has not started after all.
func (p *Place) Cancel() {
	s := p.share
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.limiter.pace.cancel()
	s.count(p.request, -1)
}
