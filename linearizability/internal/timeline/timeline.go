// Package timeline presents a history in the terms of docs/reference/checker.md: holds, calls, faults and
// stalls. The rules of packages safety and liveness read it, and report their symptoms to it.
package timeline

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/model"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Never is the end of what outlasts the history.
const Never = model.Never

// A Span is an interval of true time.
type Span struct{ From, To time.Duration }

// Overlaps reports whether s has an instant in common with [from, to].
func (s Span) Overlaps(from, to time.Duration) bool { return s.From <= to && from <= s.To }

// Text returns the length of s for a symptom.
func (s Span) Text() string { return Text(s.To - s.From) }

// A Timeline is a valid history with its parameters. All its lists are in the order of their start.
type Timeline struct {
	history.Params
	history.Timing
	Index *index.Index
	// Holds has the holds of each lock, in the order of Index.Locks. An application has one lock.
	Holds [][]*Hold
	// Calls and Faults are empty unless the history is that of a probe.
	Calls  []*Call
	Faults []Fault

	requests     map[int][]history.Event // by client
	byGrant      map[int64][]*Call
	serverStalls []Span
}

// New returns the timeline of an index, which was built without the stalls of p. Its Profile is never nil, and its End is set.
func New(x *index.Index, p history.Params) *Timeline {
	t := &Timeline{Params: p, Index: x}
	t.End, t.Profile = time.Duration(x.End), cmp.Or(p.Profile, new(history.Profile))
	t.Timing = t.Profile.Timing(p.TTL)
	if p.Profile != nil {
		t.readProbe()
	}
	t.readHolds()
	return t
}

// WithStalls returns a timeline in whose index the stalls extend every deadline.
func (t *Timeline) WithStalls() *Timeline {
	with := *t
	with.Index, _ = index.New(&t.Params, t.Index.Events) // the events were valid before
	return &with
}

// IsProbe reports whether the history is that of a probe, and so has events for its faults.
func (t *Timeline) IsProbe() bool { return t.requests != nil }

// IsApplication reports whether the clients are replicas of an unmodified program.
func (t *Timeline) IsApplication() bool { return t.Profile.Work != history.Work{} }

// Permits returns how many writers may hold a lock at once.
func (t *Timeline) Permits() int { return max(1, t.Promises.Holders) }

// LastRequest returns a client's last request up to a time, or the zero Event. If a replica released its
// lock with that, it is an OpClaim.
func (t *Timeline) LastRequest(client int, at time.Duration) history.Event {
	if i := t.requestsUntil(client, at); i > 0 {
		return t.requests[client][i-1]
	}
	return history.Event{}
}

// NextRequest returns the time of a client's first request after a time, or Never.
func (t *Timeline) NextRequest(client int, at time.Duration) time.Duration {
	if i := t.requestsUntil(client, at); i < len(t.requests[client]) {
		return time.Duration(t.requests[client][i].At)
	}
	return Never
}

func (t *Timeline) requestsUntil(client int, at time.Duration) int {
	i, _ := slices.BinarySearchFunc(t.requests[client], int64(at)+1, func(q history.Event, at int64) int { return cmp.Compare(q.At, at) })
	return i
}

// A Rule is one of the default invariants, which apply whatever a lock promises.
type Rule struct {
	// Property is the property that its symptoms belong to.
	Property string
	Check    func(*Pass)
	// NeedsFaults means that it applies only to probes, since other histories have no events for faults.
	NeedsFaults bool
}

// A Pass is one application of rules to a timeline. The passes over one history differ in the
// declarations and the stalls that they assume.
type Pass struct {
	*Timeline
	Context  context.Context
	Contract history.Contract
	// Stalls are the times in which no client ran, and ServerStalls those in which the server answered nobody.
	Stalls, ServerStalls []Span

	Tally    index.Tally
	Symptoms []verdict.Symptom

	interruptions map[int][]interruption // by client
}

// Strictly returns a pass that assumes the declared contract and no stalls.
func (t *Timeline) Strictly(ctx context.Context) *Pass {
	return &Pass{Timeline: t, Context: ctx, Contract: t.Contract, interruptions: map[int][]interruption{}}
}

// Tolerantly is like Strictly, but assumes the stalls that were recorded, and any further ones.
func (t *Timeline) Tolerantly(ctx context.Context, further ...Span) *Pass {
	p := t.Strictly(ctx)
	for _, s := range t.Stalls {
		further = append(further, Span(s))
	}
	p.Stalls, p.ServerStalls = Union(further), t.serverStalls
	return p
}

// Union returns the instants of some spans as disjoint spans, in order.
func Union(spans []Span) (union []Span) {
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b Span) int { return cmp.Compare(a.From, b.From) }) {
		if last := len(union) - 1; last >= 0 && s.From <= union[last].To {
			union[last].To = max(union[last].To, s.To)
		} else {
			union = append(union, s)
		}
	}
	return union
}

// Running returns how much of the time between from and to is outside the stalls and some further gaps.
// It is negative if to is before from.
func (p *Pass) Running(from, to time.Duration, gaps ...Span) time.Duration {
	left, all := to-from, p.Stalls
	if len(gaps) > 0 {
		all = Union(slices.Concat(all, gaps))
	}
	for _, s := range all {
		left -= max(0, min(s.To, to)-max(s.From, from))
	}
	return left
}

// Stalled reports whether the host stalled for longer than limit between two times, or the server at all.
func (p *Pass) Stalled(from, to, limit time.Duration) bool {
	atServer := slices.ContainsFunc(p.ServerStalls, func(s Span) bool { return s.Overlaps(from, to) })
	return atServer || to-from-p.Running(from, to) > limit
}

// Exceeds counts one case of a bound, and reports whether the running time between from and to is longer.
func (p *Pass) Exceeds(from, to, bound time.Duration, gaps ...Span) bool {
	p.Tally.Count(index.NotExempt)
	return p.Running(from, to, gaps...) > bound
}

// Exempts counts one case if it is exempt, and reports whether it is.
func (p *Pass) Exempts(exempt bool, why index.Exemption) bool {
	if exempt {
		p.Tally.Count(why)
	}
	return exempt
}

// Report records a symptom. Its Detail is the name of its client, followed by the formatted text.
func (p *Pass) Report(s verdict.Symptom, format string, args ...any) {
	s.Detail = fmt.Sprintf("c%d %s", s.Client, fmt.Sprintf(format, args...))
	p.Symptoms = append(p.Symptoms, s)
}

// Text formats a time or a duration for a symptom.
func Text(d time.Duration) string { return humanize.Time(int64(d)) }
