package story

// This file chooses the requests for the story of a task.

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// near is how close in time a request must be to an event of a task, to be taken for one of that task.
const near = 2 * limits.WorkSlack

// followTask limits the excerpt to the task of a finding, or else to the replica that has stopped. It keeps the
// requests that name the task, that a fault has hit, that have failed, or that are next to an event of the
// task or to a fault.
func (x *excerpt) followTask(f finding.Finding) {
	first, _ := f.Interval()
	id := f.Symptom.Task
	x.from, x.clients = first-near, []int{f.Symptom.Client}
	shown := []string{id} // an overlap has a second task
	for _, i := range x.cited {
		if e := &x.History[i]; e.Op == history.OpTask {
			x.clients = appendNew(x.clients, e.Client)
		}
		if f.Symptom.Kind == verdict.Overlap {
			shown = append(shown, x.History[i].Task)
		}
	}
	x.spans = slices.DeleteFunc(x.spans, func(s *Span) bool { return s.Kind == Work && !slices.Contains(shown, s.First.Task) })
	x.taskNames = x.namesOf(id)
	x.requests = slices.DeleteFunc(x.requests, func(q wire.Request) bool {
		switch {
		case max(q.Sent, q.Replied, q.Answered) < x.from && q.Fault == "":
			return true
		case id == "":
			return q.Client != f.Symptom.Client
		}
		return q.Fault == "" && !(x.failed(&q) && x.hasClient(q.Client)) && !x.namesTask(&q) && !x.isNextToTask(&q) && !x.followsFault(&q)
	})
}

// followsFault reports whether q was sent just after a fault had hit its client, as a release at shutdown is.
func (x *excerpt) followsFault(q *wire.Request) bool {
	return slices.ContainsFunc(x.spans, func(s *Span) bool {
		return s.First.Op == history.OpFault && s.Client == q.Client && s.From <= q.Sent && q.Sent < s.From+near
	})
}

// isNextToTask reports whether the reply to q came just as its client began or ended the task. If no replica began
// the task, it reports whether that reply came just as the task was submitted.
func (x *excerpt) isNextToTask(q *wire.Request) bool {
	begun := slices.ContainsFunc(x.cited, func(i int) bool { return x.History[i].Op == history.OpTask })
	return slices.ContainsFunc(x.cited, func(i int) bool {
		e := &x.History[i]
		own := e.Op == history.OpTask && e.Client == q.Client || e.Op == history.OpSubmit && !begun
		return own && (cmp.Or(q.Answered, q.Replied)-e.Time()).Abs() < near
	})
}

// namesOf returns a pattern for the names by which requests may refer to the task with the given ID, or nil. Besides
// that ID, a queue may have one of its own. That is a random ID which is next to the task, and in no earlier request.
func (x *excerpt) namesOf(id string) *regexp.Regexp {
	var names []string
	if len(id) > 2 { // a shorter ID may be any number
		names = append(names, regexp.QuoteMeta(wire.Shorten(id)))
	}
	old := map[string]bool{}
	for i := range x.requests {
		q := &x.requests[i]
		for _, name := range randomID.FindAllString(q.Text+" "+q.Reply, -1) {
			old[name] = old[name] || max(q.Sent, q.Replied, q.Answered) < x.from
			if id != "" && !old[name] && !mayBeNumber.MatchString(name) && x.isNextToTask(q) {
				names = appendNew(names, regexp.QuoteMeta(name))
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	return regexp.MustCompile(`\b(` + strings.Join(names, "|") + `)\b`)
}

// namesTask reports whether q or its reply refers to the task of the finding.
func (x *excerpt) namesTask(q *wire.Request) bool {
	return x.taskNames != nil && x.taskNames.MatchString(q.Text+" "+q.Reply)
}
