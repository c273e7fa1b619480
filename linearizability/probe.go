package linearizability

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// forever is the end of what outlasts the history.
const forever = time.Duration(never)

// An episode is a call, a fault or a stall of the server in a probe.
type episode struct {
	op       history.Op
	client   int
	lock     string
	from, to time.Duration // to is forever if it did not end
	// gaveUp is when the caller gave up, or forever.
	gaveUp time.Duration
	try    bool
	// result is the event that ended it: a return, a crash, or the zero Event.
	result history.Event
	grant  int64 // that it is a call on
}

func (e *episode) overlaps(from, to time.Duration) bool { return e.from <= to && from <= e.to }

// hits reports whether a fault disturbs a client.
func (e *episode) hits(client int) bool {
	return e.client == client || e.op == history.OpOutage || e.op == history.OpBreach
}

// succeeded, refused and failed report how a call returned. A call fails if its error is no refusal.
func (e *episode) succeeded() bool { return e.result.Phase == history.OK }
func (e *episode) refused() bool   { return e.result.Held || e.result.Limit }
func (e *episode) failed() bool {
	unsupported := (e.op == history.OpExtend || e.op == history.OpReenter) && e.result.Phase == history.Info
	return e.result.Op == e.op && !e.succeeded() && !e.refused() && !unsupported
}

// waits reports whether a call is a blocking acquire.
func (e *episode) waits() bool { return e.op == history.OpAcquire && !e.try }

// A tenure is a grant, with one interval in which its holder believed in it.
type tenure struct {
	*grant
	client   int
	lock     string
	from, to time.Duration
}

// probeCheck is the history of a probe in the form that the obligations use.
type probeCheck struct {
	*history.Params
	history.Timing
	x   *index
	end time.Duration
	// These are in the order of their start. A crash is a fault that ends when the new process has started.
	calls, faults, serverStalls []episode
	holds                       []tenure
	requests                    []history.Event
	superseded                  map[*grant]time.Duration  // the results of supersededAt
	reentered                   map[int64][]time.Duration // when the successful reentries of each grant returned

	property string // of the obligation that is being checked
	tally    tally
	symptoms []verdict.Symptom
	doubt    string
}

func newProbeCheck(x *index, p *history.Params) *probeCheck {
	c := &probeCheck{Params: p, Timing: p.Profile.Timing(p.TTL), x: x, end: time.Duration(x.end), superseded: map[*grant]time.Duration{}}
	var all []episode
	var open []int // indexes of all
	processes := map[int]int{}
	for _, e := range x.h {
		at := time.Duration(e.At)
		open = slices.DeleteFunc(open, func(i int) bool {
			p := &all[i]
			same := p.client == e.Client && p.lock == e.Lock && (p.op.OfProbe() || processes[i] == e.Process)
			closes := e.Op == history.OpClose && p.op == history.OpAcquire && p.client == e.Client
			cancels := e.Op == history.OpCancel && p.grant == e.Grant
			if closes || cancels || e.Op == history.OpGiveUp && same {
				p.gaveUp = min(p.gaveUp, at)
			}
			returns := same && e.Op == p.op && e.Phase != history.Invoke && p.op != history.OpCrash
			crashes := e.Op == history.OpCrash && p.client == e.Client && isCall(p.op)
			restarts := e.Op == history.OpStart && p.client == e.Client && p.op == history.OpCrash
			if returns || crashes || restarts {
				p.to, p.result = at, e
			}
			return p.to != forever
		})
		if e.Op == history.OpRequest {
			c.requests = append(c.requests, e)
		}
		if e.Phase == history.Invoke && (isCall(e.Op) || e.Op.OfProbe()) || e.Op == history.OpCrash {
			open, processes[len(all)] = append(open, len(all)), e.Process
			all = append(all, episode{
				op: e.Op, client: e.Client, lock: e.Lock, from: at, to: forever, gaveUp: forever, try: e.Try, grant: e.Grant,
			})
		}
	}
	c.reentered = map[int64][]time.Duration{}
	for _, e := range all {
		if e.op == history.OpReenter && e.succeeded() {
			c.reentered[e.grant] = append(c.reentered[e.grant], e.to)
		}
		switch {
		case isCall(e.op):
			c.calls = append(c.calls, e)
		case e.op == history.OpStall:
			c.serverStalls = append(c.serverStalls, e)
		default:
			c.faults = append(c.faults, e)
		}
	}
	for i := range x.locks {
		for _, s := range x.beliefSpans(nil, int32(i)) {
			c.holds = append(c.holds, tenure{&x.grants[s.grant], int(s.client), x.locks[i].name, time.Duration(s.from), time.Duration(s.to)})
		}
	}
	return c
}

// callNames names the calls that a script makes.
var callNames = [...]string{
	history.OpAcquire: "acquire", history.OpRelease: "release", history.OpClose: "close", history.OpExtend: "renewal",
	history.OpReenter: "reentrant acquire", history.OpLeave: "inner release", history.OpDowngrade: "downgrade",
	history.OpRepeat: "repeated release", history.OpSkip: "",
}

func isCall(op history.Op) bool { return callNames[op] != "" }

// starved reports whether the host stalled for longer than limit between two times, or the server at all.
func (c *probeCheck) starved(from, to, limit time.Duration) bool {
	return c.Stalled(from, to) > limit || slices.ContainsFunc(c.serverStalls, func(s episode) bool { return s.overlaps(from, to) })
}

// missedRenewal reports whether stalls may have cost a correct holder the lease that it had at a time. A
// third of a lease is the usual interval of renewals.
func (c *probeCheck) missedRenewal(at time.Duration) bool {
	return c.starved(at-c.Period, at, min(c.Period, max(c.TTL, c.Profile.Lease.D()))/3)
}

