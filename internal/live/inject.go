package live

import (
	"errors"
	"fmt"
	"sync"

	"github.com/lockproof/lockproof/fault"
)

// Check returns why f cannot be injected into a run that lacks these parts, or nil. It serves to select faults
// before there are Targets. The error wraps errors.ErrUnsupported.
func (l Lacks) Check(f fault.Fault) error {
	e, ok := effects[f.Effect]
	switch {
	case !ok:
		return fault.UnsupportedError("only the simulator can do that")
	case f.Effect == fault.LostWrite && f.Amount != 0:
		return fault.UnsupportedError("only the simulator can take back earlier writes")
	case f.AtRequest() && l[RequestLog]:
		return fault.UnsupportedError("it needs " + RequestLog)
	case l[e.needs]:
		return fault.UnsupportedError("it needs " + e.needs)
	case f.Effect == fault.HalfOpen && !showsKeepalive():
		return fault.UnsupportedError("it needs a host that shows which sockets have TCP keepalive, as Linux does")
	}
	return nil
}

// Check returns an error if f is invalid, or one that wraps errors.ErrUnsupported if it cannot be injected.
// It changes nothing.
func (t Targets) Check(f fault.Fault) error {
	if err := f.Validate(); err != nil {
		return fmt.Errorf("live: %w", err)
	}
	if max(0, f.Target) >= len(t.Clients) {
		return fmt.Errorf("live: fault %q: the number of clients is %d", f, len(t.Clients))
	}
	for _, c := range t.involved(f) {
		if err := t.lacks(c).Check(f); err != nil {
			return err
		}
		known := !f.Class.OfApplication() || t.Classify != nil
		if f.Class != fault.AllRequests && (!known || !f.AtRequest()) {
			return fault.UnsupportedError(fmt.Sprintf("the class %q cannot be told from other requests here", f.Class))
		}
	}
	if f.Effect == fault.StoreClock { // only an attempt shows whether this host can; it keeps the offset
		return t.Server.add(f, 0, t.Server.Clock)
	}
	return nil
}

// involved returns the target of f, or all clients if that is the store.
func (t Targets) involved(f fault.Fault) []Client {
	if f.Target == fault.Store {
		return t.Clients
	}
	return t.Clients[f.Target : f.Target+1]
}

// Inject starts f now, or returns the error of Check. Start and Duration are ignored: the fault lasts until end
// is called, which disarms it if it has not fired and has no effect the second time. fired, if not nil, is
// called once, before the client can notice the fault; it must not block or call end, but may call Inject. Inject
// is safe for concurrent use, and faults may overlap. For a fault of the server, Inject and end wait for the server.
//
// A fault at requests fires where they are logged, and one with a Chance counts as fired at once. Background
// requests do not count. Before is the same as Sent, and Answered the same as Applied, except that a partition
// then lets the reply pass.
func (t Targets) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	f.Start, f.Duration = 0, 0
	if err := t.Check(f); err != nil {
		return nil, err
	}
	if fired == nil {
		fired = func() {}
	}
	in := &injection{Fault: f, effect: effects[f.Effect], targets: t, fired: fired, ended: make(chan struct{})}
	if f.Effect == fault.Hold && t.Clients[f.Target].Files != nil { // there is no stream to hold, so each call waits
		in.holds, in.Trigger = true, fault.Trigger{Moment: fault.Sent, Chance: 1000}
	}
	end = sync.OnceValue(in.end)
	if err := in.start(); err != nil {
		return nil, end() // which reports it too
	}
	return end, nil
}

// start fires the fault, or makes it wait for its requests.
func (in *injection) start() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if !in.AtRequest() {
		in.fire()
		return in.err
	}
	if in.fate == cutOff && in.Moment == fault.Answered {
		in.fate = passed
	}
	for _, c := range in.targets.involved(in.Fault) {
		in.taps = append(in.taps, c.taps()...)
	}
	for _, t := range in.taps {
		t.add(in)
	}
	in.counted = in.taps[0].last() // after add, so that no request that counts can pass unseen
	if in.Chance > 0 {
		in.fire()
	}
	return nil
}

// end ends the fault, or disarms it. It returns the errors of its beginning and its end.
func (in *injection) end() error {
	defer close(in.ended)
	for _, t := range in.taps {
		t.remove(in)
	}
	in.mu.Lock()
	in.isOver = true // the guarded fields no longer change
	in.mu.Unlock()
	if in.timer != nil {
		in.timer.Stop()
	}
	in.killing.Wait()
	for _, f := range in.atEnd {
		f()
	}
	if in.hasFired && in.apply != nil && !in.EndsAtOnce() {
		in.err = errors.Join(in.err, in.apply(in.targets, in.Fault, -1))
	}
	if in.err != nil {
		return fmt.Errorf("live: fault %q: %w", in.Fault, in.err)
	}
	return nil
}
