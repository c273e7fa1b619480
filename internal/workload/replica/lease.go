package replica

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
)

// leaseEvents returns the events by which leases begin, are renewed and end. h has the starts and the work.
func (c *classifier) leaseEvents(h history.Events, requests []wire.Request) (events history.Events) {
	releases := &releaseFinder{history: h, asks: standbyRequests(h, requests), classifier: c, held: map[process][]wire.Hold{}}
	stated := map[string]time.Duration{} // the last duration of each Kubernetes Lease
	for _, q := range requests {
		if q.Delivered == 0 {
			continue
		}
		request := history.Event{At: int64(q.Delivered), Op: history.OpRequest, Phase: history.Info, Client: q.Client}
		if c.ofLock.String() != "" { // or the lease may be that of anything else
			request.TTL = q.Lease
		}
		recorded := !q.Background && c.namesLock(q) // work that names the lock may renew it too
		if recorded {
			events = append(events, request)
		}
		claim := history.Event{At: request.At, Op: history.OpClaim, Phase: history.OK, Client: q.Client, Lock: "lock"}
		lease := leaseWrite.FindStringSubmatch(q.Text)
		if lease != nil {
			claim.Lock = c.leaseName(lease[1])
		}
		switch outcome := q.Outcome(); {
		case releases.isRelease(q):
			claim.At = int64(q.TookEffect())
			if !recorded || claim.At != request.At {
				request.At = claim.At
				events = append(events, request)
			}
			events = append(events, claim)
		case lease != nil && recorded && outcome != wire.Refused:
			if q.Deletes == nil { // a patch need not repeat the duration
				stated[claim.Lock] = cmp.Or(q.Lease, stated[claim.Lock])
				claim.TTL = stated[claim.Lock]
			}
			if outcome == wire.Unknown || claim.TTL == 0 {
				claim.Phase = history.Info
			}
			events = append(events, claim)
		}
	}
	return events
}

// leaseWrite matches a write of a Kubernetes Lease, and its name.
var leaseWrite = regexp.MustCompile(`^(?:create|update|patch|delete) leases (\S+)`)

// leaseName returns the name of a Lease for the history. One that is masked gets a number, so that it differs from others.
func (c *classifier) leaseName(name string) string {
	masked := c.secrets.String(name)
	if masked == name {
		return name
	}
	if !slices.Contains(c.maskedLeases, name) {
		c.maskedLeases = append(c.maskedLeases, name)
	}
	return fmt.Sprintf("%s#%d", masked, slices.Index(c.maskedLeases, name)+1)
}

// A process is one run of a replica's program.
type process struct {
	client  int
	started int64
}

// processAt returns the latest process of a client that has started by some time.
func processAt(h history.Events, client int, at int64) process {
	p := process{client: client}
	for _, e := range h {
		if e.Op == history.OpStart && e.Client == client && e.At <= at {
			p.started = e.At
		}
	}
	return p
}

// A releaseFinder finds the requests by which replicas give up their lock. A leader may delete other keys and take
// other locks too, so only what another replica has asked for as a standby counts as the lock.
type releaseFinder struct {
	*classifier
	history history.Events
	asks    []wire.Request // of standbys
	held    map[process][]wire.Hold
}

// isRelease reports whether q has released the lock. It must get all requests in their order.
func (f *releaseFinder) isRelease(q wire.Request) bool {
	if q.TookEffect() == 0 {
		return false
	}
	if f.updateHolds(q) {
		return true
	}
	if q.Deletes == nil || f.attempts(q) {
		return false
	}
	return f.standbyAsked(q.Client, func(ask wire.Request) bool {
		// If the lock's name is unknown, only a write that the store has turned down shows it.
		isLock := f.ofLock.String() != "" || ask.Outcome() == wire.Refused
		return isLock && namesDeleted(ask.Text, q.Deletes) && f.isLockRequest(ask)
	})
}

