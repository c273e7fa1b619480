package tasks

// This file finds the kinds of requests with which a replica claims, acknowledges and requeues a task,
// so that a fault can be aimed at them. It knows nothing about any particular queue. The runs that
// measure the application give each request a kind, which is its text without the parts that vary.
// Later probes recognize the requests by their kinds.

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A requestKinds computes the kinds of requests. A kind is a name that is the same for all requests
// that do the same thing for different tasks. The kind of a commit depends on the request before
// it, so pass each connection's requests in the order in which they were sent. A requestKinds is
// safe for concurrent use.
type requestKinds struct {
	// secrets masks the secrets in a kind, because kinds are saved in the profile.
	secrets *redact.Redactor

	mu sync.Mutex // guards previous
	// previousKind has the kind of each connection's last request, not counting the start or the
	// commit of a transaction.
	previousKind map[int64]string
}

// classify returns the kind of q. The kind is the operation, a colon, and the first words of the
// arguments with # for numbers and IDs, as in "DEL: job:#".
//
// The kind is "" for a request that has no effect by itself: the start of a transaction, or a command
// that Redis only queues until the commit.
func (k *requestKinds) classify(q wire.Request) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	kind := strings.Replace(q.Op, "EVALSHA", "EVAL", 1) + ": " + outline(k.secrets.String(argumentsOf(q)))
	switch q.Op {
	case "BEGIN", "MULTI":
		return ""
	case "COMMIT", "EXEC":
		// All commits look alike, so tell them apart by the request that came before.
		return kind + ", after " + k.previousKind[q.Connection]
	}
	if k.previousKind == nil {
		k.previousKind = map[int64]string{}
	}
	k.previousKind[q.Connection] = kind
	if q.Reply == "QUEUED" {
		return ""
	}
	return kind
}

// argumentsOf returns the text of q without the operation.
func argumentsOf(q wire.Request) string {
	return scriptText.ReplaceAllString(strings.TrimPrefix(q.Text, q.Op), "")
}

// scriptText matches the summary of a Redis script in the text of a request. The proxy's log puts
// that summary in parentheses before the arguments, but only if it has seen a replica load the
// script. So the same request may appear both with and without a summary. The summary is removed, so
// that both forms get the same kind.
var scriptText = regexp.MustCompile(`^ \(.*\)`)

// noReply is appended to a kind in the profile if the server does not answer such requests. A fault
// then cannot wait for the reply.
const noReply = replica.Arrow + "no reply"

// bareKind returns a kind from the profile without the remark that may have been appended to it.
func bareKind(kind string) string {
	for _, remark := range []string{noReply, findsOrphan, alwaysEmpty} {
		kind = strings.TrimSuffix(kind, remark)
	}
	return kind
}

// findsNothing reports whether q was refused or got an empty reply, as a poll does that finds no task.
func findsNothing(q wire.Request) bool {
	return q.Outcome() == wire.Refused || emptyReply.MatchString(q.Reply)
}

// emptyReply matches the replies with which stores usually say that there is no task: nil, 0, an
// empty list, no rows, a count of 0 rows as in "UPDATE 0", or a single row with NULL or false.
var emptyReply = regexp.MustCompile(`^\[*(nil\b|0\b|\]|no rows)|\b[A-Z]+ 0(;|$)|^SELECT 1 \((NULL|f)\b`)

// numbers matches a list of numbers or IDs, once each has become #. A batch of tasks thus has the same
// outline whatever its size.
var numbers = regexp.MustCompile(`#([\s,/]+#)+`)

// outline returns the first few words of text, with # for numbers and IDs, and with long words cut
// short. The rest of a request is mostly data, which differs from task to task.
func outline(text string) string {
	const maxWords = 4 // how many words are kept
	const maxWord = 32 // how many bytes of each word are kept
	words := strings.Fields(numbers.ReplaceAllString(number.ReplaceAllString(text, "#"), "#"))
	words = words[:min(maxWords, len(words))]
	for i, word := range words {
		words[i] = strings.ToValidUTF8(word[:min(maxWord, len(word))], "")
	}
	return strings.Join(words, " ")
}

// Requests returns the kinds of the requests that make up the step Claim, Ack or Requeue in the
// profile m, in the order in which a replica sends them. For any other step, the result is empty. A
// probe whose Point.Index is n aims its fault at the nth kind, counted from 1.
func Requests(m history.TaskProfile, step string) []string {
	return kindsIn(map[string]string{Claim: m.Claim, Ack: m.Ack, Requeue: m.Requeue}[step])
}

// kindsIn returns the kinds in a field of the profile, which has one kind on each line.
func kindsIn(lines string) []string {
	return strings.FieldsFunc(lines, func(c rune) bool { return c == '\n' })
}

// chooseRequests returns a function that recognizes the requests at which the probe's fault is
// aimed. The proxies call that function to get the class of a request. The class
// fault.ChosenRequests sets off the fault, and fault.AllRequests here means no particular class.
//
// A request is chosen if it has the kind that the probe's Point selects (see Requests). In the step
// Requeue it must also mention the orphan.
//
// In the steps Claim and Requeue, a request that has found nothing is not chosen, because its replica
// does not go on with the step. For example, c0 and c1 both try to remove the orphan's expired claim,
// and c0 succeeds. The reply to c1 may pass its proxy first. But only a crash of c0 can lose the task.
//
// The faults of a job count the requests that are not work, which have the class fault.LockRequests.
func (g *group) chooseRequests(secrets *redact.Redactor) func(wire.Request) fault.Class {
	kinds := &requestKinds{secrets: secrets}
	at := g.probe.Point
	all := Requests(g.probe.Profile.Work.Tasks, at.Step)
	job := g.isJob()
	var filter orphanFilter
	return func(q wire.Request) fault.Class {
		kind := kinds.classify(q)
		var inRequest, inReply bool
		if id := g.orphan.Load(); id != nil {
			inRequest, inReply = filter.mentions(q, *id)
		}
		switch {
		case job && g.classifier.IsLockRequest(q):
			return fault.LockRequests
		case at.Index < 1 || at.Index > len(all) || kind != bareKind(all[at.Index-1]):
		case at.Step == Claim && findsNothing(q):
		case at.Step == Requeue && !inRequest && !inReply:
			// The same kind of request may also serve other tasks, for example to acknowledge them.
		case at.Step == Requeue && !inReply && findsNothing(q) && !strings.HasSuffix(all[at.Index-1], alwaysEmpty):
		default:
			return fault.ChosenRequests
		}
		return fault.AllRequests
	}
}

