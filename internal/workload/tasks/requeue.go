package tasks

// This file measures and plays the step Requeue. When a replica dies, its task is an orphan, which
// another replica must return to the queue. If that takes several requests, two things can go wrong.
// A second crash between two of the requests may lose the task. And two replicas may both find the
// orphan and both return it, so that the task runs once more than the crash explains.

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// findsOrphan is appended to a kind of the step Requeue if only the reply mentions the orphan. Such a
// request looks like any poll until the reply has come.
const findsOrphan = replica.Arrow + "orphan"

// alwaysEmpty is appended to a kind of the step Requeue if all such requests seemed to find nothing,
// although the orphan was requeued. A script may return nil whatever it has done, for example. An empty
// reply to such a request therefore does not show that the request was in vain.
const alwaysEmpty = replica.Arrow + "nothing"

// measureRequeue returns the value of history.TaskProfile.Requeue, given a run in which a replica
// crashed during a task. The step consists of the requests that concern the orphan before its new
// claim. A worker that prefetches may send more of them before the task begins, such as heartbeats.
func measureRequeue(crash *executor.Result) string {
	_, wait := Redelivery(crash)
	if wait == 0 {
		return ""
	}
	f := crash.Firings[0]
	orphan, _ := worklog.Tasks(crash.History).Interrupted(f.Fault.Target, f.At)
	name := wire.Shorten(orphan.ID)
	// The measured claim may begin with the acknowledgment of the previous task. The same kind of request
	// may remove the orphan's expired claim, so it is not left out if it names the orphan.
	claim := Requests(crash.Params.Profile.Work.Tasks, Claim)
	ack := Requests(crash.Params.Profile.Work.Tasks, Ack)
	kinds := &requestKinds{secrets: redact.FromProcess()}
	var filter orphanFilter
	var step []string
	found := map[string]bool{} // the kinds of which some request has found something
	claimed := -1              // the length of the step at the last claim that has returned the orphan
	for _, q := range crash.Requests {
		kind := kinds.classify(q)
		inRequest, inReply := filter.mentions(q, name)
		between := f.At < q.Sent && q.Answered > 0 && q.Answered < f.At+wait
		claims := slices.Contains(claim, kind) && (!inRequest || !slices.Contains(ack, kind))
		listed := slices.ContainsFunc(step, func(other string) bool { return bareKind(other) == kind })
		if between && claims && inReply {
			claimed = len(step)
		}
		if !between || kind == "" || claims || !inRequest && !inReply {
			continue
		}
		found[kind] = found[kind] || inReply || !findsNothing(q)
		switch {
		case listed:
		case inRequest:
			step = append(step, kind)
		default:
			step = append(step, kind+findsOrphan)
		}
	}
	if claimed >= 0 {
		step = step[:claimed]
	}
	for i, kind := range step {
		if !found[bareKind(kind)] {
			step[i] += alwaysEmpty
		}
	}
	return strings.Join(step, "\n")
}

// An orphanFilter finds the requests that concern an orphan. Pass it all requests of each connection,
// in the order in which they were sent. The zero value is ready for use, and safe for concurrent use.
type orphanFilter struct {
	mu sync.Mutex // guards mentioned
	// mentioned tells for each connection whether its latest transaction has mentioned the orphan.
	mentioned map[int64]bool
}

// mentions reports whether the request q, and whether its reply, has the orphan's ID as a whole
// word. A commit has no arguments, so it counts as mentioning what its transaction has.
func (o *orphanFilter) mentions(q wire.Request, id string) (inRequest, inReply bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	inRequest = hasWord(argumentsOf(q), id)
	inReply = hasWord(q.Reply, id)
	switch {
	case q.Op == "BEGIN", q.Op == "MULTI":
		delete(o.mentioned, q.Connection)
	case q.Op == "COMMIT", q.Op == "EXEC":
		inRequest = o.mentioned[q.Connection]
	case inRequest || inReply:
		if o.mentioned == nil {
			o.mentioned = map[int64]bool{}
		}
		o.mentioned[q.Connection] = true
	}
	return inRequest, inReply
}

// An orphaning is a crash with which the script has made a task an orphan.
type orphaning struct {
	// task is the orphan. The group's mutex guards its fields other than ID.
	task *worklog.Task
	// crashedAt is the time of the crash.
	crashedAt time.Duration
}

