package timeline

// This file says what a stall can explain. A stall only makes time pass, so it explains just three
// things:
//
//   - A missed time limit, if the limit is met without the stalled time. See Pass.Running.
//   - An error that is a timeout, or that may follow from a lost lease. See ReadError.
//   - An overlap, if the first holder's lease could have run out (see Pass.MayExpireInStall and
//     Pass.ReplicaLapse), or if work may have been recorded late (see Pass.WorkBegan).

import (
	"regexp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// Since returns a pass like p, but without the parts of the supposed stalls that lie before the
// given time. The recorded stalls remain. Do not report a symptom to the result, because it may be
// a copy of p.
//
// A rule uses Since so that a supposed stall does not begin before the lease that it is to explain.
// For example, c1 is granted the lock 1ms after c0. A stall could explain that only if the lease of
// c0 was nearly over when c0 got it, and nothing in the history suggests that.
func (p *Pass) Since(from time.Duration) *Pass {
	if len(p.supposed) == 0 {
		return p
	}
	var later []index.Span
	for _, s := range p.supposed {
		if s.To > from {
			later = append(later, index.Span{From: max(s.From, from), To: s.To})
		}
	}
	return p.withStalls(p.recorded, later)
}

// withoutStallsBefore returns a pass like p, but without the recorded stalls of the host that ended
// before the given time. The supposed stalls remain. As with Since, do not report a symptom to it.
func (p *Pass) withoutStallsBefore(from time.Duration) *Pass {
	n := sort.Search(len(p.recorded), func(i int) bool { return p.recorded[i].To >= from })
	if n == 0 {
		return p
	}
	return p.withStalls(p.recorded[n:], p.supposed)
}

// withStalls returns a copy of p that has the given stalls of the host.
func (p *Pass) withStalls(recorded, supposed []index.Span) *Pass {
	other := *p
	other.recorded = recorded
	other.supposed = supposed
	other.Stalls = Union(slices.Concat(recorded, supposed))
	other.Memo, other.interruptions = Memo{}, map[int]intervals.Index[interruption]{}
	return &other
}

// ExposedFrom returns the time from which a stall can harm the lease of h, which must not be the
// hold of a replica. Normally that is the start of the acquire. If leases end with a session, it is
// the start of the run, because the session is older than the acquire.
func (t *Timeline) ExposedFrom(h *index.Hold) time.Duration {
	if t.Profile.Session {
		return 0
	}
	return h.Acquire.From
}

// StallsAtWork returns the long stalls (see LongStalls) that may have cost a replica the lease
// under which it worked in h. It leaves out the stalls that began after h, and those that ended:
//
//   - before the replica's last unit of work before h, or before its process started;
//   - before the replica first asked for the lock;
//   - more than limits.FirstUnit before h began, because the replica has since had to take or check
//     its lease.
func (p *Pass) StallsAtWork(h *index.Hold) []index.Span {
	checked := max(h.Acquire.From, p.firstPossibleLease(h.Client, h.From), Before(p.recorded, h.From, limits.FirstUnit(p.Profile.Work)))
	all := p.Since(p.FirstKnownLease(h.Client, h.From)).withoutStallsBefore(checked).LongStalls()
	return slices.DeleteFunc(all, func(s index.Span) bool { return !s.Overlaps(checked, h.To) })
}

// Before returns the time that lies the duration d before the time "at", not counting the given
// stalls. For example, 2s before 10s is 5s if there was a stall from 6s to 9s. The stalls must be
// disjoint and in order.
func Before(stalls []index.Span, at, d time.Duration) time.Duration {
	from := at - d
	for _, s := range slices.Backward(stalls) {
		if s.From < at && s.To > from {
			from -= min(s.To, at) - s.From
		}
	}
	return from
}

// StalledLong reports whether a long stall of the host (see LongStalls), or any stall of the server,
// overlaps [from, to].
func (p *Pass) StalledLong(from, to time.Duration) bool {
	return slices.ContainsFunc(slices.Concat(p.LongStalls(), p.ServerStalls), func(s index.Span) bool { return s.Overlaps(from, to) })
}

// MayExpireInStall reports whether a stall may have let a lease run out by the time "at". The lease
// was taken or renewed at the time "renewed", and lasts for the given length. Two things are
// needed: a stall since then (see StalledLong), and enough time. A stall can keep a holder from
// renewing, but cannot make the lease end before its length has passed.
func (p *Pass) MayExpireInStall(renewed, length, at time.Duration) bool {
	return at-renewed >= length && p.Since(renewed).withoutStallsBefore(renewed).StalledLong(renewed, at)
}

// WorkBegan returns the earliest time at which a unit of work of h may have begun, given the time that
// was recorded for the unit. A replica's output has to be written and read first. That takes up to
// limits.WorkSlack, plus any time in which the host stalled meanwhile.
func (p *Pass) WorkBegan(h *index.Hold, recorded time.Duration) time.Duration {
	if !slices.ContainsFunc(p.supposed, func(s index.Span) bool { return s.Overlaps(recorded, recorded) }) {
		return Before(p.recorded, recorded, limits.WorkSlack)
	}
	began := Before(p.recorded, recorded, limits.WorkSlack+limits.UnrecordedReadDelay)
	// A supposed stall covers the unit, and may have stopped only this replica. Such a stall shows as
	// a gap in the replica's work. The unit after the gap may then have begun at its usual time, one
	// interval after the previous unit. This does not apply to a gap that is long enough to cost a
	// lease. For such a gap, the question is whether the lease ran out; see StallsAtWork.
	if n, _ := slices.BinarySearch(h.Units, recorded); n > 0 && recorded-h.Units[n-1] < limits.LongStall(p.TTL) {
		began = min(began, h.Units[n-1]+p.Profile.Work.Every.D()-limits.WorkSlack)
	}
	return began
}

// ReplicasHaveLease reports whether there is any sign that the lock of an application has a lease.
// One sign is a lease that expires in the contract, which the workload also sets if the requests state a
// lease. The other is that the leader was seen to send requests at regular intervals, which may be
// renewals.
func (t *Timeline) ReplicasHaveLease() bool {
	return t.Contract.Lease.Expires() || t.Profile.RenewEvery > 0
}

// FirstKnownLease returns the time from which a replica is known to have had the lock. It considers
// only the process that runs at the given time. The result is the time of the process's last
// request before its first work or task, or of that work or task if there is no such request. It is
// Never if the process had neither worked nor begun a task by the given time.
func (t *Timeline) FirstKnownLease(client int, at time.Duration) time.Duration {
	start := t.LastEvent(client, at, history.OpStart)
	known := index.Never
	for _, e := range t.Index.Events[start+1:] {
		switch {
		case e.Time() > at:
			return index.Never
		case e.Client != client:
		case e.Op == history.OpRequest:
			known = e.Time()
		case e.Op == history.OpWork, e.Op == history.OpTask:
			return min(known, e.Time())
		}
	}
	return index.Never
}

// firstPossibleLease returns the earliest time at which a replica can have had the lock. It
// considers only the process that runs at the given time. The result is the time of the process's
// first request. If no request is recorded before the first work, and by the given time, it is the
// start of the process, because the requests for the lock may not be visible.
func (t *Timeline) firstPossibleLease(client int, at time.Duration) time.Duration {
	start := t.LastEvent(client, at, history.OpStart)
	for _, e := range t.Index.Events[start+1:] {
		if e.Time() > at || e.Client == client && (e.Op == history.OpWork || e.Op == history.OpTask) {
			break
		}
		if e.Client == client && (e.Op == history.OpRequest || e.Op == history.OpClaim) {
			return e.Time()
		}
	}
	if start < 0 {
		return 0
	}
	return t.Index.Events[start].Time()
}

// ReplicaMayLapse reports whether a stall may have let the lease of a replica run out by the given time.
// The process in question is the one that runs at that time.
func (p *Pass) ReplicaMayLapse(client int, at time.Duration) bool {
	stalls := p.Since(p.FirstKnownLease(client, at)).withoutStallsBefore(p.firstPossibleLease(client, at)).LongStalls()
	return slices.ContainsFunc(stalls, func(s index.Span) bool { return p.ReplicaLapse(client, s, at) <= at })
}

// ReplicaLapse returns the earliest time at which the given stall may have let the lease of a
// replica run out. Such an end of a lease is called a lapse. The last argument selects the
// replica's process, which is the one that runs at that time.
func (t *Timeline) ReplicaLapse(client int, stall index.Span, at time.Duration) time.Duration {
	// Even a lease of unknown length is assumed to last for limits.LongStall. Count that from when
	// the process is known to have had the lock, or from the stall if that began earlier.
	started := t.firstPossibleLease(client, at)
	lapse := max(started, min(stall.From, t.FirstKnownLease(client, at))) + limits.LongStall(t.TTL)
	if t.Contract.Lease.Expires() { // the length is known
		lapse = max(lapse, started+limits.ShortestFixedLease(t.TTL))
	}
	// A request that states a lease has renewed the lease, if it came before the lapse or before the
	// stall. A later request proves nothing, because the server may have refused it. Nor does a
	// request that states no lease, because it may have been a read.
	for _, q := range t.requests[client] {
		if q.TTL > 0 && started <= q.Time() && q.Time() <= max(lapse, stall.From) {
			lapse = max(lapse, q.Time()+limits.ShortestFixedLease(min(q.TTL, t.TTL)))
		}
	}
	return max(lapse, stall.From)
}

// An ErrorKind says what the text of an error reveals about its cause.
type ErrorKind int

const (
	// UnknownError means that the text reveals nothing, so the history alone must decide.
	UnknownError ErrorKind = iota
	// TimeoutError means that something took too long, or that a lease, session or connection ended.
	TimeoutError
	// ServerError means that the server has rejected a request for a reason other than time, such as
	// a duplicate key. A stall can cause that only indirectly, for example by ending a lease.
	ServerError
)

// These patterns classify the text of an error. They are used to decide whether a stall or a held lock
// can explain the error. A match never makes a run pass, because what a stall explains is undecided.
var (
	timeoutWords = regexp.MustCompile(`(?i)timed?[ _-]?out|\bin time\b|deadline|expire|status 124`)
	serverWords  = regexp.MustCompile(`(?i)deadlock|duplicate (key|entry|column)|unique ?(constraint|violation)|` +
		`already exists|could not serialize|syntax error`)
	lossWords = regexp.MustCompile(`(?i)\blost\b|lease not found|session|connection|cancel|broken pipe|\bEOF\b|unavailable`)
)

// ReadError returns the kind of the error with the given text.
func ReadError(text string) ErrorKind {
	switch {
	case timeoutWords.MatchString(text):
		return TimeoutError
	case serverWords.MatchString(text):
		return ServerError
	case lossWords.MatchString(text): // after serverWords, because a server's error may name its connection
		return TimeoutError
	}
	return UnknownError
}
