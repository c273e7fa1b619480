package tasks

// This file finds the requests with which a replica claims and acknowledges a task, so that a fault
// can be aimed at them. It knows nothing about any particular queue. The first run gives each request
// a kind, which is its text without the parts that vary. The kinds that usually come just before a
// task are taken to be the claim. The kinds that usually come just after a task are taken to be the
// acknowledgment. Later probes recognize the requests by their kinds.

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
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/worklog"
)

// A requestKinds computes the kinds of requests. A kind is a name that is the same for all requests
// that do the same thing for different tasks. The kind of a commit depends on the request before it,
// so pass each replica's requests in the order in which they were sent. A requestKinds is safe for
// concurrent use.
type requestKinds struct {
	// secrets masks the secrets in a kind, because kinds are saved in the profile.
	secrets *redact.Redactor
	// withReply makes the kind depend on the reply too, so that a claim that gets a task differs from
	// a poll that finds none. The kind of such a poll ends in foundNothing.
	withReply bool

	mu sync.Mutex // guards previous
	// This array has, for each replica, the kind of its last request other than the start or the
	// commit of a transaction.
	previous [script.Roles]string
}

// The method "of" returns the kind of q. The kind is the operation, a colon, and the first words of
// the arguments with # for each number or ID, as in "DEL: job:#".
//
// The kind is "" for a request that has no effect by itself: the start of a transaction, or a command
// that Redis only queues until the commit.
func (k *requestKinds) of(q wire.Request) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	arguments := scriptText.ReplaceAllString(strings.TrimPrefix(q.Text, q.Op), "")
	kind := strings.Replace(q.Op, "EVALSHA", "EVAL", 1) + ": " + outline(k.secrets.String(arguments))
	if k.withReply && (q.Outcome() == wire.Refused || emptyReply.MatchString(q.Reply)) {
		kind += foundNothing
	}
	switch q.Op {
	case "BEGIN", "MULTI":
		return ""
	case "COMMIT", "EXEC":
		// All commits look alike, so tell them apart by the request that came before.
		return kind + ", after " + k.previous[q.Client]
	}
	k.previous[q.Client] = kind
	if q.Reply == "QUEUED" {
		return ""
	}
	return kind
}

// scriptText matches the summary of a Redis script in the text of a request. The proxy's log puts
// that summary in parentheses before the arguments, but only if it has seen a replica load the
// script. So the same request may appear both with and without a summary. The summary is removed, so
// that both forms get the same kind.
var scriptText = regexp.MustCompile(`^ \(.*\)`)

// foundNothing is appended to the kind of a request that was refused or got an empty reply, if
// requestKinds.withReply is set.
const foundNothing = replica.Arrow + "nothing"

// emptyReply matches the replies with which stores usually say that there is no task: nil, 0, an
// empty list, no rows, a count of 0 rows as in "UPDATE 0", or a single row with NULL or false.
var emptyReply = regexp.MustCompile(`^\[*(nil\b|0\b|\]|no rows)|\b[A-Z]+ 0(;|$)|^SELECT 1 \((NULL|f)\b`)

// outline returns the first few words of text, with # for each number or ID, and with long words cut
// short. The rest of a request is mostly data, which differs from task to task.
func outline(text string) string {
	const maxWords = 4 // how many words are kept
	const maxWord = 32 // how many bytes of each word are kept
	words := strings.Fields(number.ReplaceAllString(text, "#"))
	words = words[:min(maxWords, len(words))]
	for i, word := range words {
		words[i] = strings.ToValidUTF8(word[:min(maxWord, len(word))], "")
	}
	return strings.Join(words, " ")
}

// Requests returns the kinds of the requests that make up the step Claim or Ack in the profile m,
// in the order in which a replica sends them. For any other step, the result is empty. A probe whose
// Point.Index is n aims its fault at the nth kind, counted from 1.
func Requests(m history.TaskProfile, step string) []string {
	return strings.FieldsFunc(map[string]string{Claim: m.Claim, Ack: m.Ack}[step], func(c rune) bool { return c == '\n' })
}

// chooseRequests returns a function that recognizes the requests at which the fault of p is aimed.
// The proxies call that function to get the class of a request. It returns fault.ChosenRequests,
// which is the class that sets off the fault, if the request has the kind that p.Point selects (see
// Requests). Otherwise it returns fault.AllRequests, which here means no particular class.
//
// The class matters only in the steps Claim and Ack. In other steps p.Point selects no kind, and the
// fault ignores the class.
func chooseRequests(p script.Probe, secrets *redact.Redactor) func(wire.Request) fault.Class {
	kinds := &requestKinds{secrets: secrets, withReply: p.Point.Step == Claim}
	all := Requests(p.Profile.Work.Tasks, p.Point.Step)
	return func(q wire.Request) fault.Class {
		if slices.Index(all, kinds.of(q)) == p.Point.Index-1 {
			return fault.ChosenRequests
		}
		return fault.AllRequests
	}
}

