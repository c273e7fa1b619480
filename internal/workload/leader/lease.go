package leader

// This file works out from the log of requests when the replicas of an application with a leader
// took, renewed and released their lock. The checker needs those times to find work that was done
// after a lease had ended.
//
// Some stores keep locks themselves, such as PostgreSQL's advisory locks and ZooKeeper's ephemeral
// nodes. Such a lock is called a native lock here, and a wire.Hold describes it. Any other lock is an
// ordinary record in the store. A Lease with a capital L is the Kubernetes object of that name.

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
	"github.com/lockproof/lockproof/linearizability/limits"
)

// leaseEvents returns the events that tell the checker when leases began, were renewed and ended. h
// is the history so far, which tells when each process started and worked. The events are:
//
//   - a history.OpRequest for each of the lock's requests that reached the server;
//   - a history.OpClaim with TTL 0 for each release;
//   - a history.OpClaim for each grant whose record another replica has deleted; see deletedGrant;
//   - a history.OpClaim for any other write of the lock's Kubernetes Lease, unless it was refused
//     or changed nothing.
//
// An OpClaim says that a replica has taken the lock for the event's TTL, or has left it free. It has
// nothing to do with the claim of a task.
func (c *classifier) leaseEvents(h history.Events, requests []wire.Request) (events history.Events) {
	releases := c.newReleaseFinder(h, requests)
	stated := map[string]time.Duration{} // for each Lease, the duration that was last written to it
	unchanged := unchangedLeases(requests)
	for i, q := range requests {
		if q.Delivered == 0 {
			continue
		}
		request := c.requestEvent(q)
		if unchanged[i] {
			request.NoRenewal = true
			request.TTL = 0
		}
		// Record every request that matches the lock's pattern, even a unit of work, because one request
		// may both do work and renew the lease. (That is why c.IsLockRequest, which is false for
		// work, is not used.) Skip only background requests, such as pings, which maintain a
		// connection.
		recorded := !q.Background && c.NamesLock(q)
		if recorded {
			events = append(events, request)
		}
		claim := history.Event{At: request.At, Op: history.OpClaim, Phase: history.OK, Client: q.Client, Lock: "lock"}
		lease := writtenLease(q)
		if lease != "" {
			claim.Lock = c.leaseName(lease)
		}
		switch outcome := q.Outcome(); {
		case releases.isRelease(q):
			// In a transaction, a release takes effect only at the commit, which is later than the
			// arrival of q. Give the OpClaim that later time. Then add an OpRequest with the same
			// time, unless the one above has it, so that every OpClaim has a matching OpRequest.
			claim.At = int64(q.TookEffect())
			if !recorded || claim.At != request.At {
				request.At = claim.At
				events = append(events, request)
			}
			events = append(events, claim)
			if grant, ok := releases.deletedGrant(q, requests); ok && lease == "" {
				claim.At = int64(grant.TookEffect())
				claim.Client = grant.Client
				claim.TTL = releases.grantedLease(grant)
				events = append(events, claim)
			}
		case lease != "" && recorded && outcome != wire.Refused && !unchanged[i]:
			// q writes the Lease. Unless q deletes it, the Lease now has the duration that q states. If
			// q states none, as a patch may, the previous duration still holds.
			if q.Deletes == nil {
				stated[claim.Lock] = cmp.Or(q.Lease, stated[claim.Lock])
				claim.TTL = stated[claim.Lock]
			}
			// The phase history.Info tells the checker to draw no conclusion from the write. Use it
			// if the write may not have been applied. Also use it if the TTL is 0, because the
			// checker reads a successful OpClaim with TTL 0 as a release, and q is not a release.
			if outcome == wire.Unknown || claim.TTL == 0 {
				claim.Phase = history.Info
			}
			events = append(events, claim)
		}
	}
	return events
}

// requestEvent returns the history.OpRequest for q, with the ttl that q gives the lock, if that is known.
func (c *classifier) requestEvent(q wire.Request) history.Event {
	request := history.Event{At: int64(q.Delivered), Op: history.OpRequest, Phase: history.Info, Client: q.Client}
	// Without a pattern, any request may pass for one of the lock's, even one that sets the ttl of a cache
	// entry.
	//
	// A refused request has set no ttl. For example, a leader may try SET NX before each renewal.
	// If it is paused between the two, its lease still counts from the previous renewal.
	if c.KnowsLock() && q.Outcome() != wire.Refused {
		request.TTL = c.statedLease(q)
	}
	return request
}