// overdue counts one case of a bound on the time between from and to, and returns its symptom if the bound
// was exceeded. That is undecided if the host's stalls make the difference.
func (c *probeCheck) overdue(from, to, bound time.Duration) (s verdict.Symptom, ok bool) {
	s = verdict.Symptom{Timing: true, At: to, Undecided: to-from > bound && to-from-c.Stalled(from, to) <= bound}
	c.count(s.Undecided, exemptStalled)
	return s, to-from > bound
}

// count counts one case as exempt, or else as checked.
func (c *probeCheck) count(exempt bool, why exemption) {
	if !exempt {
		why = notExempt
	}
	c.tally.count(why)
}

// exempt counts one case if it is exempt, and reports whether it is.
func (c *probeCheck) exempt(exempt bool, why exemption) bool {
	if exempt {
		c.tally.count(why)
	}
	return exempt
}

// exposure returns what the faults up to a time have done to a client, and since when none has kept it
// from working. That is later than at if one is still active.
func (c *probeCheck) exposure(client int, at time.Duration) (e history.Exposure, calmSince time.Duration) {
	for _, f := range c.faults {
		switch {
		case f.from > at:
		case f.hits(client):
			e, calmSince = history.Hit, max(calmSince, f.to)
		case f.op == history.OpCrash:
			e, calmSince = max(e, history.Nearby), max(calmSince, f.from)
		default:
			e, calmSince = max(e, history.Nearby), max(calmSince, f.to)
		}
	}
	return e, calmSince
}

// brief reports whether a fault ended with time left to renew. After an outage or a pause, a client may need
// longer than that.
func (c *probeCheck) brief(f episode) bool {
	return (f.op == history.OpCut || f.op == history.OpDelay) && f.to-f.from <= c.Brief
}

// briefOnly reports whether there has been a fault by a time, and each was brief.
func (c *probeCheck) briefOnly(at time.Duration) bool {
	return len(c.faults) > 0 && c.faults[0].from <= at && !slices.ContainsFunc(c.faults, func(f episode) bool { return f.from <= at && !c.brief(f) })
}

// settledAt returns when a fault can no longer end the new leases of a client that it hit. A session that
// missed heartbeats may yet expire, and after an outage a pool may have broken connections.
func (c *probeCheck) settledAt(f episode) time.Duration {
	switch {
	case f.op == history.OpOutage || f.op == history.OpBreach:
		return f.to + history.StartupTime
	case c.Profile.Session && f.op != history.OpSkew && f.op != history.OpCrash:
		return f.to + c.Expiry
	}
	return f.to
}

// freeSince returns since when a lock has had room for another holder, as of a time. ok is false if it
// has none then.
func (c *probeCheck) freeSince(lock string, at time.Duration) (since time.Duration, ok bool) {
	holders := 0
	for i := range c.x.grants {
		g := &c.x.grants[i]
		if c.x.locks[g.lock].name != lock || time.Duration(g.ok) >= at {
			continue
		}
		end := min(c.endOf(g), c.supersededAt(g))
		for again := c.reenteredAfter(g, end); again <= at && again != forever; again = c.reenteredAfter(g, again) {
			end = c.endOfReentry(g, again)
		}
		if end > at {
			holders++
		} else {
			since = max(since, end)
		}
	}
	return since, holders < max(1, c.Promises.Holders)
}

// reenteredAfter returns the first time after at when a reentry of g succeeded, or forever.
// Many libraries reenter by acquiring, so it takes a lock that was lost and is free again.
func (c *probeCheck) reenteredAfter(g *grant, at time.Duration) time.Duration {
	for _, returned := range c.reentered[g.id] {
		if returned > at {
			return returned
		}
	}
	return forever
}

// endOfReentry returns until when a lease may last that a reentry of g took at a time.
func (c *probeCheck) endOfReentry(g *grant, at time.Duration) time.Duration {
	end := min(time.Duration(orNever(earliest(g.release, g.crash))), c.successor(g, int64(at)))
	if !c.Profile.Renewed {
		end = min(end, at+c.Expiry)
	}
	return end
}

// supersededAt returns when another client was granted the lock in place of g, or forever. From then on,
// the holder of g has no right to keep others waiting, whatever it believes.
func (c *probeCheck) supersededAt(g *grant) time.Duration {
	if _, known := c.superseded[g]; !known {
		c.superseded[g] = c.successor(g, g.ok)
	}
	return c.superseded[g]
}

// successor returns when the first acquire that began after a time took the place of g, or forever.
func (c *probeCheck) successor(g *grant, after int64) time.Duration {
	for _, h := range c.holds {
		conflicts := h.mode == history.Exclusive || g.mode == history.Exclusive
		if conflicts && h.grant.lock == g.lock && h.client != int(g.client) && h.invoke > after && c.Promises.Holders <= 1 {
			return h.from
		}
	}
	return forever
}

// endOf returns when the holder of g certainly knew that its last belief had ended, or forever.
func (c *probeCheck) endOf(g *grant) time.Duration {
	if g.endOp == history.OpInvalid {
		return forever
	}
	return time.Duration(c.x.h[g.endEvent].At)
}

// lastRequest returns when a client last sent a request up to a time, or 0 if it sent none.
func (c *probeCheck) lastRequest(client int, at time.Duration) time.Duration {
	return time.Duration(c.lastRequestEvent(client, at).At)
}

// lastRequestEvent is like lastRequest, but returns the event.
func (c *probeCheck) lastRequestEvent(client int, at time.Duration) history.Event {
	for _, q := range slices.Backward(c.requests) {
		if q.Client == client && time.Duration(q.At) <= at {
			return q
		}
	}
	return history.Event{}
}