// measureRequests sets m.Claim to the kinds of requests that usually come just before a task run,
// and m.Ack to the kinds that usually come just after one. m.Ends, which says whether the ends of
// task runs are visible, must be set already.
func measureRequests(m *history.TaskProfile, requests []wire.Request, runs []*worklog.TaskRun, secrets *redact.Redactor) {
	// A request must be this close to a task run to count as a part of the claim or acknowledgment.
	const reach = 5 * limits.WorkSlack
	// readDelay is how late a line of output may be recorded. For example, c0 prints "done 7" and
	// then acknowledges task 7, but the line is read only after the acknowledgment was sent. So the
	// search for an acknowledgment begins readDelay before the recorded end of a task run.
	const readDelay = limits.WorkSlack
	beforeRun := func(q wire.Request, r *worklog.TaskRun) time.Duration { return r.From - q.Answered }
	claim := closeRequests(requests, runs, reach, &requestKinds{secrets: secrets, withReply: true}, beforeRun)
	slices.Reverse(claim) // the request closest to the task run is sent last
	afterRun := func(q wire.Request, r *worklog.TaskRun) time.Duration {
		if !m.Ends {
			// The end of the task run is unknown, so count from its beginning. That still finds the
			// acknowledgment of a short task.
			return q.Sent - r.From
		}
		return q.Sent - max(r.From, r.To-readDelay)
	}
	ack := closeRequests(requests, runs, readDelay+reach, &requestKinds{secrets: secrets}, afterRun)
	m.Claim = strings.Join(claim, "\n")
	m.Ack = strings.Join(ack, "\n")
}

// closeRequests returns the kinds of requests that usually come near a task run in time, the nearest
// kind first. It also returns the kinds that seem to fetch a task, however far they are from its task
// run. There must be at least one task run.
//
// A request is close to a task run if both belong to the same replica, and distance(request, run) is
// at least 0 and less than the parameter "reach". The function "distance" decides on which side of a
// task run to look. For example, to find claims it returns how long before the task run the request
// was answered.
func closeRequests(requests []wire.Request, runs []*worklog.TaskRun, reach time.Duration, kinds *requestKinds,
	distance func(wire.Request, *worklog.TaskRun) time.Duration) []string {
	// A kind is left out if it has more than this many requests per task run. It is probably a poll,
	// which is sent so often that it is close to every task run by chance.
	const maxPerRun = 2
	byKind := map[string][]wire.Request{}
	for _, q := range requests {
		if !q.Background && q.Answered > 0 {
			kind := kinds.of(q)
			byKind[kind] = append(byKind[kind], q)
		}
	}
	usual := map[string]time.Duration{} // the kinds to return, each with its usual distance
	for kind, alike := range byKind {
		if kind == "" || len(alike) > maxPerRun*len(runs) {
			continue
		}
		// For each task run, find the distance of the closest request of this kind. If no request is
		// within reach, the distance equals the reach.
		closest := slices.Repeat([]time.Duration{reach}, len(runs))
		for i, r := range runs {
			for _, q := range alike {
				if d := distance(q, r); q.Client == r.Process.Client && d >= 0 {
					closest[i] = min(closest[i], d)
				}
			}
		}
		slices.Sort(closest)
		// A scheduler may fetch a task long before it runs the task. The fetch is then part of the claim,
		// although it is not close to the task run. So return a kind at any distance if it looks like a
		// fetch, which takes two signs. First, the same request sometimes finds nothing, and then has the
		// suffix foundNothing. Second, it often finds something: there are more than half as many such
		// requests as task runs.
		findsTasks := byKind[kind+foundNothing] != nil && len(alike) > len(runs)/2
		// The usual distance is chosen so that two thirds of the task runs have a request of this
		// kind at that distance or closer.
		if d := closest[len(closest)*2/3]; d < reach || findsTasks {
			usual[kind] = d
		}
	}
	return slices.SortedFunc(maps.Keys(usual), func(a, b string) int {
		return cmp.Or(cmp.Compare(usual[a], usual[b]), cmp.Compare(a, b))
	})
}
