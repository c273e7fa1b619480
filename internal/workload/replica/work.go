package replica

// This file sorts the requests of replicas into work, the lock's requests, and the rest.
//
// A request is an attempt at work if it matches the user's pattern. It is a unit of work only if the
// store did not refuse it, so that a program which fences its writes is not blamed for a write that
// had no effect. Some replies are ambiguous (wire.Ambiguous): a Redis script may return 0 to refuse a
// write, or as its ordinary result. The first run settles that for each kind of request, by seeing
// which replies the leader gets while there is no fault.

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

// These patterns define work on Kubernetes if the user gives no --work. They match the operation of a
// request, which is a verb and a resource, as in "update pods".
var (
	// kubernetesWrite matches any write. A write is work unless one of the other patterns excludes
	// it.
	kubernetesWrite = regexp.MustCompile(`^(create|update|patch|delete) `)
	// notWork matches the resources that a standby may write too: Leases, Events and access reviews.
	notWork = regexp.MustCompile(`^\w+ (leases|events|\w+reviews)$`)
	// oldLock matches the resources in which programs kept their locks before Kubernetes had Leases.
	// A write of such a resource is not work if it names the lock.
	oldLock = regexp.MustCompile(`^\w+ (configmaps|endpoints)$`)
)

// transactionStart matches an SQL request that only begins a transaction.
var transactionStart = regexp.MustCompile(`(?i)^(begin|start)( (work|transaction|isolation|read|deferrable|not)( [^;]*)?)?;?$`)

// arrow separates a request from its reply, as in "INCR count -> 7". Reports show requests in this
// form, and the user's patterns may match it.
const arrow = " -> "

// A classifier decides which requests are work, and which are the lock's.
type classifier struct {
	// ofLock matches the text of the lock's requests; see lockPattern. If no pattern is known, ofLock
	// is the empty expression, which matches every request.
	ofLock *regexp.Regexp
	// secrets masks requests for comparison with the profile, in which secrets are masked too.
	secrets *redact.Redactor
	// maskedLeases has the names of the Kubernetes Leases that contain a secret; see leaseName.
	maskedLeases []string
	// pattern is the user's pattern of work, or for an application with tasks, --task or --done. It
	// is nil if the default definition of work on Kubernetes applies.
	pattern *regexp.Regexp
	// request is the part of pattern before the arrow, which can be matched before there is a reply.
	// It is all of pattern if there is no such part that is usable by itself.
	request *regexp.Regexp
	// ordinary has the kinds of requests (see kindOf) for which an ambiguous reply is an ordinary
	// result and not a refusal, because the leader got such a reply in the first run.
	ordinary map[string]bool
	// learns is set in the first run, in which isWork fills in ordinary.
	learns bool
	// applied has the kinds of requests for which the leader has had a clear success. It is used only
	// while learns is set.
	applied map[string]bool
}

// newClassifier returns a classifier for the user's pattern of work, which is "" for the default on
// Kubernetes. measured is the application's profile. If it is zero, this is the first run, and the
// classifier learns which ambiguous replies are ordinary.
func newClassifier(pattern string, measured history.Work, secrets *redact.Redactor) (c *classifier, err error) {
	c = &classifier{
		secrets:  secrets,
		ordinary: map[string]bool{},
		applied:  map[string]bool{},
		learns:   measured == history.Work{},
	}
	for kind := range strings.Lines(measured.AmbiguousWork) {
		c.ordinary[strings.TrimSpace(kind)] = true
	}
	c.ofLock, err = regexp.Compile(measured.LockRequests)
	if err != nil || pattern == "" {
		return c, err
	}
	c.pattern, err = regexp.Compile(pattern)
	c.request = c.pattern
	// Use the part before the arrow only if it is a valid expression that does not match everything.
	before, _, _ := strings.Cut(pattern, arrow)
	if request, err := regexp.Compile(before); err == nil && !request.MatchString("") {
		c.request = request
	}
	return c, err
}

// attempts reports whether q is meant as work, whether or not the server accepts it.
func (c *classifier) attempts(q wire.Request) bool {
	if c.pattern == nil {
		isLock := oldLock.MatchString(q.Op) && c.ofLock.String() != "" && c.namesLock(q)
		return kubernetesWrite.MatchString(q.Op) && !notWork.MatchString(q.Op) && !isLock
	}
	// These requests are never work, because they could match the pattern by accident. A lock file is
	// often named after the work, and a pattern for a line of output such as "begin 7" may match the
	// BEGIN of every transaction.
	if q.Background || q.File || transactionStart.MatchString(q.Text) {
		return false
	}
	return c.request.MatchString(q.Text) || c.pattern.MatchString(q.Text) || c.matchesReply(q)
}

// matchesReply reports whether the pattern matches q only because of its reply: the pattern matches
// "TEXT -> REPLY", but not the request's text alone.
func (c *classifier) matchesReply(q wire.Request) bool {
	if c.pattern == nil || q.Reply == "" {
		return false
	}
	return !c.pattern.MatchString(q.Text) && c.pattern.MatchString(q.Text+arrow+q.Reply)
}