// maxDistance is a distance in time. A kind of request that usually comes this soon before a task
// run is taken for a part of the claim. One that comes this soon after a task run is taken for a
// part of the acknowledgment.
const maxDistance = 5 * limits.WorkSlack

// maxPerRun is how many requests of one kind there may be for each task run. A more frequent kind is
// probably a poll, which is close to every task run by chance.
const maxPerRun = 2

// measureRequests sets m.Claim, m.Ack and m.AfterTask to the kinds of requests with which the replicas
// claim and acknowledge their tasks. m.Ends, which says whether the ends of task runs are visible, must
// be set already. There must be at least one task run.
func measureRequests(m *history.TaskProfile, x *traffic) {
	claim := closestFirst(x.claimKinds())
	slices.Reverse(claim) // the request closest to the task run is sent last
	m.Claim = strings.Join(claim, "\n")
	m.Ack = strings.Join(closestFirst(x.ackKinds(m.Ends)), "\n")
	m.AfterTask = strings.Join(x.acknowledgingKinds(), "\n")
}

// claimKinds returns the kinds of the requests that lead to a task run, each with how long before the
// task run it usually comes. Only requests that find something count.
func (x *traffic) claimKinds() map[string]time.Duration {
	before := func(q *request, r taskRun) time.Duration { return r.From - q.Answered }
	afterEnd := func(q *request, r taskRun) time.Duration { return q.Sent - r.earliestEnd() }
	usual := map[string]time.Duration{}
	for kind, all := range x.byKind {
		requests := withResults(all)
		d := x.usualDistance(requests, before)
		// A busy replica begins a task soon after it has acknowledged the one before.
		acknowledges := x.usualDistance(requests, afterEnd) < readDelay+maxDistance && x.namesEndedTasks(requests, x.runs)
		leads := d < maxDistance && !acknowledges
		// A scheduler may claim a task long before it runs the task. Such a claim is not close to the
		// task run, and is recognized by its replies instead; see handsOutTasks and isFetch.
		if x.handsOutTasks(requests) || len(requests) <= maxPerRun*len(x.runs) && (leads || x.isFetch(all)) {
			usual[kind] = d
		}
	}
	// A claim may first read and then write, and a fault between the two requests is the likeliest to
	// show a bug. The read may look like any poll. So also add a kind that usually comes directly
	// before the claim's first request. Its distance is set to history.Forever, which makes it the
	// first kind of the claim.
	first := closestFirst(usual)
	if len(first) == 0 {
		return usual
	}
	requests := withResults(x.byKind[first[len(first)-1]])
	for kind := range x.byKind {
		precedes := func(q *request) bool {
			read := q.previous
			return read != nil && read.kind == kind && !findsNothing(read.Request) && q.Sent-read.Answered < limits.WorkSlack
		}
		if _, known := usual[kind]; !known && mostly(requests, precedes) {
			usual[kind] = history.Forever
		}
	}
	return usual
}

// ackKinds returns the kinds of the requests that follow a task run, each with how long after the task
// run it usually comes. The argument says whether the ends of task runs are visible.
func (x *traffic) ackKinds(ends bool) map[string]time.Duration {
	after := func(q *request, r taskRun) time.Duration {
		if !ends {
			// The end of the task run is unknown, so count from its beginning. That still finds the
			// acknowledgment of a short task.
			return q.Sent - r.From
		}
		return q.Sent - r.earliestEnd()
	}
	usual := map[string]time.Duration{}
	for kind, requests := range x.byKind {
		if requests[0].Pushed || len(requests) > maxPerRun*len(x.runs) {
			continue
		}
		if !getsReplies(requests) {
			kind += noReply
		}
		// A batch of acknowledgments is not close to its task runs, but mentions them.
		if d := x.usualDistance(requests, after); d < readDelay+maxDistance || x.namesEndedTasks(requests, x.runs) {
			usual[kind] = d
		}
	}
	return usual
}

// usualDistance returns how far a task run usually is from the closest of the given requests that
// its process has sent. Two thirds of the task runs are at most that far from one. A request at a
// negative distance does not count, so the distance function decides whether to look before or
// after a task run.
func (x *traffic) usualDistance(requests []*request, distance func(*request, taskRun) time.Duration) time.Duration {
	closest := slices.Repeat([]time.Duration{history.Forever}, len(x.runs))
	for i, r := range x.runs {
		for _, q := range requests {
			if d := distance(q, r); q.process == r.Process && d >= 0 {
				closest[i] = min(closest[i], d)
			}
		}
	}
	slices.Sort(closest)
	return closest[len(closest)*2/3]
}

// closestFirst returns the kinds in the order of their distances.
func closestFirst(distances map[string]time.Duration) []string {
	return slices.SortedFunc(maps.Keys(distances), func(a, b string) int {
		return cmp.Or(cmp.Compare(distances[a], distances[b]), cmp.Compare(a, b))
	})
}
