package harness

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/wire"
)

// Note adds an event that occurs only in probes to the history, at the current time. In another script it
// does nothing.
func (d *Driver) Note(e history.Event) {
	if d.run.scenario.Probe != nil && e.Op.OfProbe() {
		d.run.rec.add(e)
	}
}

// Record returns what has happened to the given locks since a time, with times that count from there. The
// result is unchecked, and its Outcome has only what the processes showed. If the subject is stuck in the
// simulator, Record must be called after the script with stuck set: its calls then never return.
func (d *Driver) Record(since time.Duration, locks []string, stuck bool) *Result {
	for i := range d.clients {
		if c := d.run.dispatcher.client(i); c != nil && !stuck {
			c.flushGrants()
		}
	}
	r := &Result{
		SubjectDigest: d.run.subject.Digest, Server: d.server,
		History: d.run.rec.take(since, locks), Requests: d.Log(since), Outcome: new(Outcome),
	}
	end := d.Now() - since
	if stuck {
		end += time.Hour
	}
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
	d.mu.Lock()
	r.Firings = slices.Clone(d.firings)
	d.mu.Unlock()
	r.Params = d.run.params(end)
	p := &r.Params
	p.HealAt, p.Clients, p.RequestTimeout = 0, d.clients, d.run.scenario.RequestTimeout.D()
	for i := range r.Firings {
		x := &r.Firings[i]
		shift(&x.At, &x.Until)
		x.Until = cmp.Or(x.Until, end)
		p.HealAt = max(p.HealAt, x.Until)
		switch x.Fault.Impact() {
		case fault.Pauses:
			p.Paused = append(p.Paused, history.Interval{Client: x.Fault.Target, From: x.At, To: x.Until})
		case fault.BreaksContract:
			p.StoreContractBroken = true
		}
		if x.Fault.Effect == fault.LostWrite {
			p.LostWrites = []time.Duration{p.HealAt}
		}
	}
	r.History = append(r.History, requestEvents(r.Requests, locks)...)
	d.addWorld(r, since)
	slices.SortStableFunc(r.History, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	checked := &run{scenario: d.run.scenario, subject: d.run.subject, rec: &recorder{history: r.History}}
	if checked.external() || d.live == nil { // as in liveRun.result
		checked.setDisturbed(p, nil, r.Firings)
	}
	checked.dropUncheckable(&p.Promises)
	r.Counters.Events, r.Counters.StoreOps, r.Counters.Virtual = int64(len(r.History)), int64(len(r.Requests)), end
	return r
}

// addWorld adds to r what the simulator, or the host and the server, did since a time.
func (d *Driver) addWorld(r *Result, since time.Duration) {
	p := &r.Params
	if d.live == nil {
		r.TraceHash = d.sim.Hash()
		allowForVariant(d.run.scenario.World, p, nil)
		return
	}
	stalls, lateness := d.live.stalls.result()
	for _, s := range stalls {
		if s.To > since {
			s.From, s.To = max(0, s.From-since), s.To-since
			p.Stalls = append(p.Stalls, s)
			r.Counters.Stalled += max(0, min(s.To, p.End)-s.From)
		}
	}
	p.Lateness, p.NoticeSlack = lateness, liveNoticeSlack
	r.History = append(r.History, serverStalls(r, d.run.external())...)
	redacted := map[string]string{"": ""} // polls and renewals repeat, and redacting is slow
	for i, e := range r.History {
		if _, known := redacted[e.Detail]; !known {
			redacted[e.Detail] = d.live.secrets.String(e.Detail)
		}
		r.History[i].Detail = redacted[e.Detail]
	}
	for _, s := range slices.Backward(d.live.slots) { // the victim is last
		s.program.mu.Lock()
		if s.program.process != nil {
			r.Outcome.Stray = cmp.Or(d.live.secrets.String(s.program.process.Stray()), r.Outcome.Stray)
		}
		r.Outcome.Earlier = s.program.earlier
		s.program.mu.Unlock()
	}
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
		from, to := max(q.Delivered, last), q.Answered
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
		if to-from > timeout && q.Delivered > 0 && q.Op != "Wait" && !q.Background && !disturbed && !waitsAt(r.History, q) {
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
