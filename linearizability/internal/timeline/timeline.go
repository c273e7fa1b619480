// Package timeline presents a history in the terms of docs/reference/checker.md: holds, calls, faults and
// stalls. The rules of packages safety and liveness read it, and report their symptoms to it.
package timeline

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Timeline is a valid history with its parameters. All its lists are in the order of their start.
type Timeline struct {
	history.Params
	limits.Timing
	Index *index.Index
	// Holds has the holds of each lock, in the order of Index.Locks. An application has one lock.
	Holds [][]*index.Hold
	// Calls and Faults are empty unless the history is that of a probe.
	Calls  []*index.Call
	Faults []Fault

	requests     map[int][]*history.Event // by client
	serverStalls []index.Span
}

// New returns the timeline of an index. Its Profile is never nil, and its End is set.
func New(x *index.Index, p history.Params) *Timeline {
	t := &Timeline{Params: p, Index: x}
	t.End, t.Profile = x.End, cmp.Or(p.Profile, new(history.Profile))
	t.Timing = limits.NewTiming(*t.Profile, p.TTL)
	for _, l := range x.Locks {
		t.Holds = append(t.Holds, l.Holds)
	}
	if p.Profile != nil {
		t.readProbe()
	}
	if t.IsApplication() {
		t.readWork()
	}
	return t
}

// readProbe reads the calls of the script, the faults and the requests.
func (t *Timeline) readProbe() {
	t.Calls = slices.DeleteFunc(slices.Clone(t.Index.Calls), func(k *index.Call) bool { return k.Name() == "" })
	t.requests = map[int][]*history.Event{}
	for i := range t.Index.Events {
		e := &t.Index.Events[i]
		releases := e.Op == history.OpClaim && e.Phase == history.OK && e.TTL == 0
		if e.Op == history.OpRequest || releases {
			t.requests[e.Client] = append(t.requests[e.Client], e)
		}
		t.readFault(i, e)
	}
}

// readWork makes each work interval of a replica a hold.
func (t *Timeline) readWork() {
	t.Holds = make([][]*index.Hold, 1)
	for _, w := range limits.WorkIntervals(&t.Params, t.Index.Events) {
		t.Holds[0] = append(t.Holds[0], &index.Hold{
			Span: index.Span{From: w.From, To: w.To}, Acquire: index.Span{From: w.After, To: w.From},
			Client: w.Client, Grant: new(index.Grant), Known: w.To, Units: w.Units,
			Began: t.LastEvent(w.Client, w.From, history.OpWork), Ended: t.LastEvent(w.Client, w.To, history.OpWork),
		})
	}
}

// WithStalls returns a timeline in whose index the stalls extend every deadline.
func (t *Timeline) WithStalls() *Timeline {
	p := t.Params
	if !t.IsProbe() {
		p.Profile = nil
	}
	x, _ := index.New(&p, t.Index.Events) // the events were valid before
	return New(x, p)
}

// HoldsOf returns the holds of a lock.
func (t *Timeline) HoldsOf(lock string) []*index.Hold {
	return cmp.Or(t.Index.ByName[lock], new(index.Lock)).Holds
}

// AllHolds returns the holds of all locks.
func (t *Timeline) AllHolds() []*index.Hold { return slices.Concat(t.Holds...) }

// LastEvent returns the last event of a client up to a time that has one of the given operations, or -1.
func (t *Timeline) LastEvent(client int, at time.Duration, ops ...history.Op) int {
	h := t.Index.Events
	for i := sort.Search(len(h), func(i int) bool { return h[i].Time() > at }) - 1; i >= 0; i-- {
		if h[i].Client == client && slices.Contains(ops, h[i].Op) {
			return i
		}
	}
	return -1
}

// IsProbe reports whether the history is that of a probe.
func (t *Timeline) IsProbe() bool { return t.requests != nil }

// IsApplication reports whether the clients are replicas of an unmodified program.
func (t *Timeline) IsApplication() bool { return t.Profile.Work != history.Work{} }

// Permits returns how many writers may hold a lock at once.
func (t *Timeline) Permits() int { return max(1, t.Promises.Holders) }

// LastRequest returns a client's last request up to a time, or the zero Event. If a replica released its
// lock with that, it is an OpClaim.
func (t *Timeline) LastRequest(client int, at time.Duration) *history.Event {
	if i := t.requestsUntil(client, at); i > 0 {
		return t.requests[client][i-1]
	}
	return new(history.Event)
}

// NextRequest returns the time of a client's first request after a time, or Never.
func (t *Timeline) NextRequest(client int, at time.Duration) time.Duration {
	if i := t.requestsUntil(client, at); i < len(t.requests[client]) {
		return t.requests[client][i].Time()
	}
	return index.Never
}

func (t *Timeline) requestsUntil(client int, at time.Duration) int {
	return sort.Search(len(t.requests[client]), func(i int) bool { return t.requests[client][i].Time() > at })
}

// A Rule is one of the default invariants, which apply whatever a lock promises.
type Rule struct {
	// Property is the property that its symptoms belong to.
	Property string
	Check    func(*Pass)
	// AnyRun means that it applies to random runs too, and not only to probes. There, only a server fault is an excuse.
	AnyRun bool
}

// A Pass is one application of rules to a timeline. The passes over one history differ in the
// declarations and the stalls that they assume.
type Pass struct {
	*Timeline
	Context  context.Context
	Contract history.Contract
	// Stalls are the times in which no client ran, and ServerStalls those in which the server answered nobody.
	Stalls, ServerStalls []index.Span

	Tally    index.Tally
	Symptoms []verdict.Symptom

	interruptions map[int][]interruption // by client
}

// Strictly returns a pass that assumes the declared contract and no stalls.
func (t *Timeline) Strictly(ctx context.Context) *Pass {
	return &Pass{Timeline: t, Context: ctx, Contract: t.Contract, interruptions: map[int][]interruption{}}
}

// Tolerantly is like Strictly, but assumes the stalls that were recorded, and any further ones.
func (t *Timeline) Tolerantly(ctx context.Context, further ...index.Span) *Pass {
	p := t.Strictly(ctx)
	for _, s := range t.Stalls {
		further = append(further, index.Span(s))
	}
	p.Stalls, p.ServerStalls = Union(further), t.serverStalls
	return p
}

// Union returns the instants of some spans as disjoint spans, in order.
func Union(spans []index.Span) (union []index.Span) {
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b index.Span) int { return cmp.Compare(a.From, b.From) }) {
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
func (p *Pass) Running(from, to time.Duration, gaps ...index.Span) time.Duration {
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
	atServer := slices.ContainsFunc(p.ServerStalls, func(s index.Span) bool { return s.Overlaps(from, to) })
	return atServer || to-from-p.Running(from, to) > limit
}

// Exceeds counts one case of a bound, and reports whether the running time between from and to is longer.
func (p *Pass) Exceeds(from, to, bound time.Duration, gaps ...index.Span) bool {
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

// Report records a symptom with the events that show it. Its Detail is the name of its client, followed by the formatted text.
func (p *Pass) Report(s verdict.Symptom, events []int, format string, args ...any) {
	s.Events, s.Detail = index.SortedUnique(events), fmt.Sprintf("c%d %s", s.Client, fmt.Sprintf(format, args...))
	p.Symptoms = append(p.Symptoms, s)
}
