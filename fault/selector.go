package fault

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Selector restricts a fault to one class of requests, or to one moment of one request. The zero
// value selects every request and no moment.
//
// A targeted fault (see [Info.Moments]) is armed at its Start and fires at most once: when the
// target's Nth matching request since Start reaches the Moment. With an Amount, it fires that long
// after the Nth or a later request, provided that no other request has followed; this can hit the
// end of a lease, which is one ttl after the last renewal. It then lasts for its Duration, or until
// the run's faults are healed.
//
//	Start                  #1          #2              fires        ends
//	  |--------------------s-----------s---------------|============|
//	                        Nth 1       no other since: Amount       Duration
type Selector struct {
	// Ops are the requests that the fault applies to.
	Ops Ops
	// Moment and Nth, counted from 1, are the point at which a targeted fault fires.
	Moment Moment
	Nth    int
	// Op, if set, restricts a targeted fault to requests with that operation, as it is logged
	// (see wire.Request.Op). It cannot be combined with Before.
	Op string
}

// Ops is a class of requests to the store.
type Ops string

// The classes of requests.
const (
	AllOps Ops = ""
	// Reads are reads of a record, excluding watches.
	Reads Ops = "reads"
	// Writes are attempts to change a record.
	Writes Ops = "writes"
	// Waits are watches: requests that wait for a record to change.
	Waits Ops = "waits"
)

// Moment is a point in the life of a request.
//
//	call ---- before | sent ---------> applied ---------> answered | task continues
//	         process                    store              process
type Moment string

// The moments.
const (
	// Before is when the process has decided to send the request but has not sent it.
	Before Moment = "before"
	// Sent is when the request has just left the process.
	Sent Moment = "sent"
	// Applied is when the store has executed the request but has not replied.
	Applied Moment = "applied"
	// Answered is when the reply has arrived but the process has not seen it.
	Answered Moment = "answered"
)

// opPrefix precedes Selector.Op in the text form.
const opPrefix = "op="

// maxNth bounds Nth.
const maxNth = 1_000_000

// namedOps returns every class except AllOps.
func namedOps() []Ops { return []Ops{Reads, Writes, Waits} }

func allMoments() []Moment { return []Moment{Before, Sent, Applied, Answered} }

// Has reports whether o includes the requests of class.
func (o Ops) Has(class Ops) bool { return o == AllOps || o == class }

// checkSelector validates a selector for the kind.
func (i Info) checkSelector(s Selector) error {
	switch {
	case s.Ops != AllOps && !i.ByOps:
		return fmt.Errorf("Ops: %q is invalid; %s applies to every request", s.Ops, i.Kind)
	case s.Ops != AllOps && !slices.Contains(namedOps(), s.Ops):
		return fmt.Errorf("Ops: %q is not one of %s", s.Ops, orList(namedOps()))
	case len(i.Moments) == 0 && (s.Moment != "" || s.Nth != 0):
		return fmt.Errorf("Moment: %s is invalid; %s begins at its start", s.moment(), i.Kind)
	case len(i.Moments) == 0 && s.Op != "":
		return fmt.Errorf("Op: %q is invalid; only a targeted fault selects an operation", s.Op)
	case len(i.Moments) == 0:
		return nil
	case s.Moment == "":
		return fmt.Errorf("Moment: missing; %s takes %s, as in %s:1", i.Kind, orList(i.Moments), i.Moments[0])
	case !slices.Contains(i.Moments, s.Moment):
		return fmt.Errorf("Moment: %q is invalid; %s takes %s", s.Moment, i.Kind, orList(i.Moments))
	case s.Op != "" && s.Moment == Before:
		return fmt.Errorf("Op: %q is invalid with %s; a request's operation is known once it is sent", s.Op, Before)
	case s.Nth < 1 || s.Nth > maxNth:
		return fmt.Errorf("Nth: %d is invalid; it must be from 1 to %d", s.Nth, maxNth)
	}
	return nil
}

func (s Selector) moment() string { return string(s.Moment) + ":" + strconv.Itoa(s.Nth) }

// String returns the selector as it appears in a fault's text form, such as "writes sent:2". It is
// empty for the zero Selector.
func (s Selector) String() string { return strings.Join(s.words(), " ") }

func (s Selector) words() []string {
	var words []string
	if s.Ops != AllOps {
		words = append(words, string(s.Ops))
	}
	if s.Op != "" {
		words = append(words, opPrefix+url.QueryEscape(s.Op))
	}
	if s.Moment != "" || s.Nth != 0 {
		words = append(words, s.moment())
	}
	return words
}

// parseSelector parses and removes a selector from the end of words.
func parseSelector(words []string) (s Selector, rest []string, err error) {
	if n := len(words); n > 0 {
		if moment, nth, ok := strings.Cut(words[n-1], ":"); ok {
			if !slices.Contains(allMoments(), Moment(moment)) {
				return s, nil, fmt.Errorf("Moment: %q is not one of %s", moment, orList(allMoments()))
			}
			count, err := strconv.ParseUint(nth, 10, 31)
			if err != nil || count == 0 {
				return s, nil, fmt.Errorf("Nth: %q is not a positive integer", nth)
			}
			s.Moment, s.Nth = Moment(moment), int(count)
			words = words[:n-1]
		}
	}
	if n := len(words); n > 0 && strings.HasPrefix(words[n-1], opPrefix) {
		if s.Op, err = url.QueryUnescape(words[n-1][len(opPrefix):]); err != nil || s.Op == "" {
			return s, nil, fmt.Errorf("Op: %q is not an operation such as op=Get or op=57+bytes", words[n-1])
		}
		words = words[:n-1]
	}
	if n := len(words); n > 0 && slices.Contains(namedOps(), Ops(words[n-1])) {
		s.Ops = Ops(words[n-1])
		words = words[:n-1]
	}
	return s, words, nil
}

// orList joins words as in "sent, applied or answered".
func orList[T ~string](words []T) string {
	var b strings.Builder
	for i, w := range words {
		switch {
		case i > 0 && i == len(words)-1:
			b.WriteString(" or ")
		case i > 0:
			b.WriteString(", ")
		}
		b.WriteString(string(w))
	}
	return b.String()
}