// updateHolds applies q to what its process holds, and reports whether it has released the last of that.
func (f *releaseFinder) updateHolds(q wire.Request) bool {
	if q.Takes == (wire.Hold{}) && q.Releases == (wire.Hold{}) {
		return false
	}
	p := processAt(f.history, q.Client, int64(q.Sent))
	held := f.held[p]
	if q.Takes != (wire.Hold{}) {
		if f.isContended(q.Client, q.Takes.Name) {
			// An earlier owner has lost it.
			replaced := func(h wire.Hold) bool { return h.Name == q.Takes.Name && (h.Owner != q.Takes.Owner || !h.Counted) }
			f.held[p] = append(slices.DeleteFunc(held, replaced), q.Takes)
		}
		return false
	}
	matches := func(h wire.Hold) bool {
		return cmp.Or(q.Releases.Name, h.Name) == h.Name && cmp.Or(q.Releases.Owner, h.Owner) == h.Owner
	}
	switch i := slices.IndexFunc(held, matches); {
	case i < 0:
		return false
	case q.Releases.Name == "":
		f.held[p] = slices.DeleteFunc(held, matches)
	default:
		f.held[p] = slices.Delete(held, i, i+1)
	}
	return len(f.held[p]) == 0
}

// isContended reports whether a standby has asked for a hold. In a queue, each has a node of its own in one directory.
func (f *releaseFinder) isContended(client int, name string) bool {
	return f.standbyAsked(client, func(ask wire.Request) bool {
		if strings.Contains(name, "/") {
			return path.Dir(ask.Takes.Name) == path.Dir(name) || mentions(ask.Text, name)
		}
		return ask.Takes.Name == name
	})
}

// standbyAsked reports whether another replica than client has sent such a request as a standby.
func (f *releaseFinder) standbyAsked(client int, such func(wire.Request) bool) bool {
	return slices.ContainsFunc(f.asks, func(q wire.Request) bool { return q.Client != client && such(q) })
}

// standbyRequests returns the requests that replicas sent before they first worked, without repetitions.
func standbyRequests(h history.Events, requests []wire.Request) (asks []wire.Request) {
	var works [script.Roles]time.Duration
	for i := range works {
		works[i] = time.Duration(first(h, history.OpWork, i).At)
	}
	seen := map[wire.Request]bool{}
	for _, q := range requests {
		key := wire.Request{Client: q.Client, Text: q.Text, Reply: q.Reply, Takes: q.Takes}
		if !seen[key] && (works[q.Client] == 0 || q.Sent < works[q.Client]) {
			seen[key], asks = true, append(asks, q)
		}
	}
	return asks
}

// namesDeleted reports whether the text of a request names what d deletes.
func namesDeleted(text string, d *wire.Deletion) bool {
	if d.From != "" && !mentions(text, d.From) {
		return false
	}
	return len(d.Keys) == 0 || slices.ContainsFunc(d.Keys, func(key string) bool { return mentions(text, key) })
}

// mentions reports whether text has name, other than as a part of a longer one.
func mentions(text, name string) bool {
	const delimiters = " '\"`=,;?()[]{}"
	isEdge := func(i int) bool { return i < 0 || i >= len(text) || strings.IndexByte(delimiters, text[i]) >= 0 }
	for i := range len(text) {
		if strings.HasPrefix(text[i:], name) && isEdge(i-1) && isEdge(i+len(name)) {
			return true
		}
	}
	return false
}

// renewalInterval returns the longest time in which a client went without a request of its lock, while it worked from
// began until last. That is 0 if it sent none in that time.
func renewalInterval(h history.Events, client int, began, last int64) history.Duration {
	previous, longest := began, int64(0)
	for _, e := range h {
		if e.Op != history.OpRequest || e.Client != client || e.At > last {
			continue
		}
		if e.At > began {
			longest = max(longest, e.At-previous)
		}
		previous = e.At
	}
	if previous <= began {
		return 0
	}
	return history.Duration(max(longest, last-previous))
}

// first returns a client's first event with an operation, or the zero Event.
func first(h history.Events, op history.Op, client int) history.Event {
	for _, e := range h {
		if e.Op == op && e.Client == client {
			return e
		}
	}
	return history.Event{}
}

// standbyTookLock reports whether the requests of a run show that the standby was first granted the lock after the leader's fault.
func standbyTookLock(r *executor.Result) bool {
	named := r.Scenario.Probe.Profile.Work.LockRequests != "" // or a lease may be that of anything else
	ofLeader := map[string]bool{}
	for _, q := range r.Requests {
		switch {
		case q.TookEffect() == 0:
		case q.Client == script.Victim:
			ofLeader[q.Takes.Name] = q.Takes != wire.Hold{}
		case ofLeader[q.Takes.Name], named && q.Lease > 0:
			return len(r.Firings) > 0 && q.Answered > r.Firings[0].At
		}
	}
	return false
}