// statedLease returns the ttl that q sets on the lock, or 0. Of a Redis command only the key counts, because
// the lock's name may also be a value, as in "SET node:1 leader PX 1000".
func (c *classifier) statedLease(q wire.Request) time.Duration {
	if words := strings.Fields(q.Text); len(words) > 2 && words[0] == q.Op {
		q.Text = words[0] + " " + words[1]
	}
	if !c.NamesLock(q) {
		return 0
	}
	return q.Lease
}

// lateGrants returns a second history.OpRequest for each request that may have waited in the server
// until the lock was granted. For example, c1 asks for the lock, and the server replies a minute later,
// when c0 has released it. The lease of c1 may be as new as that reply, so the event has the time at
// which the server sent the reply. A delay on the way back does not extend the lease.
//
// A request counts only if its replica was idle while the request waited, and then began to work. A
// leader that watches the lock while it works gets no new lease from a reply. The history h must have
// the events of leaseEvents, and p has the stalls of the host.
func (c *classifier) lateGrants(p *history.Params, h history.Events, requests []wire.Request) (events history.Events) {
	unchanged := unchangedLeases(requests)
	for i, q := range requests {
		waited := q.Delivered > 0 && q.Replied-q.Delivered-p.Stalled(q.Delivered, q.Replied) > limits.WorkSlack
		if !waited || q.Background || !c.NamesLock(q) || q.Outcome() == wire.Refused || unchanged[i] {
			continue
		}
		next := slices.IndexFunc(h, func(e history.Event) bool {
			endsWait := e.Op == history.OpWork || e.Op == history.OpExit || e.Op == history.OpClaim
			return endsWait && e.Client == q.Client && e.Time() > q.Delivered
		})
		if next >= 0 && h[next].Op == history.OpWork && h[next].Time() >= q.Replied {
			events = append(events, history.Event{At: int64(q.Replied), Op: history.OpRequest, Phase: history.Info, Client: q.Client})
		}
	}
	return events
}

// writtenLease returns the name of the Kubernetes Lease that q writes, or "" if q writes none. The text
// alone does not tell, because a table or a collection may be called "leases" too.
func writtenLease(q wire.Request) string {
	words := strings.Fields(q.Text)
	if len(words) < 3 || !slices.Contains([]string{"create leases", "update leases", "patch leases", "delete leases"}, q.Op) {
		return ""
	}
	return words[2]
}

// readsLeases reports whether q reads Kubernetes Leases.
func readsLeases(q wire.Request) bool {
	return slices.Contains([]string{"get leases", "list leases", "watch leases"}, q.Op)
}

// leaseRejection matches the replies with which the API server rejects a write before it applies it.
// After another error, such as Timeout, the write may have been applied.
var leaseRejection = regexp.MustCompile(`^error (?:Conflict|AlreadyExists|NotFound|Invalid|Forbidden|Unauthorized|TooManyRequests)$`)

// leaseVersion matches the resource version in the text of a request for a Lease, or in its reply.
var leaseVersion = regexp.MustCompile(` version \S+`)

// unchangedLeases reports, for each of the requests, whether it is one for a Kubernetes Lease that is
// known to have left the Lease as it was. That is so for a read, for a write that was rejected, and for a
// write of the contents that the Lease already has. The API server acknowledges the last, but keeps the
// version, so the other replicas see no renewal. client-go sends such a write when it repeats a renewal
// whose reply was late.
func unchangedLeases(requests []wire.Request) []bool {
	// The log is in the order of sending, but a repeated write can overtake the original.
	arrivals := make([]int, len(requests))
	for i := range arrivals {
		arrivals[i] = i
	}
	slices.SortStableFunc(arrivals, func(a, b int) int { return cmp.Compare(requests[a].Delivered, requests[b].Delivered) })

	unchanged := make([]bool, len(requests))
	versions := map[string]string{} // for each Lease, the last version that a write is known to have got
	for _, i := range arrivals {
		q := requests[i]
		lease := writtenLease(q)
		version := leaseVersion.FindString(q.Reply)
		switch {
		case lease == "":
			unchanged[i] = readsLeases(q)
		case version == "":
			unchanged[i] = leaseRejection.MatchString(q.Reply)
		default:
			// The version is kept if an earlier write got the same one, or if q was conditional on it.
			kept := version == versions[lease] || version == leaseVersion.FindString(q.Text)
			unchanged[i] = kept && q.Deletes == nil
			versions[lease] = version
		}
	}
	return unchanged
}

// leaseName returns the name under which a Kubernetes Lease appears in the history. If the real name
// contains a secret, the secret is masked and a number is appended, because two Leases might
// otherwise get the same masked name.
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

