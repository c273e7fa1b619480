package executor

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
)

// Record returns what has happened to the given locks since a time, with times that count from there. The
// result is unchecked, and a probe's Outcome has only what the processes showed. If the subject is stuck in the
// simulator, Record must be called after Lab.Run, with stuck set.
func (d *Driver) Record(since time.Duration, locks []string, stuck bool) *Result {
	end := d.Now()
	if !stuck {
		d.flush(locks)
	}
	facts := d.world.Facts()
	d.noteFacts(facts, locks)
	r := &Result{
		Scenario: d.scenario, SubjectDigest: d.subject.Digest, Server: d.Server(), TraceHash: facts.TraceHash,
		Params: d.params(end - since), History: d.calls.Take(since, end, locks), Requests: d.Log(since), Oracle: d.calls.Oracle,
	}
	d.faults.Lock()
	r.Firings, r.Params.HealAt = slices.Concat(facts.Planned, d.firings), min(d.healed, end)
	d.faults.Unlock()
	r.countFrom(since, end)
	r.allowForFaults()
	if d.simulated() {
		r.Params.LostWrites = append(r.Params.LostWrites, facts.AmbiguousWrites...)
		r.allowForVariant()
	} else {
		r.allowForHost(facts, since)
		d.maskDetails(r.History)
	}
	if d.scenario.Probe != nil {
		r.Outcome, facts.StoreOps = &Outcome{Stray: facts.Stray, Earlier: facts.Earlier}, int64(len(r.Requests))
		d.completeProbe(r, locks, stuck)
	}
	// For a Store on a real server, the counts of requests show which calls were undisturbed.
	if external := world.External(d.subject); external || d.simulated() {
		r.setDisturbed(external)
	}
	r.dropUncheckable()
	r.Counters = Counters{
		StoreOps: facts.StoreOps, Indefinite: facts.Indefinite, Events: cmp.Or(facts.Events, int64(len(r.History))),
		Virtual: r.Params.End, Stalled: r.Params.Stalled(0, r.Params.End),
	}
	return r
}

// noteFacts adds what the simulator did by itself to the history.
func (d *Driver) noteFacts(facts world.Facts, locks []string) {
	for _, x := range facts.Planned {
		begin, end := faultEvent(&x.Fault, history.Invoke), faultEvent(&x.Fault, history.OK)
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

// isKeyOf reports whether key belongs to the lock called name, to which the subject may have added a prefix.
// It may be the lock's record, or a key in a directory that is named after the lock, such as a waiter's or a reader's.
func isKeyOf(key, name string) bool {
	return strings.HasSuffix(key, name) || strings.Contains(key, url.PathEscape(name)+"/")
}

// countFrom makes the times of r's requests and faults count from since. A fault that is still active lasts until end.
func (r *Result) countFrom(since, end time.Duration) {
	shift := func(times ...*time.Duration) {
		for _, at := range times {
			if *at > 0 {
				*at = max(1, *at-since)
			}
		}
	}
	for i := range r.Requests {
		q := &r.Requests[i]
		shift(&q.Sent, &q.Delivered, &q.Answered)
	}
	for i := range r.Firings {
		x := &r.Firings[i]
		x.At, x.Until = min(x.At, end), min(x.Until, end)
		shift(&x.At, &x.Until)
	}
}

// maskDetails removes the secrets from h, before the checkers quote it.
func (d *Driver) maskDetails(h history.Events) {
	masked := map[string]string{"": ""} // polls and renewals repeat, and masking is slow
	for i, e := range h {
		if _, known := masked[e.Detail]; !known {
			masked[e.Detail] = d.world.Mask(e.Detail)
		}
		h[i].Detail = masked[e.Detail]
	}
}

// completeProbe adds what the rules for probes need to know of the requests.
func (d *Driver) completeProbe(r *Result, locks []string, stuck bool) {
	if d.subject.Application != nil {
		return // only its generator knows which of them are the lock's
	}
	r.Params.RequestTimeout = d.scenario.RequestTimeout.D()
	if stuck {
		r.Params.End += time.Hour // so that the open calls are overdue
	}
	events := requestEvents(r.Requests, locks)
	if !d.simulated() {
		events = append(events, serverStalls(r, world.External(d.subject))...)
	}
	r.AddEvents(events)
}

// AddEvents merges events that were derived from r.Requests into r.History. It omits those after the end of
// the run: clients go on while a run is recorded, so the requests can reach further than the history.
func (r *Result) AddEvents(events history.Events) {
	for _, e := range events {
		if e.Time() <= r.Params.End {
			r.History = append(r.History, e)
		}
	}
	call.Sort(r.History)
}

// requestEvents returns an event for each request that does more than maintain a connection.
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

// serverStalls returns the events for the times in which a request waited at the server for longer than the
// clients' timeout, while no fault was active and no later request was answered. A library may send
// requests that have no reply; a store call always has one.
func serverStalls(r *Result, library bool) (h history.Events) {
	timeout, last := r.Params.RequestTimeout, time.Duration(0)
	for i, q := range r.Requests {
		from, to := max(q.Delivered, last), min(q.Answered, r.Params.End)
		if to == 0 && !library {
			to = min(q.Delivered+timeout+1, r.Params.End)
		}
		for _, later := range r.Requests[i+1:] {
			if to-from <= timeout || later.Sent > to {
				break
			}
			if later.Answered > 0 && later.Answered < to {
				from = max(from, later.Answered)
			}
		}
		disturbed := false
		for _, x := range r.Firings {
			disturbed = disturbed || x.At <= to && q.Sent <= x.Until
		}
		needsReply := q.Delivered > 0 && q.Op != "Wait" && !q.Background
		overdue := needsReply && to-from > timeout
		if overdue && !disturbed && !waitsAt(r.History, q) {
			h = append(h, history.Event{At: int64(from), Op: history.OpStall, Phase: history.Invoke},
				history.Event{At: int64(to), Op: history.OpStall, Phase: history.OK})
			last = to
		}
	}
	return h
}

// waitsAt reports whether a request was sent during a blocking acquire, and so may wait at the server by design.
func waitsAt(h history.Events, q wire.Request) bool {
	open := map[int]bool{}
	for _, e := range h {
		if e.Op == history.OpAcquire && e.Client == q.Client && time.Duration(e.At) <= q.Sent {
			delete(open, e.Process)
			if e.Phase == history.Invoke && !e.Try {
				open[e.Process] = true
			}
		}
	}
	return len(open) > 0
}

// CheckExclusion checks the history of the given locks for mutual exclusion, and forgets it. The script must
// have ended their acquisitions, unless the run has ended.
func (d *Driver) CheckExclusion(locks ...string) verdict.Property {
	d.flush(locks)
	h := d.calls.Extract(locks)
	p := d.params(d.Now())
	p.HealAt = p.End
	return linearizability.CheckExclusion(p, h)
}
