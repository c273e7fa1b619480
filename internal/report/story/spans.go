package story

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A Span is a time in which a client did one thing, or in which a fault was active.
type Span struct {
	Kind SpanKind
	// Client is the index of a client, or fault.Store.
	Client   int
	From, To time.Duration
	// First and Last are the events that begin and end the span. Last is nil if it lasts to the end of the run.
	First, Last *history.Event
}

// SpanKind says what happens during a Span.
type SpanKind string

// The kinds of spans.
const (
	Call  SpanKind = "call"
	Hold  SpanKind = "hold"
	Work  SpanKind = "work"
	Fault SpanKind = "fault"
	Down  SpanKind = "down" // the client's process has exited
)

// Spans pairs the events of a history. It accepts a malformed one, where a picture helps most.
func Spans(p *history.Params, h history.Events) (all []*Span) {
	open, end := openSpans{map[subject][]*Span{}, map[int][]subject{}}, End(p, h)
	for i := range h {
		e := &h[i]
		client, at := ClientOf(e), e.Time()
		open.endWith(e)
		if kind := begunBy(e); kind != "" {
			s := &Span{Kind: kind, Client: client, From: at, To: end, First: e}
			all = append(all, s)
			if kind == Work && p.Kind == history.KindTasks && !p.Profile.Work.Tasks.Ends {
				s.Last, s.To = e, at
			} else {
				open.add(s)
			}
		}
	}
	if !p.Kind.IsProbe() {
		return all
	}
	for _, w := range limits.WorkIntervals(p, h) {
		unit := &history.Event{Op: history.OpWork, Client: w.Client}
		all = append(all, &Span{Kind: Work, Client: w.Client, From: w.From, To: w.To, First: unit, Last: unit})
	}
	return all
}

// openSpans has the spans that have not ended. One client may have very many, of which an event can end few.
type openSpans struct {
	bySubject map[subject][]*Span
	// ofClient has the subjects of each client's calls and holds since its last crash.
	ofClient map[int][]subject
}

// A subject is the process of a Call, the grant of a Hold, or else only a client.
type subject struct {
	client, process int
	grant           int64
}

func subjectOf(kind SpanKind, e *history.Event) subject {
	const none = -1
	key := subject{ClientOf(e), none, none}
	if kind == Call {
		key.process = e.Process
	} else if kind == Hold {
		key.grant = e.Grant
	}
	return key
}

func (o openSpans) add(s *Span) {
	key := subjectOf(s.Kind, s.First)
	o.bySubject[key] = append(o.bySubject[key], s)
	if s.Kind == Call || s.Kind == Hold {
		o.ofClient[s.Client] = append(o.ofClient[s.Client], key)
	}
}

// endWith ends the spans that e ends.
func (o openSpans) endWith(e *history.Event) {
	subjects := []subject{subjectOf(Call, e), subjectOf(Hold, e), subjectOf("", e)}
	if e.Op == history.OpCrash {
		subjects = append(subjects, o.ofClient[ClientOf(e)]...)
		delete(o.ofClient, ClientOf(e))
	}
	for _, key := range subjects {
		spans := o.bySubject[key]
		rest := slices.DeleteFunc(spans, func(s *Span) bool {
			if s.endsWith(e) {
				s.Last, s.To = e, e.Time()
			}
			return s.Last != nil
		})
		if len(rest) > 0 {
			o.bySubject[key] = rest
		} else if len(spans) > 0 {
			delete(o.bySubject, key)
		}
	}
}

// End returns the time at which a run ended.
func End(p *history.Params, h history.Events) time.Duration {
	if len(h) == 0 {
		return p.End
	}
	return max(p.End, h[len(h)-1].Time())
}

// ClientOf returns the client that an event concerns, or fault.Store.
func ClientOf(e *history.Event) int {
	ofServer := e.Fault != nil && e.Fault.Target == fault.Store
	if ofServer || e.Op == history.OpTamper || e.Op == history.OpSubmit {
		return fault.Store
	}
	return e.Client
}

func isGrant(e *history.Event) bool { return e.Op == history.OpAcquire && e.Phase == history.OK }

// begunBy returns the kind of span that e begins, or "".
func begunBy(e *history.Event) SpanKind {
	switch {
	case isGrant(e), e.Op == history.OpResume:
		return Hold
	case e.Op == history.OpExit:
		return Down
	case e.Phase != history.Invoke:
		return ""
	case e.Fault != nil:
		return Fault
	case e.Op == history.OpTask:
		return Work
	case calls[e.Op].name != "":
		return Call
	}
	return ""
}

// endsWith reports whether a later event of the same client ends s.
func (s *Span) endsWith(e *history.Event) bool {
	returns := e.Op == s.First.Op && e.Phase != history.Invoke
	switch {
	case s.Kind == Fault:
		return returns && e.Fault != nil && *e.Fault == *s.First.Fault
	case s.Kind == Down:
		return e.Op == history.OpStart
	case s.Kind == Work:
		return e.Op == history.OpExit || returns && e.Task == s.First.Task
	case e.Op == history.OpCrash:
		return true
	case s.Kind == Hold:
		return e.Grant == s.First.Grant && slices.Contains([]history.Op{history.OpRelease, history.OpExpire, history.OpLost}, e.Op)
	}
	return returns && e.Process == s.First.Process && e.Lock == s.First.Lock
}

// bounds returns an interval that includes every time that s has.
func (s *Span) bounds() (from, to time.Duration) { return min(s.From, s.To), s.To }

// has reports whether s has begun and not ended at a time. Work includes the time of its last unit.
func (s *Span) has(at time.Duration) bool {
	if at == s.To {
		return s.Last == nil || s.Kind == Work
	}
	return s.From <= at && at < s.To
}