// A process identifies one of the processes that a replica has run.
type process struct {
	client  int   // the replica's client number
	started int64 // when the process started, in nanoseconds since the start of the probe
}

// processAt returns the last process that a client started at or before the given time.
func processAt(h history.Events, client int, at int64) process {
	p := process{client: client}
	for _, e := range h {
		if e.Op == history.OpStart && e.Client == client && e.At <= at {
			p.started = e.At
		}
	}
	return p
}

// A releaseFinder finds the requests with which replicas release their lock.
//
// A leader may delete other keys and take other locks as part of its work, and those must not be
// mistaken for the lock. A standby does no work, so what it asks for is likely to be the lock. A key
// or a native lock therefore counts as the lock only if another replica has asked for it as a
// standby.
type releaseFinder struct {
	*classifier
	// history is the probe's history, in which the starts of processes are looked up.
	history history.Events
	// standbyAttempts has the requests that replicas sent as standbys; see standbyRequests.
	standbyAttempts []wire.Request
	// heldLocks lists the native locks that each process has at the moment, but only those that a
	// standby has asked for. A reentrant lock is listed as often as it was taken.
	heldLocks map[process][]wire.Hold
}

func (c *classifier) newReleaseFinder(h history.Events, requests []wire.Request) *releaseFinder {
	return &releaseFinder{classifier: c, history: h, standbyAttempts: standbyRequests(h, requests), heldLocks: map[process][]wire.Hold{}}
}

// leadsByNativeLock reports whether the victim began to work while it had a native lock that a standby has
// asked for, and took it by one of the lock's requests.
func (c *classifier) leadsByNativeLock(h history.Events, requests []wire.Request) bool {
	f := c.newReleaseFinder(h, requests)
	began := first(h, history.OpWork, script.Victim)
	for _, q := range requests {
		if q.Client == script.Victim && q.Sent < began.Time() && q.TookEffect() > 0 && c.NamesLock(q) {
			f.updateHolds(q)
		}
	}
	return len(f.heldLocks[processAt(h, script.Victim, began.At)]) > 0
}

// isRelease reports whether q has released the lock. There are two ways to do so. Either q deletes
// the lock's record, or q gives up the last native lock that f.heldLocks lists for its process.
// isRelease updates f.heldLocks, so it must be called for every request, in the order of the log.
func (f *releaseFinder) isRelease(q wire.Request) bool {
	if q.TookEffect() == 0 {
		return false
	}
	if f.updateHolds(q) {
		return true
	}
	// A deletion that is meant as work, because it matches --work, is no release.
	if q.Deletes == nil || f.Attempts(q) {
		return false
	}
	// The deletion q is a release if a standby has asked for the deleted record.
	return f.standbyAsked(q.Client, func(ask wire.Request) bool {
		// The standby's request, "ask", must be one of the lock's requests. If no pattern for those
		// is known, IsLockRequest accepts nearly every request that is not work, even a read of a
		// cache entry. In that case also require that the store refused the request, as it would for
		// a held lock.
		isLock := f.KnowsLock() || ask.Outcome() == wire.Refused
		return isLock && namesDeleted(ask.Text, q.Deletes) && f.IsLockRequest(ask)
	})
}

// deletedGrant returns the request that gave another replica the lease which the given release has
// deleted, if the run proves that. For example, c1 sends "SET job c1 NX PX 2000", gets OK and begins to
// work, and a second later c0 sends "DEL job" and gets 1. Without that work, the key might be a cache entry.
//
// Other grants get no history.OpClaim, because a release may go unrecognized, as in a script that also
// wakes a waiter. The next grant would then seem to overwrite a valid lease.
func (f *releaseFinder) deletedGrant(release wire.Request, requests []wire.Request) (grant wire.Request, ok bool) {
	// The release must name nothing but the key. Any other may compare the owner, and report success
	// although it has left the record alone.
	if release.Deletes == nil || len(release.Deletes.Keys) != 1 || release.Text != release.Op+" "+release.Deletes.Keys[0] {
		return wire.Request{}, false
	}
	// lastOwn is the latest time at which the releasing replica may have got the record for itself.
	lastOwn := time.Duration(0)
	for _, q := range requests {
		earlier := q.Delivered > 0 && q.Delivered < release.Delivered
		if !earlier || isDeclined(q) || q.Server != release.Server || !namesDeleted(q.Text, release.Deletes) {
			continue
		}
		if q.Client == release.Client {
			lastOwn = max(lastOwn, q.Delivered, q.Answered)
		} else if q.TookEffect() > grant.TookEffect() && f.grantedLease(q) > 0 {
			grant = q
		}
	}
	// Requests that were under way at the same time may have reached the server in either order.
	inOrder := lastOwn < grant.Delivered && 0 < grant.Answered && grant.Answered < release.Delivered
	valid := release.TookEffect() < grant.Delivered+f.grantedLease(grant)
	return grant, inOrder && valid && beganWork(f.history, grant.Client, grant.Delivered, release.Delivered)
}

