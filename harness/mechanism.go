package harness

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
)

// Mechanism is one way in which a lock broke in a sweep. Failing runs that have it in common
// differ only in times and clients.
type Mechanism struct {
	// Property is the violated property.
	Property string
	// Cause says what let it happen, in one clause; "" if only the property is known.
	Cause string
	// Seeds is the number of runs that failed in this way, and Run the first of them.
	Seeds int
	Run   *Result
	// Small is the smallest run that was found to fail in the same way; nil unless
	// Sweep.Shrink is set.
	Small *Result
}

// Some causes, as Result.Cause has them.
const (
	causeNoWrite      = "a client was granted the lock without a write to its record"
	causeEarlyGrant   = "a client was granted the lock while the holder still believed in its lease"
	causeOverwritten  = "the next holder wrote over the record of the holder, without a condition"
	causeLateRemoval  = "a late write of a third client removed the record of the holder"
	causeStoreExpired = "the store expired the record of the holder"
	causeOldRelease   = "the release of an earlier holder freed the lock of the holder"
)

// cause says how the store came to let a second client in while the first still believed that
// it held the lock: which write ended the first one's record. writes are those that the store
// applied. It returns "" for other violations.
//
//	first    ── writes its record ── believes ───────────────────────
//	anybody               └── the next write to the record: the cause
//	second                            └── writes its record ── believes
func cause(r *Result, writes []sim.Write) string {
	p := violated(r)
	if len(writes) == 0 || p == nil || p.Name != linearizability.MutualExclusion || len(p.Events) < 2 {
		return ""
	}
	first, second := grantsOf(r.History, p)
	if first < 0 || second < 0 {
		return ""
	}
	a, b := r.History[first], r.History[second]
	held := lastWrite(writes, p.Lock, a.Client, invokeOf(r.History, first), a.At)
	took := lastWrite(writes, p.Lock, b.Client, invokeOf(r.History, second), b.At)
	if held < 0 || took < 0 {
		return causeNoWrite
	}
	if took < held { // the second client was told first
		a, b, held, took = b, a, took, held
	}
	for _, w := range writes[held+1 : took+1] {
		// A release before the holder was told may be what let it in, from a queue. One that removes the record is not.
		ends := w.At > time.Duration(a.At) || w.Kind == sim.Removal
		if w.Key == p.Lock && w.Client != a.Client && ends && releasing(r.History, w) {
			return causeOldRelease
		}
		// A conditional write need not end the holder's lease: it may add a reader, or one who waits.
		// Nor does the holder end it by writing its record again.
		renewal := w.Client == a.Client && w.Kind == sim.Unconditional
		if w.Key == p.Lock && w.Kind != sim.Conditional && !renewal {
			return ended(w, a.Client, b.Client)
		}
	}
	// Who waits in a queue has written before, and is let in by the end of another's record.
	for _, w := range writes[took+1:] {
		if w.Key == p.Lock && w.Client == -1 && w.At <= time.Duration(b.At) {
			return causeStoreExpired
		}
	}
	return causeEarlyGrant
}

// releasing reports whether a write belongs to the release of an exclusive lock.
func releasing(h linearizability.History, w sim.Write) bool {
	open := false
	for i := range h {
		e := &h[i]
		if e.At > int64(w.At) {
			break
		}
		of := e.Op == linearizability.OpRelease && e.Client == w.Client && e.Lock == w.Key && e.Mode == linearizability.Exclusive
		if of && (e.Phase == linearizability.Invoke || e.At < int64(w.At)) {
			open = e.Phase == linearizability.Invoke
		}
	}
	return open
}

// ended describes a removal or an unconditional write that ended the holder's record before the
// second client acquired the lock.
func ended(w sim.Write, holder, second int) string {
	who := "a third client"
	switch w.Client {
	case -1:
		return causeStoreExpired
	case holder:
		who = "the holder itself"
	case second:
		who = "the next holder"
	}
	if w.Late {
		who = "a late write of " + who
	}
	if w.Kind == sim.Removal {
		return who + " removed the record of the holder"
	}
	return who + " wrote over the record of the holder, without a condition"
}

// grantsOf returns the events with which the two grants of an overlap were acquired, or -1.
func grantsOf(h linearizability.History, p *linearizability.Property) (first, second int) {
	first, second = -1, -1
	for _, i := range p.Events {
		if h[i].Op != linearizability.OpAcquire {
			continue
		}
		if first < 0 {
			first = i
		} else {
			second = i
		}
	}
	return first, second
}

// lastWrite returns the last write of a client to key from one time to another, or -1.
func lastWrite(writes []sim.Write, key string, client int, from, to int64) int {
	for i, w := range slices.Backward(writes) {
		if w.Key == key && w.Client == client && w.At >= time.Duration(from) && w.At <= time.Duration(to) {
			return i
		}
	}
	return -1
}

// mechanism returns how r failed.
func (r *Result) mechanism() Mechanism {
	m := Mechanism{Cause: r.Cause, Seeds: 1, Run: r}
	for _, p := range r.Verdict.Properties {
		if p.Verdict == linearizability.Violation && !p.Informational {
			m.Property = p.Name
			break
		}
	}
	return m
}

func (m *Mechanism) same(o *Mechanism) bool { return m.Property == o.Property && m.Cause == o.Cause }

// addMechanism adds one to a list, which has each once. It keeps a copy of the run only if
// that is the first.
func addMechanism(all []Mechanism, m Mechanism) []Mechanism {
	i := slices.IndexFunc(all, func(o Mechanism) bool { return o.same(&m) })
	if i < 0 {
		m.Run = m.Run.keep()
		return append(all, m)
	}
	all[i].Seeds += m.Seeds
	if m.Run.Scenario.Seed < all[i].Run.Scenario.Seed {
		all[i].Run = m.Run.keep()
	}
	return all
}

// byFirstSeed sorts mechanisms by their first seeds.
func byFirstSeed(a, b Mechanism) int {
	return cmp.Compare(a.Run.Scenario.Seed, b.Run.Scenario.Seed)
}
