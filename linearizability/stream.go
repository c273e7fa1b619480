package linearizability

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// partSize is the usual size of the parts in which a Stream judges a history, in events. A part
// grows with its context, up to mostParts times that.
const (
	partSize  = 1 << 18
	mostParts = 8
)

// Stream judges a history of any length in limited memory: one part after the other, with the
// same checkers. Each part begins with its context, which are the earlier events that later
// ones may depend on: whoever holds the lock or waits for it, the last tokens, and everything
// of the last few lease lengths.
//
//	part 1  |==========================|
//	part 2                  |--context-|==========================|
//	part 3                                             |--context-|=======
//
// A property is violated if it is violated in one part. If the context of a part would be too
// large, because too many events depend on each other, the rest of the history is not judged,
// and nothing is ok.
//
// Besides the parts, a Stream remembers 4 bytes for each grant and 16 for each process.
type Stream struct {
	params         history.Params
	size, most     int // of a part, in events
	checker, other Checker
	part, spare    history.Events
	read           int // events of the whole history
	parts          int
	past           past
	// properties are the worst results so far.
	properties []Property
	// evidence is the sum of the parts so far, and repeated that of their contexts, which it
	// contains twice.
	evidence, repeated [propertyCount]Evidence
	coverage           Coverage
	// malformed and why say why the rest of the history is not judged, "" if it is.
	malformed, why string
	// sample is the part in which a property was first found violated.
	sample       history.Events
	sampleParams history.Params
	sampled      int // its number
}

// NewStream returns a Stream for a history with these parameters. It judges about size events at
// a time; 0 means 262,144.
func NewStream(p history.Params, size int) *Stream {
	if size == 0 {
		size = partSize
	}
	return &Stream{params: p, size: size, most: mostParts * size}
}

// Add adds the next event. It returns false if the events that follow cannot change the verdict
// any more: the history is malformed or cannot be judged further, or ctx has ended.
func (s *Stream) Add(ctx context.Context, e history.Event) bool {
	if n := len(s.part); n >= s.size && s.part[n-1].At < e.At {
		// Events with the same time belong together.
		s.judge(ctx, false)
	}
	if s.over() || ctx.Err() != nil {
		return false
	}
	ended, err := s.past.follow(s.read, &e)
	switch {
	case err != nil:
		if s.load(&s.params) { // else an earlier event is malformed
			s.malformed = err.Error()
		}
	case ended:
		s.why = fmt.Sprintf("c%d's %v of %s at %s concerns grant %d, which had ended long before", e.Client, e.Op, e.Lock, humanize.Time(e.At), e.Grant)
	case e.Op == history.OpTamper && s.parts > 0:
		s.why = fmt.Sprintf("the record of %s was changed from outside at %s, which may excuse what happened long before", e.Lock, humanize.Time(e.At))
	case len(s.part) >= 2*s.most:
		s.why = "too many events have the same time, " + humanize.Time(e.At)
	}
	if s.over() {
		return false
	}
	s.part = append(s.part, e)
	s.read++
	return true
}

// over reports whether the events that follow cannot change the verdict any more.
func (s *Stream) over() bool { return s.why != "" || s.malformed != "" }

// Finish judges the last part, and returns the verdict on the whole history and its coverage,
// without the durations.
func (s *Stream) Finish(ctx context.Context) (Verdict, Coverage) {
	if s.malformed == "" {
		s.judge(ctx, true)
	}
	v := Verdict{StoreContractBroken: s.params.StoreContractBroken, Malformed: s.malformed}
	for i, of := range properties {
		p := Property{Name: of.name, Class: of.class, Detail: "malformed history: " + s.malformed}
		if s.malformed == "" {
			p = s.whole(s.properties[i])
			p.Evidence = s.evidence[i].minus(s.repeated[i])
		}
		v.add(p, &s.params.Promises)
	}
	v.conclude()
	return v, s.coverage
}

// whole turns the worst result for a property into that for the whole history.
func (s *Stream) whole(p Property) Property {
	switch {
	case s.why != "" && p.Verdict != Violation:
		return Property{Name: p.Name, Class: p.Class, Detail: fmt.Sprintf("undecided after %s: %s", humanize.Counted(s.read, "event"), s.why)}
	case p.Verdict == Unknown:
		p.Events = nil // positions in a part that is not kept
	case p.Verdict == OK && s.parts > 1:
		p.Detail = fmt.Sprintf("held in %s, judged in %d parts", humanize.Counted(s.read, "event"), s.parts)
	}
	return p
}