// beganWork reports whether the first unit of work of a client's process came between the two times.
func beganWork(h history.Events, client int, from, to time.Duration) bool {
	started := processAt(h, client, int64(from)).started
	i := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpWork && e.Client == client && e.At >= started })
	return i >= 0 && from < h[i].Time() && h[i].Time() < to
}

// keptOut reports whether the contender of the run r asked for the lock after the given time, and did not get
// it: it did not work in the time that a replica needs for its first unit, not counting stalls.
func keptOut(work history.Work, r *executor.Result, after time.Duration) bool {
	works := first(r.History, history.OpWork, script.Contender)
	return slices.ContainsFunc(r.History, func(e history.Event) bool {
		asks := e.Op == history.OpRequest && e.Client == script.Contender && e.Time() > after+limits.WorkSlack
		return asks && (works.At == 0 || works.Time()-e.Time()-r.Params.Stalled(e.Time(), works.Time()) > limits.FirstUnit(work))
	})
}

// grantedLease returns the length of the lease that q, which has taken effect, gave its replica. It returns 0
// unless q is an operation that a standby is refused. An EXPIRE is no grant, because it works on anybody's
// record. If q states no lease, as with a script, the declared one counts.
func (f *releaseFinder) grantedLease(q wire.Request) time.Duration {
	if !slices.ContainsFunc(f.standbyAttempts, func(ask wire.Request) bool { return ask.Op == q.Op && isDeclined(ask) }) {
		return 0
	}
	return cmp.Or(q.Lease, f.declaredLease)
}

// isDeclined reports whether the store has refused q, or given a reply that may be a refusal.
func isDeclined(q wire.Request) bool {
	return q.Outcome() == wire.Refused || q.Outcome() == wire.Ambiguous
}

// updateHolds updates f.heldLocks with the native lock that q takes or releases, if any. It reports
// whether q is a release after which f.heldLocks lists nothing for the process that sent q.
func (f *releaseFinder) updateHolds(q wire.Request) bool {
	if q.Takes == (wire.Hold{}) && q.Releases == (wire.Hold{}) {
		return false
	}
	p := processAt(f.history, q.Client, int64(q.Sent))
	held := f.heldLocks[p]
	if q.Takes != (wire.Hold{}) {
		if f.isContended(q.Client, q.Takes.Name) {
			// Add an entry for the native lock that q takes. Normally, remove any earlier entries
			// with the same name, so that one release frees the lock. Keep them only if the lock is
			// reentrant (Counted) and the same connection or session (Owner) takes it again, because
			// each acquire then needs its own release.
			replaced := func(h wire.Hold) bool { return h.Name == q.Takes.Name && (h.Owner != q.Takes.Owner || !h.Counted) }
			f.heldLocks[p] = append(slices.DeleteFunc(held, replaced), q.Takes)
		}
		return false
	}
	// q is a release, in which an empty name or owner stands for any.
	matches := func(h wire.Hold) bool {
		return cmp.Or(q.Releases.Name, h.Name) == h.Name && cmp.Or(q.Releases.Owner, h.Owner) == h.Owner
	}
	switch i := slices.IndexFunc(held, matches); {
	case i < 0:
		return false
	case q.Releases.Name == "": // all native locks are released at once, as by pg_advisory_unlock_all
		f.heldLocks[p] = slices.DeleteFunc(held, matches)
	default:
		f.heldLocks[p] = slices.Delete(held, i, i+1)
	}
	return len(f.heldLocks[p]) == 0
}

// isContended reports whether a standby other than the given client has asked for the native lock
// with the given name.
func (f *releaseFinder) isContended(client int, name string) bool {
	return f.standbyAsked(client, func(ask wire.Request) bool {
		if strings.Contains(name, "/") {
			// The name is a path, as in ZooKeeper and etcd. There each client creates a node of its
			// own in the lock's directory, such as /lock/0001 and /lock/0002, so a standby does not
			// take the same name as the leader. Accept a request that takes any node in that
			// directory, or one that mentions the leader's node, as a watch does.
			return path.Dir(ask.Takes.Name) == path.Dir(name) || mentions(ask.Text, name)
		}
		return ask.Takes.Name == name
	})
}

