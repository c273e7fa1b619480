package story

import (
	"cmp"
	"iter"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// attachEvents turns the start of a call into a note on its first request, and its result into a note on its last
// one, if less than gap and nothing of importance lies between them. A cited event that another line shows
// better joins that line.
func attachEvents(lines []*Line, gap time.Duration) (kept []*Line) {
	for i, l := range lines {
		switch {
		case l.Kind != Event:
		case l.redundant:
			same := func(o *Line) bool { return o.Faulted && !o.redundant && o.Client == l.Client }
			if j := slices.IndexFunc(lines, func(o *Line) bool { return same(o) && o.effect == l.effect }); j >= 0 {
				lines[j].Cited = append(lines[j].Cited, l.Cited...)
				continue
			}
		case l.shows(history.OpRequest), l.shows(history.OpClaim):
			if q := l.neighbor(slices.All(lines[i+1:]), 0); q != nil {
				q.Cited = append(q.Cited, l.Cited...)
				continue
			}
		case l.call == nil:
		case l.event.Phase == history.Invoke:
			if next := l.neighbor(slices.All(lines[i+1:]), gap); next != nil {
				next.Cited = append(next.Cited, l.Cited...)
				if next.IsMessage() {
					next.Notes = slices.Insert(next.Notes, 0, l.Text)
				}
				continue
			}
		case l.event.Detail == "": // an error message needs a line of its own
			if last := l.neighbor(slices.Backward(kept), gap); last != nil && last.IsMessage() {
				last.Notes = append(slices.DeleteFunc(last.Notes, isStart), l.Text)
				last.Cited, last.changes, last.event = append(last.Cited, l.Cited...), l.changes, l.event
				continue
			}
		}
		kept = append(kept, l)
	}
	return kept
}

// neighbor returns the first of lines that has the client of l, if it belongs to the same call and is close to l.
func (l *Line) neighbor(lines iter.Seq2[int, *Line], gap time.Duration) *Line {
	for _, o := range lines {
		switch {
		case (o.At - l.At).Abs() > gap, o.Kind == Symptom:
			return nil
		case o.Client == l.Client && o.call == l.call:
			return o
		case o.Client == l.Client, o.changes, o.Faulted:
			return nil
		}
	}
	return nil
}

// countRepeats counts polls, renewals and other repeated lines instead of listing them. A count ends when something
// changes, since the same request may then mean something else. Only the polls of a waiter go on.
func countRepeats(lines []*Line) (kept []*Line) {
	open := map[string]*Line{} // by shape
	for _, l := range lines {
		shape := l.shape
		switch first := open[shape]; {
		case l.changes || l.Faulted:
			for shape, o := range open {
				polls := o.call != nil && o.call.First.Op == history.OpAcquire
				if o.Client == l.Client || !polls {
					delete(open, shape)
				}
			}
			if l.shows(history.OpWork) {
				open[shape] = l
			}
		case first != nil && !l.essential() && !l.basis:
			first.waits = first.waits || l.waits
			first.repeats, first.until = first.repeats+1, l.At
			continue
		default:
			open[shape] = l
		}
		kept = append(kept, l)
	}
	return kept
}

// The ranks of lines. Those of the lowest rank are dropped first.
const (
	routine  = iota
	novel    // its client has not done the like before
	turning  // it changes who holds or wants the lock, or it is novel and follows a fault or a cited event
	deciding // a fault, or a request or output next to one or to a cited event
	decisive // a request without which the story would not explain the symptom
	essential
)

// telling matches the output of a program that has noticed trouble, or changes its role.
var telling = regexp.MustCompile(`(?i)error|fail|exception|warn|fatal|panic|lost|timed? ?out|expire|paus|stop|lead`)

// maxOutput is the number of lines of output that may be deciding, so that a talkative program leaves room for requests.
const maxOutput = 5

// rank returns the rank of each line.
func rank(lines []*Line) []int {
	ranks, isNew := make([]int, len(lines)), make([]bool, len(lines))
	seen, begun := map[string]bool{}, false
	lastAsked := map[int]int{} // by client, the last line of an acquire that had to wait for too long
	for i, l := range lines {
		shape := l.shape
		isNew[i], seen[shape] = !seen[shape], true
		if l.waits {
			lastAsked[l.Client] = i
		}
		begun = begun || l.Faulted || l.essential()
		switch {
		case l.essential():
			ranks[i] = essential
		case l.shows(history.OpFault) && l.event.Phase == history.OK: // a run may have many
			ranks[i] = turning
		case l.Faulted, (l.late || l.namesTask) && isNew[i]:
			ranks[i] = deciding
		case l.changes, l.shows(history.OpWork) && l.repeats > 0, isNew[i] && begun && !l.shows(history.OpOutput):
			ranks[i] = turning
		case isNew[i]:
			ranks[i] = novel
		}
	}
	says := func(j int) bool { return isNew[j] && lines[j].shows(history.OpOutput) }
	tells := func(j int) bool { return says(j) && telling.MatchString(lines[j].Text) }
	var output []int
	for _, j := range slices.Concat(nearest(lines, +1, tells), nearest(lines, -1, tells), nearest(lines, +1, says), nearest(lines, -1, says)) {
		if len(output) < maxOutput {
			output = appendNew(output, j)
		}
	}
	requests := nearest(lines, -1, func(j int) bool { return lines[j].IsMessage() }) // such as the read before a write
	requests = slices.AppendSeq(requests, maps.Values(lastAsked))
	for _, j := range append(requests, output...) {
		ranks[j] = max(ranks[j], deciding)
	}
	for _, j := range decisiveRequests(lines) {
		ranks[j] = max(ranks[j], decisive)
	}
	return ranks
}

// decisiveRequests returns the first request that failed after each fault and cited event, such as an acknowledgment, the
// first with which each client got each new error, the last that freed something before the symptom, and the wrong
// writes with their reads.
func decisiveRequests(lines []*Line) []int {
	found := nearest(lines, +1, func(j int) bool { return lines[j].failed })
	told := map[string]bool{}
	freed, freedInTime := -1, -1
	for i, l := range lines {
		if l.newError && l.Reply != "" {
			if key := l.Who() + varying.ReplaceAllString(l.Reply, "#"); !told[key] {
				found, told[key] = append(found, i), true
			}
		}
		if l.basis {
			found = append(found, i)
		}
		if l.frees {
			freed = i
		}
		if l.essential() {
			freedInTime = freed
		}
	}
	if freedInTime >= 0 {
		found = append(found, freedInTime)
	}
	return found
}

// nearest goes in a direction from each fault and each essential line, to the first line of its client that matches.
func nearest(lines []*Line, direction int, matches func(int) bool) (found []int) {
	// One pass against the direction has always seen the nearest match last.
	against := slices.All(lines)
	if direction > 0 {
		against = slices.Backward(lines)
	}
	match := map[int]int{} // by client; for fault.Store, that of any client
	for i, l := range against {
		if j, ok := match[l.Client]; ok && (l.Faulted || l.essential()) {
			found = append(found, j)
		}
		if matches(i) {
			match[l.Client], match[fault.Store] = i, i
		}
	}
	if direction > 0 {
		slices.Reverse(found)
	}
	return found
}

// abridge returns the essential lines and the limit others of the highest rank. Within a rank it prefers later ones,
// or those near the first fault if no line is essential, as in a probe that has passed.
// Of what precedes the first essential line, it keeps only the last leadIn lines and those that are deciding.
func abridge(lines []*Line, limit, leadIn int) (kept []*Line) {
	ranks, first := rank(lines), slices.IndexFunc(lines, (*Line).essential)
	var order []int
	for i := range lines {
		if i >= first-leadIn || ranks[i] >= deciding {
			order = append(order, i)
		}
		if ranks[i] == essential {
			limit++
		}
	}
	focus := slices.IndexFunc(lines, func(l *Line) bool { return l.Faulted })
	if first >= 0 || focus < 0 {
		focus = len(lines)
	}
	distance := func(i int) int { return max(i-focus, focus-i) }
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(ranks[b], ranks[a]), cmp.Compare(distance(a), distance(b)))
	})
	for _, i := range slices.Sorted(slices.Values(order[:min(limit, len(order))])) {
		kept = append(kept, lines[i])
	}
	return kept
}
