package tasks

// This file relates the requests of a run to its task runs. The result, a traffic, is used to
// measure the kinds of requests (requests.go), and to add claims and acknowledgments to the
// history.

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A traffic has the requests and the task runs of one run.
type traffic struct {
	// byKind has the requests of each kind, in the order in which they were sent. Background requests
	// and those without a kind are left out.
	byKind map[string][]*request
	// runs has all task runs.
	runs []taskRun
	// names has the ID of each task as the log of requests shows it.
	names map[*worklog.Task]string
	// log has the tasks.
	log *worklog.TaskLog
}

// A request is a wire.Request with its place in the traffic.
type request struct {
	wire.Request
	// kind is the request's kind; see requestKinds.
	kind string
	// arguments is the request's text without the operation.
	arguments string
	// process is the process that sent the request.
	process *worklog.Process
	// previous is the request that the same process sent before, or nil.
	previous *request
}

// A taskRun is a worklog.TaskRun with its task.
type taskRun struct {
	*worklog.TaskRun
	task *worklog.Task
}

// newTraffic returns the traffic for the given requests and tasks.
func newTraffic(requests []wire.Request, log *worklog.TaskLog, secrets *redact.Redactor) *traffic {
	x := &traffic{byKind: map[string][]*request{}, names: map[*worklog.Task]string{}, log: log}
	for _, t := range log.Tasks {
		x.names[t] = wire.Shorten(t.ID)
		for _, r := range t.Runs {
			x.runs = append(x.runs, taskRun{r, t})
		}
	}
	kinds := &requestKinds{secrets: secrets}
	last := map[*worklog.Process]*request{}
	for _, q := range requests {
		process := log.ProcessAt(q.Client, q.Sent)
		if q.Background || process == nil {
			continue
		}
		if kind := kinds.classify(q); kind != "" {
			last[process] = &request{Request: q, kind: kind, arguments: argumentsOf(q), process: process, previous: last[process]}
			x.byKind[kind] = append(x.byKind[kind], last[process])
		}
	}
	return x
}

// answeredAtOnce reports whether the server usually answers the given requests, which are of one kind,
// without waiting. Such a request may have taken effect at any time between its delivery and its reply,
// which are far apart if the host or the server stalled. Any other request is taken to wait for a task.
func answeredAtOnce(requests []*request) bool {
	return mostly(requests, func(q *request) bool { return q.Answered > 0 && q.Answered-q.Delivered < limits.StepSlack })
}

// completeHistory adds to the history of r the claims and acknowledgments that its requests show.
func (g *group) completeHistory(r *executor.Result) error {
	if g.isJob() {
		g.completeJob(r)
		return nil
	}
	if g.probe.Reaction == backlog {
		r.History = withoutUnqueued(r.History)
	}
	x := newTraffic(r.Requests, worklog.Tasks(r.History), g.Secrets())
	r.AddEvents(x.claims())
	// Read the history again with the claims, because a process may acknowledge a task that it never began.
	x = newTraffic(r.Requests, worklog.Tasks(r.History), g.Secrets())
	r.AddEvents(slices.Concat(x.acknowledgments(kindsIn(g.probe.Profile.Work.Tasks.AfterTask)), g.requeueClaims(x)))
	return nil
}

// lastAcknowledgment returns when a replica last acknowledged the task with the given ID, as far as the
// requests so far show, or 0. The empty ID stands for any task.
func (g *group) lastAcknowledgment(r *replica.Replica, id string) (last time.Duration) {
	requests := g.Driver().Log(0)
	g.Lock()
	log := worklog.Tasks(g.tasks.events) // a copy, so that the replicas' lines need not wait for the rest
	g.Unlock()
	for _, e := range newTraffic(requests, log, g.Secrets()).acknowledgments(kindsIn(g.probe.Profile.Work.Tasks.AfterTask)) {
		if e.Client == r.Index() && !e.NotApplied && (id == "" || e.Task == id) {
			last = max(last, e.Time())
		}
	}
	return last
}

// taskEvent returns an event for a request of the given process that concerns the task t.
func taskEvent(at time.Duration, process *worklog.Process, t *worklog.Task, what history.Options) history.Event {
	return history.Event{At: int64(at), Client: process.Client, Op: history.OpRequest, Phase: history.Info, Task: t.ID, Options: what}
}

// mostly reports whether the condition is true for more than half of the elements of a list.
func mostly[T any](list []T, condition func(T) bool) bool {
	n := 0
	for _, element := range list {
		if condition(element) {
			n++
		}
	}
	return n > len(list)/2
}

// readDelay is how late a line of output may be recorded. For example, c0 prints "done 7" and then
// acknowledges task 7, but the line is read only after the acknowledgment was sent.
const readDelay = limits.WorkSlack

// earliestEnd returns the earliest time at which r can really have ended.
func (r taskRun) earliestEnd() time.Duration { return max(r.From, r.To-readDelay) }

// mentions reports whether text has the ID of the task t as a whole word.
//
// A short ID may be some other number, such as a count, so a single mention proves nothing. So
// claims and acknowledgments are taken from mentions only if that kind of request usually mentions
// a task.
func (x *traffic) mentions(text string, t *worklog.Task) bool { return hasWord(text, x.names[t]) }

// hasWord reports whether text has id as a whole word. For example, "job:17" has the word 17, but "170",
// "17ms" and "0.17" do not.
func hasWord(text, id string) bool {
	// continues reports whether the word goes on at the position i, in the direction of step.
	continues := func(i, step int) bool {
		at := func(i int) rune {
			if i < 0 || i >= len(text) {
				return ' '
			}
			return rune(text[i])
		}
		return unicode.IsLetter(at(i)) || unicode.IsDigit(at(i)) || at(i) == '.' && unicode.IsDigit(at(i+step))
	}
	for from := 0; id != ""; from++ {
		i := strings.Index(text[from:], id)
		if i < 0 {
			break
		}
		from += i
		if !continues(from-1, -1) && !continues(from+len(id), +1) {
			return true
		}
	}
	return false
}
