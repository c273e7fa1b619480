package replica

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
)

// On Kubernetes, work is by default each kubernetesWrite but those of notWork. Before there were Leases, a lock
// was an oldLock.
var (
	kubernetesWrite = regexp.MustCompile(`^(create|update|patch|delete) `)
	notWork         = regexp.MustCompile(`^\w+ (leases|events|\w+reviews)$`)
	oldLock         = regexp.MustCompile(`^\w+ (configmaps|endpoints)$`)
)

// transactionStart matches an SQL request that only begins a transaction.
var transactionStart = regexp.MustCompile(`(?i)^(begin|start)( (work|transaction|isolation|read|deferrable|not)( [^;]*)?)?;?$`)

// arrow separates a request from its reply, as in a report.
const arrow = " -> "

// A classifier decides which requests are work, and which are the lock's.
type classifier struct {
	ofLock  *regexp.Regexp // see namesLock
	secrets *redact.Redactor
	// maskedLeases are the names of Leases that have a secret in them.
	maskedLeases []string
	// pattern is nil for the default of Kubernetes. request is its part before the arrow, or else all of it.
	pattern, request *regexp.Regexp
	// ordinary has the kinds of requests whose ambiguous reply is no refusal, since a leader gets it without any fault.
	ordinary map[string]bool
	// learns is set in the run that fills ordinary. applied then has the kinds that the leader has seen applied.
	learns  bool
	applied map[string]bool
}

// newClassifier returns the classifier for a pattern of work, given what was measured so far.
func newClassifier(pattern string, measured history.Work, secrets *redact.Redactor) (c *classifier, err error) {
	c = &classifier{secrets: secrets, ordinary: map[string]bool{}, applied: map[string]bool{}, learns: measured == history.Work{}}
	for kind := range strings.Lines(measured.AmbiguousWork) {
		c.ordinary[strings.TrimSpace(kind)] = true
	}
	c.ofLock, err = regexp.Compile(measured.LockRequests)
	if err != nil || pattern == "" {
		return c, err
	}
	c.pattern, err = regexp.Compile(pattern)
	c.request = c.pattern
	before, _, _ := strings.Cut(pattern, arrow)
	if request, err := regexp.Compile(before); err == nil && !request.MatchString("") {
		c.request = request
	}
	return c, err
}

// attempts reports whether q is meant as work, whatever the server makes of it.
func (c *classifier) attempts(q wire.Request) bool {
	if c.pattern == nil {
		isLock := oldLock.MatchString(q.Op) && c.ofLock.String() != "" && c.namesLock(q)
		return kubernetesWrite.MatchString(q.Op) && !notWork.MatchString(q.Op) && !isLock
	}
	// These match by accident: a lock file is often named after the work, and a line of output often starts with "begin".
	if q.Background || q.File || transactionStart.MatchString(q.Text) {
		return false
	}
	return c.request.MatchString(q.Text) || c.pattern.MatchString(q.Text) || c.matchesReply(q)
}

// matchesReply reports whether the pattern matches q with its reply, and not without.
func (c *classifier) matchesReply(q wire.Request) bool {
	if c.pattern == nil || q.Reply == "" {
		return false
	}
	return !c.pattern.MatchString(q.Text) && c.pattern.MatchString(q.Text+arrow+q.Reply)
}

// isWork reports whether q, which has its outcome, is a unit of work. It must get a replica's requests in their order.
func (c *classifier) isWork(q wire.Request) bool {
	outcome := q.Outcome()
	switch {
	case q.Delivered == 0 || outcome == wire.Refused || !c.attempts(q):
		return false
	case c.matchesReply(q):
		return true
	case c.pattern != nil && !c.pattern.MatchString(q.Text):
		return false
	}
	kind := kindOf(q)
	if c.learns && q.Client == script.Victim {
		c.learn(kind, outcome)
	}
	return outcome == wire.Applied || c.ordinary[kind] || c.ordinary[c.secrets.String(kind)] // a profile has it masked
}

// learn notes an outcome of the leader. Ambiguous replies before the first clear one were refusals: it did not lead yet.
func (c *classifier) learn(kind string, outcome wire.Outcome) {
	switch {
	case outcome == wire.Ambiguous:
		c.ordinary[kind] = true
	case !c.applied[kind]:
		c.applied[kind] = true
		delete(c.ordinary, kind)
	}
}

// learned returns the value of history.Work.AmbiguousWork.
func (c *classifier) learned() string {
	return strings.Join(slices.Sorted(maps.Keys(c.ordinary)), "\n")
}

// varying matches a word that differs between lines of one kind.
var varying = regexp.MustCompile(`\S*\d\S*`)

// kindOf returns what the repetitions of a request have in common: its operation, and in SQL the word after the verb.
func kindOf(q wire.Request) string {
	words := strings.Fields(q.Text)
	if strings.Contains(q.Op, " ") || len(words) < 2 {
		return strings.Replace(q.Op, "EVALSHA", "EVAL", 1)
	}
	return q.Op + " " + varying.ReplaceAllString(words[1], "#")
}

// withoutFalseWork removes from h what was noted as work, and has turned out not to be: a request that was rolled
// back, or one of the lock.
func (c *classifier) withoutFalseWork(h history.Events, requests []wire.Request) history.Events {
	wrong := map[history.Event]bool{}
	for _, q := range requests {
		if q.Outcome() == wire.Refused || c.isLockRequest(q) {
			wrong[history.Event{At: int64(q.Sent), Op: history.OpWork, Client: q.Client}] = true
		}
	}
	return slices.DeleteFunc(h, func(e history.Event) bool { return wrong[history.Event{At: e.At, Op: e.Op, Client: e.Client}] })
}

// addDelays sets the Delay of each unit of work that is a request. In a transaction, that lasts until the commit.
func (c *classifier) addDelays(h history.Events, requests []wire.Request) {
	delays := map[history.Event]time.Duration{}
	for _, q := range requests {
		if c.attempts(q) {
			delays[history.Event{At: int64(q.Sent), Op: history.OpWork, Client: q.Client}] = max(q.Sent, q.Delivered, q.TookEffect()) - q.Sent
		}
	}
	for i, e := range h {
		h[i].Delay = delays[history.Event{At: e.At, Op: e.Op, Client: e.Client}]
	}
}

// isLockRequest reports whether q is one of the lock's own requests.
func (c *classifier) isLockRequest(q wire.Request) bool {
	return !q.Background && !c.attempts(q) && c.namesLock(q)
}

// namesLock reports whether q matches the pattern of the lock's requests, in which a secret is masked.
func (c *classifier) namesLock(q wire.Request) bool {
	masked := strings.Contains(c.ofLock.String(), redact.Mask)
	return c.ofLock.MatchString(q.Text) || masked && c.ofLock.MatchString(c.secrets.String(q.Text))
}

// classOf returns the class of q for faults. All that is not the lock's serves the work, even if it is no unit of it.
func (c *classifier) classOf(q wire.Request) fault.Class {
	if c.isLockRequest(q) {
		return fault.LockRequests
	}
	return fault.WorkRequests
}

// traffic returns the classes of the requests that a client has sent between two times.
func (c *classifier) traffic(requests []wire.Request, client int, from, to time.Duration) history.Traffic {
	sent := map[fault.Class]bool{}
	for _, q := range requests {
		within := from < q.Sent && q.Sent < to
		if q.Client == client && within && !q.Background {
			sent[c.classOf(q)] = true
		}
	}
	return history.Traffic{Lock: sent[fault.LockRequests], Work: sent[fault.WorkRequests]}
}