// recovered reports whether the orphan needs no more requeuing: it has begun again, or the crash came
// too late to interrupt it.
func (o orphaning) recovered(*worklog.TaskLog) bool {
	return o.task.Done || runAfter(o.task, o.crashedAt) != nil
}

// requeueClaims returns a claim of the orphan for each request at which the probe's fault fired.
// The replica was moving the orphan at that moment, so a fault that interrupts the replica may rightly
// make the task run once more. The claim tells the checker to excuse that. For example, c1 puts the
// orphan in the queue, and crashes before it has removed the expired claim. Another replica then
// requeues the orphan again.
//
// A brief delay interrupts nobody, so the claim excuses nothing after one.
func (g *group) requeueClaims(x *traffic) (events history.Events) {
	for _, requests := range x.byKind {
		for _, q := range requests {
			if q.Fault == "" {
				continue
			}
			// The fault was waiting for the latest orphan. The request may have been waiting at the server
			// since before the crash, so go by the time of its reply, if there was one.
			for _, o := range slices.Backward(g.orphanings) {
				if o.crashedAt <= max(q.Sent, q.Delivered, q.Answered) {
					events = append(events, taskEvent(q.Sent, q.process, o.task, history.Options{Claims: true}))
					break
				}
			}
		}
	}
	return events
}

// disturbRequeue plays the step Requeue, and returns the replica that it last crashed during a task.
//
// A brief delay exposes a race only if a second replica happens to look for orphans during the delay.
// So such a probe makes several orphans, one after the other; see delayRepeats.
func (g *group) disturbRequeue() *replica.Replica {
	rounds := 1
	if g.probe.Reaction == script.Brief {
		rounds = delayRepeats
	}
	deadline := g.Now() + timing.RequeueRaces
	fired := false
	for round := 1; ; round++ {
		g.SetFired(false)
		victim := g.nextTaker(g.Replicas()...)
		g.Kill(victim)
		killed := g.Now()
		g.Lock()
		orphan, _ := g.tasks.log.Interrupted(victim.Index(), killed)
		g.Unlock()
		if orphan != nil {
			g.strikeRequeue(victim, orphaning{orphan, killed})
		}
		for _, r := range g.Replicas() {
			g.Restart(r)
		}
		fired = fired || g.Fired()
		// Let the victim's tasks finish before the next crash. A queue may give up on a task that has been
		// interrupted twice.
		finished := func(l *worklog.TaskLog) bool { return len(l.Unfinished(g.probe.Profile.Work.Tasks, killed)) == 0 }
		if round == rounds || g.Now() > deadline || !g.poll(limits.TaskTimeout(g.Params()), finished) {
			g.SetFired(fired)
			return victim
		}
	}
}

// strikeRequeue restarts the victim, which has just crashed, and injects the probe's fault into the
// first replica that returns the orphan to the queue.
//
// A delay lasts until another replica has overtaken the delayed one and begun the orphan, but stays
// brief. For example, c1 finds the expired claim, and its request to requeue the orphan is delayed. c2
// finds the same claim, requeues the orphan and begins it. c1's request must then do nothing.
func (g *group) strikeRequeue(victim *replica.Replica, o orphaning) {
	g.orphanings = append(g.orphanings, o)
	g.orphan.Store(new(wire.Shorten(o.task.ID)))
	// Any replica may be the one that requeues the task, including the next process of the victim.
	defer g.armAll(g.probe.Fault)()
	g.Restart(victim)
	g.Until(limits.TaskTimeout(g.Params()), func() bool { return g.Fired() || g.tasksShow(o.recovered) })
	g.orphan.Store(nil) // the requests of the other replicas must pass
	if g.Fired() && g.probe.Reaction == script.Brief {
		g.WaitFor(timing.RaceDelay(g.lease), func() bool { return g.tasksShow(o.recovered) })
	}
}

// requeueDelay returns the effect that holds up a replica at the given kind of request of the step
// Requeue. A request that names the orphan probably acts on it, and is delayed before it takes effect.
// A request that finds the orphan can be recognized only by its reply, so the reply is delayed.
func requeueDelay(kind string) fault.Effect {
	if strings.HasSuffix(kind, findsOrphan) {
		return fault.DelayReply
	}
	return fault.DelayRequest
}
