package replica

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/wire"
)

// On Kubernetes, work is by default each kubernetesWrite but those of notWork.
var (
	kubernetesWrite = regexp.MustCompile(`^(create|update|patch|delete) `)
	notWork         = regexp.MustCompile(`^\w+ (leases|events|\w+reviews)$`)
)

// arrow separates a request from its reply, as in a report.
const arrow = " -> "

// A workFilter decides which requests are work.
type workFilter struct {
	// pattern is nil for the default of Kubernetes. request is its part before the arrow, or else all of it.
	pattern, request *regexp.Regexp
	// ordinary has the kinds of requests whose ambiguous reply is no refusal, since a leader gets it without any fault.
	ordinary map[string]bool
	// learns is set in the run that fills ordinary. applied then has the kinds that the leader has seen applied.
	learns  bool
	applied map[string]bool
}

// newWorkFilter returns the filter for a valid pattern, given what was measured so far.
func newWorkFilter(pattern string, measured history.Work) *workFilter {
	f := &workFilter{ordinary: map[string]bool{}, applied: map[string]bool{}, learns: measured == history.Work{}}
	for kind := range strings.Lines(measured.AmbiguousWork) {
		f.ordinary[strings.TrimSpace(kind)] = true
	}
	if pattern == "" {
		return f
	}
	f.pattern = regexp.MustCompile(pattern)
	f.request = f.pattern
	before, _, _ := strings.Cut(pattern, arrow)
	if request, err := regexp.Compile(before); err == nil && !request.MatchString("") {
		f.request = request
	}
	return f
}

// attempts reports whether q is meant as work, whatever the server makes of it.
func (f *workFilter) attempts(q wire.Request) bool {
	if f.pattern == nil {
		return kubernetesWrite.MatchString(q.Op) && !notWork.MatchString(q.Op)
	}
	if q.Background {
		return false
	}
	return f.request.MatchString(q.Text) || f.pattern.MatchString(q.Text) || f.matchesReply(q)
}

// matchesReply reports whether the pattern matches q with its reply, and not without.
func (f *workFilter) matchesReply(q wire.Request) bool {
	if f.pattern == nil || q.Reply == "" {
		return false
	}
	return !f.pattern.MatchString(q.Text) && f.pattern.MatchString(q.Text+arrow+q.Reply)
}

// isWork reports whether q, which has its outcome, is a unit of work. It must get a replica's requests in their order.
func (f *workFilter) isWork(q wire.Request) bool {
	outcome := q.Outcome()
	switch {
	case q.Delivered == 0 || outcome == wire.Refused || !f.attempts(q):
		return false
	case f.matchesReply(q):
		return true
	case f.pattern != nil && !f.pattern.MatchString(q.Text):
		return false
	}
	kind := kindOf(q)
	if f.learns && q.Client == script.Victim {
		f.learn(kind, outcome)
	}
	return outcome == wire.Applied || f.ordinary[kind]
}

// learn notes an outcome of the leader. Ambiguous replies before the first clear one were refusals: it did not lead yet.
func (f *workFilter) learn(kind string, outcome wire.Outcome) {
	switch {
	case outcome == wire.Ambiguous:
		f.ordinary[kind] = true
	case !f.applied[kind]:
		f.applied[kind] = true
		delete(f.ordinary, kind)
	}
}

// learned returns the value of history.Work.AmbiguousWork.
func (f *workFilter) learned() string {
	return strings.Join(slices.Sorted(maps.Keys(f.ordinary)), "\n")
}

// kindOf returns what the repetitions of a request have in common: its operation, and in SQL the word after the verb.
func kindOf(q wire.Request) string {
	words := strings.Fields(q.Text)
	if strings.Contains(q.Op, " ") || len(words) < 2 {
		return strings.Replace(q.Op, "EVALSHA", "EVAL", 1)
	}
	return q.Op + " " + varying.ReplaceAllString(words[1], "#")
}

// scan notes the requests that have turned out to be work. A unit begins when its request is sent.
func (w *world) scan() {
	for w.scanned < w.log.Last() {
		w.scanned++
		if !w.log.Get(w.scanned).Background {
			w.awaited = append(w.awaited, w.scanned)
		}
	}
	w.awaited = slices.DeleteFunc(w.awaited, func(id wire.ID) bool {
		q := w.log.Get(id)
		if q.Outcome() == wire.Unknown {
			return false
		}
		if w.work.isWork(q) {
			w.note(history.Event{At: int64(q.Sent), Op: history.OpWork, Phase: history.Info, Client: q.Client, Detail: q.Text})
		}
		return true
	})
}

// awaitsWork reports whether a request that is meant as work has no outcome yet.
func (w *world) awaitsWork() bool {
	return slices.ContainsFunc(w.awaited, func(id wire.ID) bool { return w.work.attempts(w.log.Get(id)) })
}

// withoutUndoneWork removes from h the work that was refused after it had been noted, as by a rollback.
func withoutUndoneWork(h history.Events, requests []wire.Request) history.Events {
	undone := map[history.Event]bool{}
	for _, q := range requests {
		if q.Outcome() == wire.Refused {
			undone[history.Event{At: int64(q.Sent), Op: history.OpWork, Client: q.Client}] = true
		}
	}
	return slices.DeleteFunc(h, func(e history.Event) bool { return undone[history.Event{At: e.At, Op: e.Op, Client: e.Client}] })
}
