package replica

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
)

// A requestKinds names requests so that those which do the same for different tasks have the same name. It must get
// them in their order, and is safe for concurrent use.
type requestKinds struct {
	secrets *redact.Redactor
	// withReply tells a claim that gets a task from one that finds none.
	withReply bool

	mu       sync.Mutex
	previous [script.Roles]string
}

// of returns the kind of q: its operation, a colon, and its first words without numbers and IDs. A commit is named
// after the request before it. It returns "" for a request that only prepares a transaction.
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
		return kind + ", after " + k.previous[q.Client]
	}
	k.previous[q.Client] = kind
	if q.Reply == "QUEUED" {
		return ""
	}
	return kind
}

// scriptText matches what the log shows of a script, which it knows only if a replica has loaded it.
var scriptText = regexp.MustCompile(`^ \(.*\)`)

// foundNothing ends the kind of a request whose reply has no task.
const foundNothing = arrow + "nothing"

// emptyReply matches the usual ways to say that there is no task.
var emptyReply = regexp.MustCompile(`^\[*(nil\b|0\b|\]|no rows)|\b[A-Z]+ 0(;|$)|^SELECT 1 \((NULL|f)\b`)

// outline returns the first words of text, with # for each number or ID. The rest is mostly data.
func outline(text string) string {
	const maxWords, maxWord = 4, 32
	words := strings.Fields(number.ReplaceAllString(text, "#"))
	words = words[:min(maxWords, len(words))]
	for i, word := range words {
		words[i] = strings.ToValidUTF8(word[:min(maxWord, len(word))], "")
	}
	return strings.Join(words, " ")
}

// TaskRequests returns the kinds of requests of the step Claim or Ack. That at index i has the Point.Index i+1.
func TaskRequests(m history.TaskProfile, step string) []string {
	return strings.FieldsFunc(map[string]string{Claim: m.Claim, Ack: m.Ack}[step], func(c rune) bool { return c == '\n' })
}

// chooseRequests returns the function that classifies requests for the fault of p.
func chooseRequests(p script.Probe, secrets *redact.Redactor) func(wire.Request) fault.Class {
	kinds, all := &requestKinds{secrets: secrets, withReply: p.Point.Step == Claim}, TaskRequests(p.Profile.Work.Tasks, p.Point.Step)
	return func(q wire.Request) fault.Class {
		if slices.Index(all, kinds.of(q)) == p.Point.Index-1 {
			return fault.ChosenRequests
		}
		return fault.AllRequests
	}
}

// measureRequests sets the requests of a claim and of an acknowledgment in m.
func (g *group) measureRequests(m *history.TaskProfile, requests []wire.Request, runs []*history.TaskRun) {
	const reach = 5 * limits.WorkSlack
	const readDelay = limits.WorkSlack // by which a line may seem to follow the next request
	claim := closeRequests(requests, runs, reach, &requestKinds{secrets: g.secrets, withReply: true}, func(q wire.Request, r *history.TaskRun) time.Duration {
		return r.From - q.Answered
	})
	slices.Reverse(claim)
	ack := closeRequests(requests, runs, readDelay+reach, &requestKinds{secrets: g.secrets}, func(q wire.Request, r *history.TaskRun) time.Duration {
		if !m.Ends { // the task may be short
			return q.Sent - r.From
		}
		return q.Sent - max(r.From, r.To-readDelay)
	})
	m.Claim, m.Ack = strings.Join(claim, "\n"), strings.Join(ack, "\n")
}

// closeRequests returns the kinds of requests that a replica sends within reach of most runs, the closest first. distance is
// negative for a request on the wrong side of a run. Polls in vain are close to everything, and are told by their number.
// One that succeeds about once for each task counts at any distance: that is how a scheduler finds what is due.
func closeRequests(requests []wire.Request, runs []*history.TaskRun, reach time.Duration, kinds *requestKinds,
	distance func(wire.Request, *history.TaskRun) time.Duration) []string {
	const maxPerRun = 2
	byKind := map[string][]wire.Request{}
	for _, q := range requests {
		if !q.Background && q.Answered > 0 {
			kind := kinds.of(q)
			byKind[kind] = append(byKind[kind], q)
		}
	}
	usual := map[string]time.Duration{}
	for kind, alike := range byKind {
		if kind == "" || len(alike) > maxPerRun*len(runs) {
			continue
		}
		closest := slices.Repeat([]time.Duration{reach}, len(runs))
		for i, r := range runs {
			for _, q := range alike {
				if d := distance(q, r); q.Client == r.Process.Client && d >= 0 {
					closest[i] = min(closest[i], d)
				}
			}
		}
		slices.Sort(closest)
		findsTasks := byKind[kind+foundNothing] != nil && len(alike) > len(runs)/2
		if d := closest[len(closest)*2/3]; d < reach || findsTasks {
			usual[kind] = d
		}
	}
	return slices.SortedFunc(maps.Keys(usual), func(a, b string) int { return cmp.Or(cmp.Compare(usual[a], usual[b]), cmp.Compare(a, b)) })
}
