package executor

// This file sums up the requests of a random run for the checker. Such a run sends too many requests
// to give each one an event, as a probe does.

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// completeRandomRun adds to r what the checker needs to decide whether a lease can have run out.
func (d *Driver) completeRandomRun(r *Result, locks []string) {
	p := &r.Params
	p.RequestTimeout = d.scenario.RequestTimeout.D()
	p.Strict = d.scenario.Strict
	p.Simulated = d.simulated()
	p.Profile = d.calls.Profile()
	// A subject that checks the results of its own calls also makes some of them fail on purpose.
	p.UnrecordedFaults = d.subject.UsesOracle
	// If a holder has no deadline, the expiry of its lease can excuse an overlap. But if the lock has
	// a loss signal, the holder must be told, and the excuse lasts only for a limited time. So look
	// in the history for a signal that the lock has not declared. Do not look if there are two
	// subjects, because the signal of one says nothing about the other.
	if !p.Profile.Deadline && d.scenario.OtherSubject == "" && limits.SignalsLoss(r.History) {
		p.Profile.LossSignal = true
	}
	r.noteHits()
	r.noteLeaseStarts(locks)
	if !d.simulated() {
		p.Unanswered = r.slowReplies(world.External(d.subject))
	}
	if d.subject.UsesOracle {
		p.Assertions = new(d.calls.Assertions)
	}
}

// noteHits lists in r.Params.Hits the requests that may have been hit by a fault which hits
// requests only by chance.
func (r *Result) noteHits() {
	for i := range r.Requests {
		q := &r.Requests[i]
		for _, x := range r.Firings {
			byChance := x.Fault.Chance > 0 && x.Fault.Chance < fault.Certain
			if byChance && q.Fault != "" && x.At <= max(q.Sent, q.Delivered) && q.Sent <= x.Until {
				// The log names only the last fault that hit q. So x may have hit q too, even if the log
				// names another fault.
				to := q.Answered
				if to == 0 {
					to = q.Sent + r.Params.RequestTimeout
				}
				r.Params.Hits = append(r.Params.Hits, history.Interval{Client: q.Client, From: q.Sent, To: max(q.Sent, to)})
				break
			}
		}
	}
}

// noteLeaseStarts sets history.Event.LeaseFrom for each grant whose requests are in the log.
func (r *Result) noteLeaseStarts(locks []string) {
	byClient := map[int][]*wire.Request{}
	for i := range r.Requests {
		// Leave out the operation Wait. It only watches the record, so its time counts as a wait
		// between two attempts; see lastAttempt.
		if q := &r.Requests[i]; !q.Background && q.Op != "Wait" {
			byClient[q.Client] = append(byClient[q.Client], q)
		}
	}
	type acquire struct {
		process int
		lock    string
	}
	invoked := map[acquire]time.Duration{}
	for i := range r.History {
		switch e := &r.History[i]; {
		case e.Op != history.OpAcquire:
		case e.Phase == history.Invoke:
			invoked[acquire{e.Process, e.Lock}] = e.Time()
		case e.Phase == history.OK:
			all := byClient[e.Client]
			from := sort.Search(len(all), func(i int) bool { return all[i].Sent >= invoked[acquire{e.Process, e.Lock}] })
			to := sort.Search(len(all), func(i int) bool { return all[i].Sent >= e.Time() })
			own := slices.DeleteFunc(slices.Clone(all[from:max(from, to)]), func(q *wire.Request) bool {
				names := func(lock string) bool { return strings.Contains(q.Text, lock) }
				return !names(e.Lock) && slices.ContainsFunc(locks, names)
			})
			e.LeaseFrom = int64(leaseFrom(&r.Params, own, e.Time()))
		}
	}
}

// leaseFrom returns when the first request was sent that may have taken the lease, given the requests
// of an acquire and the time of its grant. It returns 0 if there are no requests.
//
// That request is usually the first write of the last attempt. But it may be an earlier write whose
// reply was late or lost. For example, c0 takes the lock without learning so, and later finds its own
// record.
func leaseFrom(p *history.Params, requests []*wire.Request, granted time.Duration) time.Duration {
	if len(requests) == 0 {
		return 0
	}
	attempt := lastAttempt(p, requests)
	for _, q := range requests {
		// A read cannot take the lease. But reads can be recognized only among the calls of a
		// lock.Store, which have no connection.
		reads := q.Connection == 0 && (q.Op == "Get" || q.Op == "Scan")
		inDoubt := q.Delivered > 0 && !wentWell(p, q) && q.Delivered >= granted-p.TTL
		if !reads && (max(q.Sent, q.Delivered, q.Answered) >= attempt || inDoubt) {
			return q.Sent
		}
	}
	return requests[len(requests)-1].Sent
}

// lastAttempt returns when the last attempt of an acquire began. A client waits between attempts,
// but not within one. So lastAttempt goes back through the requests, and adds up the gaps between
// them, until the sum reaches limits.LeaseStartSlack. Pauses and stalls do not count toward that
// sum, and neither does the gap after a request that went wrong.
func lastAttempt(p *history.Params, requests []*wire.Request) time.Duration {
	waited := time.Duration(0)
	for i := len(requests) - 1; i > 0; i-- {
		previous := requests[i-1]
		if !wentWell(p, previous) {
			continue
		}
		gap := requests[i].Sent - previous.Answered
		for _, pause := range p.Paused {
			if pause.Client == previous.Client {
				gap -= max(0, min(pause.To, requests[i].Sent)-max(pause.From, previous.Answered))
			}
		}
		waited += max(0, gap-p.Stalled(previous.Answered, requests[i].Sent))
		if waited >= limits.LeaseStartSlack(p.TTL) {
			return requests[i].Sent
		}
	}
	return requests[0].Sent
}

// wentWell reports whether q got its reply in time, and no fault hit it.
func wentWell(p *history.Params, q *wire.Request) bool {
	return q.Fault == "" && q.Answered > 0 && q.Answered-q.Sent <= p.RequestTimeout
}