// isWork reports whether q is a unit of work: an attempt at work that the server has accepted. The
// outcome of q must be known. In the first run isWork learns from the leader's replies, so it must be
// called for each replica's requests in their order.
func (c *classifier) isWork(q wire.Request) bool {
	outcome := q.Outcome()
	switch {
	case q.Delivered == 0 || outcome == wire.Refused || !c.attempts(q):
		return false
	case c.matchesReply(q):
		// The user's pattern says that this reply means success, even if it looks like a refusal.
		return true
	case c.pattern != nil && !c.pattern.MatchString(q.Text):
		// The pattern asks for a particular reply, and q got another.
		return false
	}
	kind := kindOf(q)
	if c.learns && q.Client == script.Victim {
		c.learn(kind, outcome)
	}
	// Look up the masked kind too, because the kinds that come from the profile have their secrets
	// masked.
	return outcome == wire.Applied || c.ordinary[kind] || c.ordinary[c.secrets.String(kind)]
}

// learn updates c.ordinary with the outcome of one of the leader's requests in the first run. An
// ambiguous reply makes the kind ordinary. The first clear success of the kind takes that back,
// because the earlier ambiguous replies were probably refusals from before the replica became the
// leader. An ambiguous reply after that success makes the kind ordinary for good.
func (c *classifier) learn(kind string, outcome wire.Outcome) {
	switch {
	case outcome == wire.Ambiguous:
		c.ordinary[kind] = true
	case !c.applied[kind]:
		c.applied[kind] = true
		delete(c.ordinary, kind)
	}
}

// learned returns the kinds in c.ordinary, sorted and one to a line, which is the form in which the
// profile keeps them as history.Work.AmbiguousWork.
func (c *classifier) learned() string {
	return strings.Join(slices.Sorted(maps.Keys(c.ordinary)), "\n")
}

// varying matches a word that contains a digit. Such a word is probably a counter, a time or an ID,
// and so differs between lines or requests that are otherwise alike.
var varying = regexp.MustCompile(`\S*\d\S*`)

// kindOf returns the kind of a request, which is the same for all its repetitions. The kind is the
// operation and the word that follows it, as in "UPDATE results", where a word with a digit becomes
// #. An operation that already has several words, such as "update pods", is a kind by itself. EVALSHA
// counts as EVAL, because a Redis client may run the same script with either command.
func kindOf(q wire.Request) string {
	words := strings.Fields(q.Text)
	if strings.Contains(q.Op, " ") || len(words) < 2 {
		return strings.Replace(q.Op, "EVALSHA", "EVAL", 1)
	}
	return q.Op + " " + varying.ReplaceAllString(words[1], "#")
}

// withoutFalseWork removes from h the units of work that have turned out not to be work since scan
// recorded them: their request was rolled back, or has been recognized as one of the lock's. It
// modifies h, and returns the shortened history.
func (c *classifier) withoutFalseWork(h history.Events, requests []wire.Request) history.Events {
	// A unit of work is matched with its request by the client and the time of sending.
	wrong := map[history.Event]bool{}
	for _, q := range requests {
		if q.Outcome() == wire.Refused || c.isLockRequest(q) {
			wrong[history.Event{At: int64(q.Sent), Op: history.OpWork, Client: q.Client}] = true
		}
	}
	return slices.DeleteFunc(h, func(e history.Event) bool { return wrong[history.Event{At: e.At, Op: e.Op, Client: e.Client}] })
}

// addDelays sets the Delay of each unit of work in h that is a request. The delay is the time from
// the sending of the request until it took effect, which in a transaction is at the commit. The
// checker needs the delay to notice a write that arrived after another replica had taken over.
func (c *classifier) addDelays(h history.Events, requests []wire.Request) {
	delays := map[history.Event]time.Duration{}
	for _, q := range requests {
		if c.attempts(q) {
			unit := history.Event{At: int64(q.Sent), Op: history.OpWork, Client: q.Client}
			delays[unit] = max(q.Sent, q.Delivered, q.TookEffect()) - q.Sent
		}
	}
	for i, e := range h {
		h[i].Delay = delays[history.Event{At: e.At, Op: e.Op, Client: e.Client}]
	}
}

// isLockRequest reports whether q is one of the lock's requests: it matches c.ofLock, is not meant as
// work, and does more than maintain a connection.
func (c *classifier) isLockRequest(q wire.Request) bool {
	return !q.Background && !c.attempts(q) && c.namesLock(q)
}

// namesLock reports whether q matches c.ofLock, even if q is work. If the lock's name contains a
// secret, the pattern has a mask in its place, so q is also tried with its secrets masked.
func (c *classifier) namesLock(q wire.Request) bool {
	masked := strings.Contains(c.ofLock.String(), redact.Mask)
	return c.ofLock.MatchString(q.Text) || masked && c.ofLock.MatchString(c.secrets.String(q.Text))
}

// classOf returns the class by which a fault selects q. Every request that is not the lock's is in
// fault.WorkRequests, even if it is no unit of work, because a request such as a read still serves
// the work.
func (c *classifier) classOf(q wire.Request) fault.Class {
	if c.isLockRequest(q) {
		return fault.LockRequests
	}
	return fault.WorkRequests
}

// traffic reports which classes of requests a client has sent between the times from and to. It
// ignores requests that only maintain a connection.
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
