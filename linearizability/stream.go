package linearizability

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// defaultPartSize is the usual size of the parts in which a Stream judges a history, in events. A part
// grows with its context, up to maxPartGrowth times that.
// defaultPartSize is the initial size of a Stream's parts, in events. A part grows with its
// context, up to maxPartGrowth times its initial size.
const (
	defaultPartSize = 1 << 18
	maxPartGrowth   = 8
)

// Stream checks a history of any length in bounded memory, by running the checkers on overlapping
// parts. Each part starts with its context, the earlier events that later ones may depend on:
// current holders and waiters, the latest tokens, and everything in the last few TTLs.
//
//	part 1  |==========================|
//	part 2                  |--context-|==========================|
//	part 3                                             |--context-|=======
//
// A property is violated if it is violated in any part. If a context grows too large, because too
// many events depend on each other, the rest of the history is not checked and no property is ok.
//
// Besides the parts, a Stream retains 4 bytes per grant and 16 per process.
type Stream struct {
	params                  history.Params
	size, maxSize           int // of a part, in events
	checker, contextChecker Checker
	part, spare             history.Events
	read                    int // events of the whole history
	parts                   int
	validator               streamValidator
	// properties are the worst results so far.
	properties []Property
	// evidence is the sum over the parts so far, and repeated the sum over their contexts, which
	// evidence counts twice.
	evidence, repeated [numProperties]Evidence
	coverage           Coverage
	// malformed or gaveUp is the reason why the rest of the history is not checked, if any.
	malformed, gaveUp string
	// sample is the part in which a property was first found violated.
	sample       history.Events
	sampleParams history.Params
	samplePart   int // its number
}

// NewStream returns a Stream that checks about size events at a time. A size of 0 means 262,144.
func NewStream(p history.Params, size int) *Stream {
	if size == 0 {
		size = defaultPartSize
	}
	return &Stream{params: p, size: size, maxSize: maxPartGrowth * size}
}

// Add adds the next event. It returns false if further events cannot change the verdict: the
// history is malformed, the Stream gave up, or ctx is done.
func (s *Stream) Add(ctx context.Context, e history.Event) bool {
	if n := len(s.part); n >= s.size && s.part[n-1].At < e.At {
		// Events with the same timestamp stay in one part.
		s.checkPart(ctx, false)
	}
	if s.done() || ctx.Err() != nil {
		return false
	}
	ended, err := s.validator.add(s.read, &e)
	switch {
	case err != nil:
		if s.load(&s.params) { // else an earlier event is malformed
			s.malformed = err.Error()
		}
	case ended:
		s.gaveUp = fmt.Sprintf("c%d's %v of %s at %s concerns grant %d, which had ended long before", e.Client, e.Op, e.Lock, humanize.Time(e.At), e.Grant)
	case e.Op == history.OpTamper && s.parts > 0:
		s.gaveUp = fmt.Sprintf("the record of %s was changed from outside at %s, which may excuse what happened long before", e.Lock, humanize.Time(e.At))
	case len(s.part) >= 2*s.maxSize:
		s.gaveUp = "too many events have the same time, " + humanize.Time(e.At)
	}
	if s.done() {
		return false
	}
	s.part = append(s.part, e)
	s.read++
	return true
}

// done reports whether further events cannot change the verdict.
func (s *Stream) done() bool { return s.gaveUp != "" || s.malformed != "" }

// Finish checks the last part and returns the verdict and coverage of the whole history. The
// coverage has no durations.
func (s *Stream) Finish(ctx context.Context) (Verdict, Coverage) {
	if s.malformed == "" {
		s.checkPart(ctx, true)
	}
	v := Verdict{StoreContractBroken: s.params.StoreContractBroken, Malformed: s.malformed}
	for i, of := range properties {
		p := Property{Name: of.name, Class: of.class, Detail: "malformed history: " + s.malformed}
		if s.malformed == "" {
			p = s.overall(s.properties[i])
			p.Evidence = s.evidence[i].minus(s.repeated[i])
		}
		v.add(p, &s.params.Promises)
	}
	v.conclude()
	return v, s.coverage
}