// Sample returns the part of the history in which a property was first found violated, and its
// parameters; nil if there was none. Only the witnesses found in this part have Events, which are
// positions in it.
func (s *Stream) Sample() (history.Params, history.Events) { return s.sampleParams, s.sample }

// load loads the part, and reports whether it is well formed.
func (s *Stream) load(p *history.Params) bool {
	err := s.checker.load(p, s.part)
	if err == nil {
		return true
	}
	if of := (&malformedError{}); errors.As(err, &of) {
		of.at += s.read - len(s.part)
	}
	s.malformed = err.Error()
	return false
}

// judge judges the part and, if it is not the last, prepares the next one.
func (s *Stream) judge(ctx context.Context, last bool) {
	p := s.params
	partial := !last || s.why != ""
	s.checker.index.partial, s.other.index.partial = partial, true
	if partial {
		p.End = 0 // with the last event of the part
	}
	if !s.load(&p) {
		return
	}
	v := Verdict{}
	s.checker.judge(ctx, &p, &v)
	s.parts++
	counted := s.checker.covered(&p)
	s.coverage.Add(counted.counts())
	s.merge(&p, v.Properties, last)
	if !last && ctx.Err() == nil {
		s.proceed(ctx, &p)
	}
}

// endOfPart corrects what is said of the end, where a part ends before the run does.
var endOfPart = strings.NewReplacer("the end of the run", "the end of this part", "the run ended", "this part ended")

// merge keeps the worse result for each property.
func (s *Stream) merge(p *history.Params, found []Property, last bool) {
	first := s.properties == nil
	if first {
		s.properties = make([]Property, len(found))
	}
	for i := range found {
		now, before := &found[i], &s.properties[i]
		s.evidence[i] = s.evidence[i].Plus(now.Evidence)
		if now.Name == TokenOrder && now.Verdict == OK && !last && len(s.checker.index.grants) == 0 {
			now.Verdict = Unknown // later grants may all be without a token
		}
		if !first && s.weight(now) <= s.weight(before) {
			continue
		}
		*before = *now
		if now.Verdict != Violation {
			continue
		}
		if !last {
			before.Detail = endOfPart.Replace(before.Detail)
		}
		if s.sample == nil {
			s.sample, s.sampleParams, s.sampled = s.part, *p, s.parts
		}
		if s.sampled != s.parts {
			before.Events = nil
		}
	}
}

// weight orders the results for a property in different parts as they count for the whole.
func (s *Stream) weight(p *Property) int {
	switch {
	case p.Verdict == Violation:
		return 4
	case p.Verdict == Unknown && len(p.Events) > 0:
		return 5 // an inconsistent resource proves nothing, whatever else it shows
	case p.Verdict == Unknown && (p.Name == Progress || p.Name == TokenOrder):
		return 1 // this part has nothing to judge
	case p.Verdict == Unknown:
		return 3
	case p.Verdict == OK:
		return 2
	}
	return 0
}

// proceed begins the next part with its context. If something is missing in a context, an
// innocent lock may look guilty: then these events, judged by themselves, violate a property
// that was not violated before, and more of them are taken.
func (s *Stream) proceed(ctx context.Context, p *history.Params) {
	for back := reach(p); ; back = min(4*back, int64(history.Forever)) {
		next := s.checker.context(s.spare[:0], p, back)
		s.spare = next
		if len(next) > s.most/2 {
			s.why = fmt.Sprintf("more than %s up to %s depend on each other", humanize.Counted(s.most/2, "event"), humanize.Time(s.checker.index.end))
			s.part = nil
			return
		}
		whole := len(next) == len(s.part)
		if s.other.load(p, next) != nil && !whole {
			continue
		}
		v := Verdict{}
		if s.other.judge(ctx, p, &v); s.accuses(v.Properties) && !whole {
			continue
		}
		for i := range v.Properties {
			s.repeated[i] = s.repeated[i].Plus(v.Properties[i].Evidence)
		}
		counted := s.other.covered(p)
		s.coverage.uncount(&counted)
		s.past.forget(&s.checker.index, &s.other.index)
		s.spare = s.part
		if len(s.sample) > 0 && &s.sample[0] == &s.part[0] {
			s.spare = nil
		}
		s.part, s.size = next, min(s.most, max(s.size, 4*len(next)))
		return
	}
}

// accuses reports whether a violation is among these that was not found before.
func (s *Stream) accuses(found []Property) bool {
	for i := range found {
		if found[i].Verdict == Violation && s.properties[i].Verdict != Violation {
			return true
		}
	}
	return false
}
