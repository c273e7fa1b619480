package live

import (
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// trigger is a targeted fault from the time when it is armed. The proxy or store at which it fires
// acts on the message; the trigger starts and ends what affects the whole client.
type trigger struct {
	fault  fault.Fault
	client Client
	tap    tap
	fired  func()
	ended  chan struct{} // closed by end
	// each, if set, makes the fault act on every request that it selects, in place of the Nth.
	each func(wire.Request) bool

	crashing sync.WaitGroup
	ending   sync.Once

	mu      sync.Mutex
	state   state
	counted wire.ID     // the last request of the log that was looked at
	matches int         // among those since the fault was armed
	nth     wire.ID     // 0 until it has been sent
	timer   *time.Timer // of a fault that fires Amount after a request
	atEnd   []func()
}

// tap is where the requests of a client are logged, and so where targeted faults fire.
type tap struct {
	log    *wire.Log // nil if nothing logs them
	client int
	points []*triggers // of the store, or of each proxy
}

func (c Client) storeLogs() bool { return c.Store != nil && c.Store.log != nil }

func (c Client) tap() tap {
	if c.storeLogs() {
		return tap{c.Store.log, c.Store.client, []*triggers{&c.Store.triggers}}
	}
	var t tap
	for _, p := range c.Proxies {
		if p.config.Log != nil {
			t = tap{p.config.Log, p.config.Client, append(t.points, &p.triggers)}
		}
	}
	return t
}

// arm makes a targeted fault wait for its request. The caller must end it.
func (c Client) arm(f fault.Fault, each func(wire.Request) bool, fired func()) *trigger {
	t := &trigger{fault: f, each: each, client: c, tap: c.tap(), fired: fired, ended: make(chan struct{})}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, point := range t.tap.points {
		point.add(t)
	}
	t.counted = t.tap.log.Last() // after add, so that no request that counts can pass unseen
	return t
}

// reach fires the fault if it waits for request id to reach the moment at, which is Sent or Applied.
// reject prepares the reply of a TargetedReject, TargetedConflict or TargetedRetry, and reports whether there is one.
func (t *trigger) reach(id wire.ID, at fault.Moment, reject func(fault.Kind) bool) (fired bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state == ended || t.state == begun && t.each == nil || at != observable(t.fault.Selector.Moment) {
		return false
	}
	if t.each != nil && t.selects(id) && t.each(t.tap.log.Get(id)) {
		t.nth = id
	} else if t.each != nil {
		return false
	}
	for t.nth == 0 && t.counted < id {
		t.counted++
		if t.selects(t.counted) {
			t.matches++
			if t.matches == t.fault.Selector.Nth {
				t.nth = t.counted
			}
		}
	}
	k := t.fault.Kind
	needsReply := k == fault.TargetedReject || k.NeedsProtocol()
	switch {
	case t.nth == 0 || id < t.nth:
	case t.fault.Amount > 0 && t.selects(id):
		t.fireAfter(time.Duration(t.fault.Amount))
	case id == t.nth && (!needsReply || reject(k)):
		t.fire(id)
		return true
	}
	return false
}

// observable returns the moment at which a proxy or store sees a request reach m.
func observable(m fault.Moment) fault.Moment {
	if m == fault.Before || m == fault.Sent {
		return fault.Sent
	}
	return fault.Applied
}

// selects reports whether the fault counts a request.
func (t *trigger) selects(id wire.ID) bool {
	r, s := t.tap.log.Get(id), t.fault.Selector
	return r.Client == t.tap.client && !r.Background && (s.Op == "" || r.Op == s.Op) && s.Ops.Has(classOf(r.Op))
}

// fireAfter fires the fault after d, unless it is called again before. t.mu must be held.
func (t *trigger) fireAfter(d time.Duration) {
	if t.timer != nil {
		t.timer.Reset(d)
		return
	}
	t.timer = time.AfterFunc(d, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.state == pending {
			t.fire(0)
		}
	})
}

// fire starts the fault at a request, or between requests if id is 0. t.mu must be held.
func (t *trigger) fire(id wire.ID) {
	t.tap.log.Hit(id, t.fault.Kind)
	if t.state == begun {
		return
	}
	t.state = begun
	t.fired()
	if t.fault.Kind == fault.TargetedCrash {
		// A crash may wait for the store call that is firing it.
		t.crashing.Go(func() { t.client.apply(t.fault, false) })
		return
	}
	t.client.apply(t.fault, false)
}

// cutsOff reports whether the fault is a partition that includes the message at which it fired.
func (t *trigger) cutsOff() bool {
	return t.fault.Kind == fault.TargetedPartition && t.fault.Selector.Moment != fault.Answered
}

// onEnd makes end call f, or calls it now if the fault has ended.
func (t *trigger) onEnd(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state == ended {
		f()
	} else {
		t.atEnd = append(t.atEnd, f)
	}
}

// end ends the fault, or disarms it. It is idempotent.
func (t *trigger) end() {
	t.ending.Do(func() {
		for _, point := range t.tap.points {
			point.remove(t)
		}
		t.mu.Lock()
		hasFired, atEnd := t.state == begun, t.atEnd
		t.state = ended
		if t.timer != nil {
			t.timer.Stop()
		}
		t.mu.Unlock()
		t.crashing.Wait()
		for _, f := range atEnd {
			f()
		}
		if hasFired {
			t.client.apply(t.fault, true)
		}
		close(t.ended)
	})
}

// triggers are the targeted faults that are armed at a proxy or store.
type triggers struct {
	mu    sync.Mutex
	armed []*trigger // replaced, never modified
}

func (s *triggers) add(t *trigger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.armed = append(slices.Clip(s.armed), t)
}

func (s *triggers) remove(t *trigger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.armed = slices.DeleteFunc(slices.Clone(s.armed), func(armed *trigger) bool { return armed == t })
}

// reach calls reach of each trigger, and returns those that fired. id may be 0.
func (s *triggers) reach(id wire.ID, at fault.Moment, reject func(fault.Kind) bool) (fired []*trigger) {
	if id == 0 {
		return nil
	}
	s.mu.Lock()
	armed := s.armed
	s.mu.Unlock()
	for _, t := range armed {
		if t.reach(id, at, reject) {
			fired = append(fired, t)
		}
	}
	return fired
}
