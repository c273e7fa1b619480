package fault

import (
	"fmt"
	"strconv"
	"strings"
)

// Selector limits a fault to one sort of requests, or to one moment of one request. Its
// zero value means every request and no moment.
//
// A fault of a targeted kind ([Info.Moments]) is armed at its Start and strikes
// once: when, counted from then on, the Nth request of that sort by the target
// reaches the Moment. With an Amount it strikes that long after the Nth request or
// a later one, provided that no other has followed: the end of a lease, for
// example, is a lease's length after the last renewal. It then lasts for its
// Duration, or until the faults of the run are healed. It may never strike.
//
//	Start                  #1          #2              strike       ends
//	  |--------------------s-----------s---------------|============|
//	                        Nth 1       no other since: Amount       Duration
type Selector struct {
	// Ops are the requests that the fault applies to.
	Ops Ops
	// Moment and Nth, counted from 1, say where a targeted fault strikes.
	Moment Moment
	Nth    int
}

// Ops names a sort of requests to the store.
type Ops string

// The sorts of requests.
const (
	AllOps Ops = ""
	// Reads are reads of a record, but not waits for it to change.
	Reads Ops = "reads"
	// Writes are requests that change a record, or try to.
	Writes Ops = "writes"
	// Waits are waits for a record to change.
	Waits Ops = "waits"
)

// Moment is a place in the life of a request.
//
//	call ---- before | sent ---------> applied ---------> answered | task goes on
//	         process                    store              process
type Moment string

// The moments.
const (
	// Before: the process has decided to send the request and has not sent it yet.
	Before Moment = "before"
	// Sent: the request has just left its process.
	Sent Moment = "sent"
	// Applied: the store has carried it out and has not replied yet.
	Applied Moment = "applied"
	// Answered: the reply has arrived, and the process has not seen it yet.
	Answered Moment = "answered"
)

// maxNth bounds Nth.
const maxNth = 1_000_000

// someOps returns the sorts of requests that have a name.
func someOps() []Ops { return []Ops{Reads, Writes, Waits} }

// everyMoment returns all moments.
func everyMoment() []Moment { return []Moment{Before, Sent, Applied, Answered} }

// Has reports whether o includes requests of the sort one.
func (o Ops) Has(one Ops) bool { return o == AllOps || o == one }

// checkAim checks whether the kind can be aimed that way.
func (i Info) checkAim(a Selector) *problem {
	switch {
	case a.Ops != AllOps && !i.ByOps:
		return problemf("Ops", "%q is invalid; %s applies to every request", a.Ops, i.Kind)
	case a.Ops != AllOps && !isOneOf(a.Ops, someOps()):
		return problemf("Ops", "%q is not one of %s", a.Ops, list(someOps()))
	case len(i.Moments) == 0 && (a.Moment != "" || a.Nth != 0):
		return problemf("Moment", "%s is invalid; %s begins at its start", a.moment(), i.Kind)
	case len(i.Moments) == 0:
		return nil
	case a.Moment == "":
		return problemf("Moment", "missing; %s takes %s, as in %s:1", i.Kind, list(i.Moments), i.Moments[0])
	case !isOneOf(a.Moment, i.Moments):
		return problemf("Moment", "%q is invalid; %s takes %s", a.Moment, i.Kind, list(i.Moments))
	case a.Nth < 1 || a.Nth > maxNth:
		return problemf("Nth", "%d is invalid; it must be from 1 to %d", a.Nth, maxNth)
	}
	return nil
}

func (a Selector) moment() string { return string(a.Moment) + ":" + strconv.Itoa(a.Nth) }

// String returns the aim as a fault's line has it, such as "writes sent:2", and
// "" for a fault of every request.
func (a Selector) String() string { return strings.TrimPrefix(a.words(), " ") }

func (a Selector) words() string {
	var b strings.Builder
	if a.Ops != AllOps {
		b.WriteString(" " + string(a.Ops))
	}
	if a.Moment != "" || a.Nth != 0 {
		b.WriteString(" " + a.moment())
	}
	return b.String()
}

// parseAim removes the words of an aim from the end of a fault's words.
func parseAim(words []string) (a Selector, rest []string, err error) {
	if n := len(words); n > 0 {
		if moment, nth, ok := strings.Cut(words[n-1], ":"); ok {
			if !isOneOf(Moment(moment), everyMoment()) {
				return a, nil, fmt.Errorf("Moment: %q is not one of %s", moment, list(everyMoment()))
			}
			count, err := strconv.ParseUint(nth, 10, 31)
			if err != nil || count == 0 {
				return a, nil, fmt.Errorf("Nth: %q is not a number from 1 on", nth)
			}
			a.Moment, a.Nth = Moment(moment), int(count)
			words = words[:n-1]
		}
	}
	if n := len(words); n > 0 && isOneOf(Ops(words[n-1]), someOps()) {
		a.Ops = Ops(words[n-1])
		words = words[:n-1]
	}
	return a, words, nil
}

func isOneOf[T comparable](one T, all []T) bool {
	for _, x := range all {
		if x == one {
			return true
		}
	}
	return false
}

// list joins words as people read them: "sent, applied or answered".
func list[T ~string](words []T) string {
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
