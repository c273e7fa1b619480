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
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
)

// Since returns a pass that supposes no unrecorded stall before the given time. The recorded stalls
// remain. The result is only for questions about stalls, and must not be used to report a symptom.
//
// A rule uses Since to keep a supposed stall from reaching back before the lease in question. For
// example, c1 is granted the lock 1ms after c0. The lease of c0 could have run out by then only if
// it was nearly over when it was granted, and nothing in the history suggests that.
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

// withoutStallsBefore returns a pass that ignores the recorded stalls which ended before the given
// time. As with Since, the result is only for questions about stalls.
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
	other.interruptions = map[int][]interruption{}
	return &other
}

// ExposedFrom returns the time from which a stall can harm the lease of h, which is the hold of a
// library. That is the start of the acquire, unless the lease ends with a session, which is older than
// any acquire.
func (t *Timeline) ExposedFrom(h *index.Hold) time.Duration {
	if t.Profile.Session {
		return 0
	}
	return h.Acquire.From
}

// StallsAtWork returns the long stalls that may have hit the replica of h while it had the lease behind
// h. A stall that ended long before the work began is not among them, because that work rests on a newer
// lease. Nor is a stall that ended before the replica first asked for the lock.
func (p *Pass) StallsAtWork(h *index.Hold) []index.Span {
	checked := max(h.Acquire.From, p.firstPossibleLease(h.Client, h.From), before(p.recorded, h.From, limits.FirstUnit(p.Profile.Work)))
	all := p.Since(p.FirstKnownLease(h.Client, h.From)).withoutStallsBefore(checked).LongStalls()
	return slices.DeleteFunc(all, func(s index.Span) bool { return !s.Overlaps(checked, h.To) })
}

// before returns the time from which a client has run for the duration d by the time "at", given
// stalls that are disjoint and in order.
func before(stalls []index.Span, at, d time.Duration) time.Duration {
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
// is known to have been taken or renewed at the time "renewed", and lasts for the given length. The
// whole length must have passed, because a stall does not make a lease shorter.
func (p *Pass) MayExpireInStall(renewed, length, at time.Duration) bool {
	return at-renewed >= length && p.Since(renewed).withoutStallsBefore(renewed).StalledLong(renewed, at)
}

// WorkBegan returns the earliest time at which a unit of work of h may have begun, given the time that
// was recorded for the unit. A replica's output has to be written and read first. That takes up to
// limits.WorkSlack, plus any time in which the host stalled meanwhile.
func (p *Pass) WorkBegan(h *index.Hold, recorded time.Duration) time.Duration {
	if !slices.ContainsFunc(p.supposed, func(s index.Span) bool { return s.Overlaps(recorded, recorded) }) {
		return before(p.recorded, recorded, limits.WorkSlack)
	}
	began := before(p.recorded, recorded, limits.WorkSlack+limits.UnrecordedReadDelay)
	// A stall of the replica alone shows only as a gap in its work. The unit after the gap may have begun
	// when it was due. A gap that is long enough to cost a lease is judged by that lease instead; see
	// StallsAtWork.
	if n, _ := slices.BinarySearch(h.Units, recorded); n > 0 && recorded-h.Units[n-1] < limits.LongStall(p.TTL) {
		began = min(began, h.Units[n-1]+p.Profile.Work.Every.D()-limits.WorkSlack)
	}
	return began
}

// ReplicasHaveLease reports whether there is any sign that the lock of an application has a lease: the
// length of the lease is declared or stated in requests, or the leader was seen to renew it.
func (t *Timeline) ReplicasHaveLease() bool {
	return t.Contract.Lease != "" || t.Profile.RenewEvery > 0
}

// FirstKnownLease returns the time from which the replica's process that runs at the given time is
// known to have had the lock. That is the process's last request before its first work, or the time
// of that work if there is no such request. The result is Never if the process has not worked.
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

// firstPossibleLease returns the time before which the replica's process that runs at the given time
// cannot have had the lock. That is the process's first request. It is the start of the process if no
// request precedes the first work, because the requests for the lock are then not recorded.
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

// ReplicaLapse returns the earliest time at which the given stall may have let the lease of a replica
// run out. The last argument selects the replica's process, which is the one that runs at that time.
func (t *Timeline) ReplicaLapse(client int, stall index.Span, at time.Duration) time.Duration {
	// Whatever its length, a lease has some time to spare when its holder begins to work.
	started := t.firstPossibleLease(client, at)
	lapse := max(started, min(stall.From, t.FirstKnownLease(client, at))) + limits.LongStall(t.TTL)
	if t.Contract.Lease == history.Renewed { // the length is known
		lapse = max(lapse, started+limits.ShortestFixedLease(t.TTL))
	}
	// A request that states a lease has renewed that lease, if it reached the server in time. A later
	// request proves nothing, because the server may have refused it. Nor does a request that states
	// no lease, because it may have been a read.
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
	// ServerError means that the server has rejected a request for what the request asked, which it
	// would have done at any speed. A stall can cause that only by ending a lease.
	ServerError
)

// These are the only words on which a verdict depends. They decide only whether a stall can explain
// an error, and never make a run pass.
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
