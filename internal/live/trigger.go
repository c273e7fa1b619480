package live

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// injection is a fault from Inject until its end. It decides at which requests it fires; the proxy or store
// that has the message then gives that its fate.
type injection struct {
	fault.Fault
	effect
	targets Targets
	taps    []*tap
	fired   func()
	ended   chan struct{} // closed once the fault is undone
	killing sync.WaitGroup
	err     error // of apply

	mu               sync.Mutex
	hasFired, isOver bool
	counted          wire.ID     // the last request of the log that was looked at
	matched          int         // among those since the fault was armed
	nth              wire.ID     // 0 until it has been sent
	timer            *time.Timer // of Trigger.Idle
	atEnd            []func()
}

// reach fires the fault if it picks request id, and can confirms that its effect is possible there.
func (in *injection) reach(t *tap, id wire.ID, can func(*injection) bool) (fired bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	switch {
	case in.isOver || !in.picks(t, id):
	case in.timer != nil:
		in.timer.Reset(in.Idle)
	case in.Idle > 0:
		in.timer = time.AfterFunc(in.Idle, func() {
			in.mu.Lock()
			defer in.mu.Unlock()
			in.fire()
		})
	case can(in):
		t.log.Hit(id, in.Effect)
		in.fire()
		return true
	default:
		t.log.Decline(id, in.Effect)
	}
	return false
}

// picks reports whether the trigger picks a request. in.mu must be held.
func (in *injection) picks(t *tap, id wire.ID) bool {
	if in.Repeats() {
		return in.matches(t, id) && (in.Every || t.chooser.perMille(string(in.Effect)+"/"+t.name, in.Chance))
	}
	if in.Class == fault.ChosenRequests { // it may have been waiting at the server since before the fault was armed
		if in.matches(t, id) {
			in.matched++
			return in.matched == in.Nth
		}
		return false
	}
	for in.nth == 0 && in.counted < id {
		in.counted++
		if in.matches(t, in.counted) {
			in.matched++
		}
		if in.matched == in.Nth {
			in.nth = in.counted
		}
	}
	if in.hasFired || in.nth == 0 || id < in.nth {
		return false
	}
	return id == in.nth || in.Idle > 0 && in.matches(t, id)
}

// matches reports whether a request is one of those from which the trigger picks.
func (in *injection) matches(t *tap, id wire.ID) bool {
	switch r := t.log.Get(id); {
	case r.Client != t.client, r.Background, in.Op != "" && !t.names(in.Op, r):
		return false
	case in.Class.OfApplication():
		return in.targets.Classify(r) == in.Class
	default:
		return in.Class.Includes(r.Class)
	}
}

// fire begins the fault, unless it has begun or ended. in.mu must be held.
func (in *injection) fire() {
	if in.hasFired || in.isOver {
		return
	}
	in.hasFired = true
	in.fired()
	begin := func() { in.err = in.apply(in.targets, in.Fault, +1) }
	switch {
	case in.apply == nil:
	case in.AtRequest() && in.Impact() == fault.Kills: // that may wait for the call at which it fires
		in.killing.Go(begin)
	default:
		begin()
	}
}

// onEnd makes end call f, or calls it now if the fault has ended.
func (in *injection) onEnd(f func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.isOver {
		f()
	} else {
		in.atEnd = append(in.atEnd, f)
	}
}

// tap is a place at which the requests of one client are logged, with the faults that wait for them.
type tap struct {
	name    string // in the names of random streams
	chooser *SyncChooser
	log     *wire.Log // nil if it is not in use
	client  int
	race    *Race // nil unless this is a proxy's in a race

	mu    sync.Mutex
	armed []*injection // replaced, never modified
}

// names reports whether op is a name of the operation of r.
func (t *tap) names(op string, r wire.Request) bool {
	first, _, _ := strings.Cut(r.Op, " ")
	return strings.EqualFold(op, r.Op) || t.race != nil && strings.EqualFold(op, first)
}

// last returns the latest request that does not count for a fault which is armed now.
func (t *tap) last() wire.ID {
	if t.race != nil {
		return wire.ID(t.race.offered.Load())
	}
	return t.log.Last()
}

func (t *tap) add(in *injection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.armed = append(slices.Clip(t.armed), in)
}

func (t *tap) remove(in *injection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.armed = slices.DeleteFunc(slices.Clone(t.armed), func(armed *injection) bool { return armed == in })
}

// reach returns the faults that fire at request id, or at its reply. id may be 0. Once one has decided the fate
// of the message, those that would only act on it do not fire. whenSent selects the faults for which firesWhenSent
// holds, or the others.
func (t *tap) reach(id wire.ID, dir Direction, whenSent bool, can func(*injection) bool) (fired []*injection) {
	if id == 0 {
		return nil
	}
	t.mu.Lock()
	armed := t.armed
	t.mu.Unlock()
	decided := false
	for _, in := range armed {
		atRequest := in.FiresAt() == fault.Before || in.FiresAt() == fault.Sent
		preempted := decided && in.apply == nil
		if atRequest == (dir == Requests) && whenSent == t.firesWhenSent(in) && !preempted && in.reach(t, id, can) {
			fired, decided = append(fired, in), decided || in.fate != passed
		}
	}
	return fired
}
