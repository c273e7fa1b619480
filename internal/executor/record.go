package executor

// This file turns what the clients and the world have recorded into a Result that can be checked.

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// Record returns what has happened to the given locks since the given true time. All times in the
// result count from that time. The result has no verdict yet, and the caller must complete the
// Outcome of a probe. Record empties the Driver's history, so a second call does not return the
// same events.
//
// A generator normally calls Record as its last action, with stuck == false. If a simulated subject
// hangs, the generator never gets that far, and Lab.Run fails with sim.ErrStuck. The caller of
// Lab.Run then calls Record with stuck == true. Record then does not ask the subject for the state
// of its leases, because that call could hang too.
func (d *Driver) Record(since time.Duration, locks []string, stuck bool) *Result {
	end := d.Now()
	if !stuck {
		d.flush(locks)
	}
	facts := d.world.Facts()
	d.noteFacts(facts, locks)
	r := &Result{
		Scenario:      d.scenario,
		SubjectDigest: d.subject.Digest,
		Library:       d.subject.Library(),
		Model:         d.subject.Model,
		Server:        d.Server(),
		TraceHash:     facts.TraceHash,
		Params:        d.params(end - since),
		History:       d.calls.Take(since, end, locks),
		Requests:      d.Log(since),
	}
	d.faultsMu.Lock()
	r.Firings = slices.Concat(facts.Planned, d.firings)
	r.Params.HealAt = min(d.healedAt, end)
	d.faultsMu.Unlock()
	r.countFrom(since, end)

	// Tell the checker what it must excuse. These functions are in params.go.
	r.allowForFaults()
	if d.simulated() {
		r.Params.LostWrites = append(r.Params.LostWrites, facts.AmbiguousWrites...)
		r.allowForVariant()
	} else {
		r.allowForHost(facts, since)
		d.maskDetails(r.History)
	}
	if d.scenario.Kind.IsProbe() {
		r.Outcome = &Outcome{Stray: facts.Stray, Earlier: facts.Earlier, Declined: r.declined()}
		// Count only the requests of this probe. The number in facts.StoreOps covers the whole life
		// of the world, which includes the warm-up and any earlier runs with the same clients.
		facts.StoreOps = int64(len(r.Requests))
		d.completeProbe(r, locks, stuck)
	} else {
		d.completeRandomRun(r, locks)
	}
	// List the intervals in which a client may have been cut off from the store, so that the
	// checker excuses slow calls in those intervals.
	//
	// A live run of a subject that uses a lock.Store gets no such list, because there the events
	// themselves show which calls to excuse. Package call records each call with the number of
	// requests that it sent. It leaves that number out if a request has recently gone without a
	// response. So a missing number tells the checker that the store may have been out of reach, and
	// the checker excuses the call.
	if external := world.External(d.subject); external || d.simulated() {
		r.setDisturbed(external)
	}
	r.dropUncheckable()

	r.Counters = Counters{
		StoreOps:   facts.StoreOps,
		Indefinite: facts.Indefinite,
		Events:     cmp.Or(facts.Events, int64(len(r.History))),
		Virtual:    r.Params.End,
		Stalled:    r.Params.Stalled(0, r.Params.End),
	}
	return r
}

// declined returns the value of Outcome.Declined.
func (r *Result) declined() string {
	for _, q := range r.Requests {
		// A fault that is aimed at many requests may have fired at another one.
		fired := func(x sim.Firing) bool { return x.Fault.Effect == q.Declined && x.Fault.Repeats() }
		if q.Declined != "" && !slices.ContainsFunc(r.Firings, fired) {
			return string(q.Declined) + " at " + q.Op
		}
	}
	return ""
}

// noteFacts adds to the history the faults that the simulator injected by itself, which are those
// of the scenario's plan. They did not pass through Driver.Inject, so they have no events yet. It
// also adds an event for each time that such a fault tampered with one of the given locks.
func (d *Driver) noteFacts(facts world.Facts, locks []string) {
	for _, x := range facts.Planned {
		begin, end := faultEvent(&x.Fault, history.Invoke), faultEvent(&x.Fault, history.OK)
		// Use at least 1ns, because Note replaces a time of 0 with the current time.
		begin.At, end.At = int64(max(1, x.At)), int64(max(1, x.Until))
		d.Note(begin)
		d.Note(end)
	}
	for _, x := range facts.Tampered {
		if i := slices.IndexFunc(locks, func(name string) bool { return isKeyOf(x.Key, name) }); i >= 0 {
			d.Note(history.Event{At: int64(max(1, x.At)), Op: history.OpTamper, Phase: history.Info, Lock: locks[i]})
		}
	}
}

// isKeyOf reports whether a key of the store belongs to the lock called name. The key of the lock's
// record is the name, perhaps with a prefix that the subject has added. The keys of waiters and
// readers lie in a directory that is named after the lock.
func isKeyOf(key, name string) bool {
	return strings.HasSuffix(key, name) || strings.Contains(key, url.PathEscape(name)+"/")
}

