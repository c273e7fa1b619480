package advice

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A scene is what had happened in a run when a symptom showed.
type scene struct {
	verdict.Symptom
	run     *executor.Result
	profile history.Profile
	ttl     time.Duration
	events  history.Events
	locks   []string
	// faults, calls and holds are those that had begun. The calls and holds are of the symptom's lock.
	faults, calls, holds []span
}

// A span is a fault, a call or a hold.
type span struct {
	history.Event // the one that begins it
	from, to      time.Duration
	// result is the phase of the event that ends it. If none does, to is history.Forever.
	result history.Phase
}

func newScene(r *executor.Result, s verdict.Symptom) *scene {
	x := &scene{Symptom: s, run: r, ttl: r.Params.TTL, events: r.History}
	if r.Params.Profile != nil {
		x.profile = *r.Params.Profile
	}
	for i, e := range r.History {
		if e.Time() > s.At {
			x.events = r.History[:i]
			break
		}
		if e.Lock != "" && !slices.Contains(x.locks, e.Lock) {
			x.locks = append(x.locks, e.Lock)
		}
		returns := func(o history.Event) bool { return o.Op == e.Op && o.Phase != history.Invoke }
		switch {
		case e.Fault != nil && e.Phase == history.Invoke:
			x.faults = append(x.faults, spanFrom(r.History[i:], func(o history.Event) bool { return returns(o) && o.Fault != nil && *o.Fault == *e.Fault }))
		case e.Lock == "" || e.Lock != s.Lock:
		case e.Phase == history.Invoke:
			x.calls = append(x.calls, spanFrom(r.History[i:], func(o history.Event) bool { return returns(o) && o.Process == e.Process }))
		case e.Op == history.OpAcquire && e.Phase == history.OK, e.Op == history.OpResume:
			x.holds = append(x.holds, spanFrom(r.History[i:], func(o history.Event) bool {
				ends := o.Op == history.OpRelease || o.Op == history.OpExpire || o.Op == history.OpLost
				return o.Op == history.OpCrash || ends && o.Grant == e.Grant
			}))
		}
	}
	return x
}

// spanFrom returns the span from the first event of h to the next of its client that ends it.
func spanFrom(h history.Events, ends func(history.Event) bool) span {
	s := span{Event: h[0], from: h[0].Time(), to: history.Forever}
	if i := slices.IndexFunc(h[1:], func(e history.Event) bool { return e.Client == s.Client && ends(e) }); i >= 0 {
		s.to, s.result = h[1+i].Time(), h[1+i].Phase
	}
	return s
}

func (s span) has(at time.Duration) bool { return s.from <= at && at <= s.to }

// hits reports whether the fault s is aimed at a client.
func (s span) hits(client int) bool { return s.Fault.Target != fault.Store && s.Client == client }

// is reports whether the fault s has one of the effects.
func (s span) is(effects ...fault.Effect) bool { return slices.Contains(effects, s.Fault.Effect) }

// cutsOff reports whether the fault s keeps the server's replies from a client that goes on running.
func (s span) cutsOff(client int) bool {
	return (s.hits(client) || s.Fault.Target == fault.Store) && s.Fault.Effect.Info().Blocks && s.Fault.Impact() != fault.Pauses
}

// last returns the last element that matches.
func last[T any](all []T, matches func(T) bool) (found T, ok bool) {
	for _, one := range slices.Backward(all) {
		if matches(one) {
			return one, true
		}
	}
	return found, false
}

// did reports whether a client has an event of the operation after from, and until to.
func (x *scene) did(client int, op history.Op, from, to time.Duration) bool {
	return slices.ContainsFunc(x.events, func(e history.Event) bool {
		return e.Client == client && e.Op == op && from < e.Time() && e.Time() <= to
	})
}

// hasFault reports whether a fault had one of the effects.
func (x *scene) hasFault(effects ...fault.Effect) bool {
	return slices.ContainsFunc(x.faults, func(f span) bool { return f.is(effects...) })
}