// overall turns the worst result of a property into its result for the whole history.
func (s *Stream) overall(p Property) Property {
	switch {
	case s.gaveUp != "" && p.Verdict != Violation:
		return Property{Name: p.Name, Class: p.Class, Detail: fmt.Sprintf("undecided after %s: %s", humanize.Counted(s.read, "event"), s.gaveUp)}
	case p.Verdict == Unknown:
		p.Events = nil // indexes into a discarded part
	case p.Verdict == OK && s.parts > 1:
		p.Detail = fmt.Sprintf("held in %s, judged in %d parts", humanize.Counted(s.read, "event"), s.parts)
	}
	return p
}

// Sample returns the first part with a violation, and its parameters, or nil if there was none.
// Only counterexamples found in this part have Events, which are indexes into it.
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

// checkPart checks the current part and, unless it is the last, starts the next one.
func (s *Stream) checkPart(ctx context.Context, last bool) {
	p := s.params
	partial := !last || s.gaveUp != ""
	s.checker.index.partial, s.contextChecker.index.partial = partial, true
	if partial {
		p.End = 0 // the part ends with its last event
	}
	if !s.load(&p) {
		return
	}
	v := Verdict{}
	s.checker.checkAll(ctx, &p, &v)
	s.parts++
	counted := s.checker.loadedCoverage(&p)
	s.coverage.Add(counted.counts())
	s.merge(&p, v.Properties, last)
	if !last && ctx.Err() == nil {
		s.nextPart(ctx, &p)
	}
}

// endOfPart rewords messages about the end of the run for a part that ends earlier.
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
		if !first && s.rank(now) <= s.rank(before) {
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
			s.sample, s.sampleParams, s.samplePart = s.part, *p, s.parts
		}
		if s.samplePart != s.parts {
			before.Events = nil
		}
	}
}

// rank orders the results of a property in different parts. The highest is the overall result.
func (s *Stream) rank(p *Property) int {
	switch {
	case p.Verdict == Violation:
		return 4
	case p.Verdict == Unknown && len(p.Events) > 0:
		return 5 // an inconsistent resource proves nothing, whatever else it shows
	case p.Verdict == Unknown && (p.Name == Progress || p.Name == TokenOrder):
		return 1 // this part has nothing to check
	case p.Verdict == Unknown:
		return 3
	case p.Verdict == OK:
		return 2
	}
	return 0
}

// nextPart starts the next part with its context. A context that is too short can cause a false
// positive. To detect that, nextPart checks the context on its own, and widens it if it shows a
// violation that was not found before.
func (s *Stream) nextPart(ctx context.Context, p *history.Params) {
	for back := lookback(p); ; back = min(4*back, int64(history.Forever)) {
		next := s.checker.appendContext(s.spare[:0], p, back)
		s.spare = next
		if len(next) > s.maxSize/2 {
			s.gaveUp = fmt.Sprintf("more than %s up to %s depend on each other", humanize.Counted(s.maxSize/2, "event"), humanize.Time(s.checker.index.end))
			s.part = nil
			return
		}
		whole := len(next) == len(s.part)
		if s.contextChecker.load(p, next) != nil && !whole {
			continue
		}
		v := Verdict{}
		if s.contextChecker.checkAll(ctx, p, &v); s.hasNewViolation(v.Properties) && !whole {
			continue
		}
		for i := range v.Properties {
			s.repeated[i] = s.repeated[i].Plus(v.Properties[i].Evidence)
		}
		counted := s.contextChecker.loadedCoverage(p)
		s.coverage.subtract(&counted)
		s.validator.discard(&s.checker.index, &s.contextChecker.index)
		s.spare = s.part
		if len(s.sample) > 0 && &s.sample[0] == &s.part[0] {
			s.spare = nil
		}
		s.part, s.size = next, min(s.maxSize, max(s.size, 4*len(next)))
		return
	}
}

// hasNewViolation reports whether found violates a property that was not violated before.
func (s *Stream) hasNewViolation(found []Property) bool {
	for i := range found {
		if found[i].Verdict == Violation && s.properties[i].Verdict != Violation {
			return true
		}
	}
	return false
}