// countFrom shifts the times in r.Requests and r.Firings, so that they count from the start of the
// history. The parameters since and end are the true times at which the history starts and ends. A
// fault that is still active at the end of the history is recorded as ending then.
func (r *Result) countFrom(since, end time.Duration) {
	// A time of 0 means that something has not happened, such as the reply to a request. So 0 must
	// stay 0, and no other time may become 0.
	shift := func(times ...*time.Duration) {
		for _, at := range times {
			if *at > 0 {
				*at = max(1, *at-since)
			}
		}
	}
	for i := range r.Requests {
		q := &r.Requests[i]
		shift(&q.Sent, &q.Delivered, &q.Replied, &q.Answered)
	}
	for i := range r.Firings {
		x := &r.Firings[i]
		x.At, x.Until = min(x.At, end), min(x.Until, end)
		shift(&x.At, &x.Until)
	}
}

// maskDetails removes secrets, such as passwords, from the Detail of each event in h. It must run
// before the history is checked, because the checker quotes details in its verdict.
func (d *Driver) maskDetails(h history.Events) {
	// Masking is slow, and many events have the same text, so the results are cached.
	masked := map[string]string{"": ""}
	for i, e := range h {
		if _, known := masked[e.Detail]; !known {
			masked[e.Detail] = d.world.Mask(e.Detail)
		}
		h[i].Detail = masked[e.Detail]
	}
}

// completeProbe adds to r what the checker needs only for a probe: the request timeout, an event
// for each request, and the requests that a real server left unanswered. It adds nothing for an
// application.
func (d *Driver) completeProbe(r *Result, locks []string, stuck bool) {
	if d.subject.Application != nil {
		// Some requests of an application have nothing to do with its lock. Only the generator
		// knows which requests concern the lock, so the generator adds the events.
		return
	}
	r.Params.RequestTimeout = d.scenario.RequestTimeout.D()
	if stuck {
		// The calls in progress will never return. Pretend that the run lasted much longer, so that
		// the checker finds those calls overdue.
		r.Params.End += time.Hour
	}
	r.AddEvents(requestEvents(r.Requests, locks))
	if !d.simulated() {
		r.Params.Unanswered = append(r.slowReplies(world.External(d.subject)), r.UnansweredAtFailures()...)
	}
}

// Skip records at the end of r that its script could not test what it was meant to, unless r says so already.
func (r *Result) Skip(why string) {
	e := history.Event{At: int64(r.Params.End), Op: history.OpSkip, Phase: history.Info, Detail: why}
	if !slices.Contains(r.History, e) {
		r.History = append(slices.Clip(r.History), e)
	}
}

// AddEvents merges events that were derived from r.Requests into r.History. It leaves out events
// after the end of the run. Such events can exist because live clients keep running during Record,
// and may send requests after the history has been taken.
func (r *Result) AddEvents(events history.Events) {
	for _, e := range events {
		if e.Time() <= r.Params.End {
			r.History = append(r.History, e)
		}
	}
	call.Sort(r.History)
}

// FirstFault returns when the first fault fired, or history.Forever.
func (r *Result) FirstFault() time.Duration {
	if i := slices.IndexFunc(r.History, func(e history.Event) bool { return e.Op == history.OpFault }); i >= 0 {
		return r.History[i].Time()
	}
	return history.Forever
}

// requestEvents returns an OpRequest event for each request, except for those that only maintain a
// connection. If the text of a request contains the name of one of the locks, the event names that
// lock.
func requestEvents(requests []wire.Request, locks []string) (h history.Events) {
	for _, q := range requests {
		e := history.Event{At: int64(q.Sent), Client: q.Client, Op: history.OpRequest, Phase: history.Info}
		if i := slices.IndexFunc(locks, func(name string) bool { return strings.Contains(q.Text, name) }); i >= 0 {
			e.Lock = locks[i]
		}
		if !q.Background {
			h = append(h, e)
		}
	}
	return h
}

// CheckExclusion checks the events of the given locks for mutual exclusion. It then removes those
// events from the history, so that a long benchmark does not accumulate events.
//
// Unless the run has ended, the generator must first end every Acquisition of these locks.
// Otherwise later events would refer to grants that the history no longer has.
func (d *Driver) CheckExclusion(locks ...string) verdict.Property {
	d.flush(locks)
	h := d.calls.Extract(locks)
	p := d.params(d.Now())
	p.HealAt = p.End
	// A benchmark must not count a setting as safe if holders overlapped, even if the declared kind
	// of lease allows that. So tell the checker that the lock has a deadline. It then does not excuse
	// an overlap on the grounds that a lease had expired.
	p.Profile = &history.Profile{Deadline: true}
	return linearizability.CheckExclusion(p, h)
}