// standbyAsked reports whether a standby other than the given client has sent a request that
// satisfies the given condition.
func (f *releaseFinder) standbyAsked(client int, such func(wire.Request) bool) bool {
	return slices.ContainsFunc(f.standbyAttempts, func(q wire.Request) bool { return q.Client != client && such(q) })
}

// standbyRequests returns the requests that each replica sent before its first unit of work, while
// it was still a standby. It drops a request if the same replica has already sent one with the same
// text and reply.
func standbyRequests(h history.Events, requests []wire.Request) (asks []wire.Request) {
	var works [script.Roles]time.Duration // when each replica first worked, or 0 if it never did
	for i := range works {
		works[i] = time.Duration(first(h, history.OpWork, i).At)
	}
	seen := map[wire.Request]bool{}
	for _, q := range requests {
		key := wire.Request{Client: q.Client, Text: q.Text, Reply: q.Reply, Takes: q.Takes}
		if !seen[key] && (works[q.Client] == 0 || q.Sent < works[q.Client]) {
			seen[key] = true
			asks = append(asks, q)
		}
	}
	return asks
}

// namesDeleted reports whether the text of a request refers to a record that d deletes. The text must
// mention d's table, if d has a table, and one of d's keys, if d has keys.
func namesDeleted(text string, d *wire.Deletion) bool {
	if d.From != "" && !mentions(text, d.From) {
		return false
	}
	return len(d.Keys) == 0 || slices.ContainsFunc(d.Keys, func(key string) bool { return mentions(text, key) })
}

// mentions reports whether text contains name as a whole word. For example, "DEL job" mentions "job",
// but "DEL x:job" does not.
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

// renewalInterval estimates how often a leader renews its lease. It returns the longest gap between
// two of the given client's lock requests while the client worked. The time from the last such
// request to the last unit of work is a gap too. The result is 0 if the client sent no lock request
// while it worked.
//
// h has the events that leaseEvents returned. "began" and "last" are the times of the client's first
// and last unit of work.
func renewalInterval(h history.Events, client int, began, last int64) history.Duration {
	// The first interval counts from the request that took the lock. That is the client's last
	// request before it began to work.
	previous := began
	longest := int64(0)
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

// extendsLease reports whether the victim was seen to extend its lease between its first and its last unit of
// work, at the times "began" and "last". Either a request stated a new expiry, or the contender was still kept
// out after a whole lease. The events are those that leaseEvents has returned for the history h.
func extendsLease(m history.Profile, h, events history.Events, began, last int64) bool {
	rivalWorks := first(h, history.OpWork, script.Contender).At
	return slices.ContainsFunc(events, func(e history.Event) bool {
		if e.Op != history.OpRequest || e.At <= began || e.At >= last {
			return false
		}
		outlasts := m.Lease > 0 && e.At > began+int64(m.Lease) && (rivalWorks == 0 || rivalWorks > last)
		return e.Client == script.Victim && e.TTL > 0 || e.Client == script.Contender && outlasts && e.Time()+limits.FirstUnit(m.Work) < time.Duration(last)
	})
}

// first returns the first event in h that has the given operation and client, or the zero Event if
// there is none.
func first(h history.Events, op history.Op, client int) history.Event {
	for _, e := range h {
		if e.Op == op && e.Client == client {
			return e
		}
	}
	return history.Event{}
}

// standbyTookLock reports whether a standby was granted the lock in the run r, and the first such
// grant came after the fault. If nobody worked after the fault, the result tells two causes apart:
// no standby got the lock, or one got it and still did not work.
func standbyTookLock(r *executor.Result) bool {
	// A request that sets a ttl (q.Lease) counts as a grant only if the profile says which requests
	// are the lock's. Otherwise the request may be about any other key.
	named := r.Scenario.Probe.Profile.Work.LockRequests != ""
	ofLeader := map[string]bool{} // the names of the native locks that the leader has taken
	for _, q := range r.Requests {
		switch {
		case q.TookEffect() == 0:
		case q.Client == script.Victim:
			ofLeader[q.Takes.Name] = q.Takes != wire.Hold{}
		case ofLeader[q.Takes.Name], named && q.Lease > 0:
			// This is the first grant to a standby.
			return len(r.Firings) > 0 && q.Answered > r.Firings[0].At
		}
	}
	return false
}
