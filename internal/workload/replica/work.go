package replica

// This file sorts the requests of replicas into work, the lock's requests, and the rest.
//
// A request is an attempt at work if it matches the user's pattern (--work). It is a unit of work
// only if the store did not refuse it. For example, c0 has lost the lock, and sends a write with its
// old fencing token. The store refuses the write, so no harm is done, and c0 is not blamed.
//
// Some replies are ambiguous (wire.Ambiguous). For example, one Redis script returns 0 to refuse a
// write, while another returns 0 as its ordinary result. The application's first run shows which
// meaning applies to each kind of request. That run has no fault, and the first replica (replica 0)
// starts alone, so the store has no reason to refuse its work. An ambiguous reply that it gets is
// therefore taken for an ordinary result, with one exception; see Classifier.learn.

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
)

// These patterns define work on Kubernetes if the user gives no --work. They match the operation of a
// request, which is a verb and a resource, as in "update pods".
var (
	// notWork matches Leases, which a standby may write too. Any other write (see wire.KubernetesClass)
	// is work, unless oldLock excludes it.
	notWork = regexp.MustCompile(`^\w+ leases$`)
	// oldLock matches the resources in which applications kept their locks before Kubernetes had
	// Leases. A write of such a resource is not work if it matches the pattern of the lock's
	// requests; see Classifier.NamesLock.
	oldLock = regexp.MustCompile(`^\w+ (configmaps|endpoints)$`)
)

// transactionStart matches an SQL request that only begins a transaction.
var transactionStart = regexp.MustCompile(`(?i)^(begin|start)( (work|transaction|isolation|read|deferrable|not)( [^;]*)?)?;?$`)

// Arrow separates a request from its reply, as in "INCR count -> 7". Reports show requests in this
// form, and the user's patterns may match it.
const Arrow = " -> "

// A Classifier decides which requests are work, and which are the lock's.
type Classifier struct {
	// ofLock matches the text of the lock's requests; see history.Work.LockRequests. If no pattern is
	// known, ofLock is the empty expression, which matches every request.
	ofLock *regexp.Regexp
	// secrets masks requests for comparison with the profile, in which secrets are masked too.
	secrets *redact.Redactor
	// pattern is the user's pattern of work. It is nil if the default definition of work on
	// Kubernetes applies.
	pattern *regexp.Regexp
	// requestPattern is the part of the user's pattern before the Arrow. For the pattern "INCR count
	// -> 7", it is "INCR count". It recognizes an attempt at work that has no reply yet, or whose
	// reply does not match the pattern. If that part is not a valid expression or matches everything,
	// the field has the whole pattern.
	requestPattern *regexp.Regexp
	// ordinaryKinds is the set of the kinds of requests (see kindOf) for which an ambiguous reply is
	// an ordinary result and not a refusal.
	ordinaryKinds map[string]bool
	// learning is true in the first run, in which IsWork fills in c.ordinaryKinds.
	learning bool
	// appliedKinds is the set of the kinds of requests for which the first replica has had a reply
	// that is clearly a success. Only the learn method uses it.
	appliedKinds map[string]bool
}

// NewClassifier returns a classifier for the user's pattern of work, which is "" for the default on
// Kubernetes. Pass it the field Work of the application's profile. A zero Work means that this is
// the first run, in which the classifier learns which ambiguous replies are ordinary.
func NewClassifier(pattern string, measured history.Work, secrets *redact.Redactor) (c *Classifier, err error) {
	c = &Classifier{
		secrets:       secrets,
		ordinaryKinds: map[string]bool{},
		appliedKinds:  map[string]bool{},
		learning:      measured == history.Work{},
	}
	for kind := range strings.Lines(measured.AmbiguousWork) {
		c.ordinaryKinds[strings.TrimSpace(kind)] = true
	}
	c.ofLock, err = regexp.Compile(measured.LockRequests)
	if err != nil || pattern == "" {
		return c, err
	}
	c.pattern, err = regexp.Compile(pattern)
	c.requestPattern = c.pattern
	// Use the part before the arrow only if it is a valid expression that does not match everything.
	before, _, _ := strings.Cut(pattern, Arrow)
	if request, err := regexp.Compile(before); err == nil && !request.MatchString("") {
		c.requestPattern = request
	}
	return c, err
}

// Attempts reports whether q is meant as work, whether or not the server accepts it.
func (c *Classifier) Attempts(q wire.Request) bool {
	if c.pattern == nil {
		isLock := oldLock.MatchString(q.Op) && c.KnowsLock() && c.NamesLock(q)
		return wire.KubernetesClass(q.Op) == fault.Writes && !notWork.MatchString(q.Op) && !isLock
	}
	// Connection upkeep, system calls on files and the start of a transaction are never work,
	// although they may match the pattern by accident. For example, the pattern "backup" also matches
	// a system call on the file backup.lock.
	if q.Background || q.File || transactionStart.MatchString(q.Text) {
		return false
	}
	return matchesText(c.requestPattern, q) || matchesText(c.pattern, q) || c.MatchesReply(q)
}

// matchesText reports whether pattern matches q without its reply. A user may have copied the pattern
// from the log or from a story, so both the text and its gloss count.
func matchesText(pattern *regexp.Regexp, q wire.Request) bool {
	return pattern.MatchString(q.Text) || q.Gloss != "" && pattern.MatchString(q.Gloss)
}

// WithReply returns q in the form "TEXT -> REPLY".
func WithReply(q wire.Request) string { return q.Text + Arrow + q.Reply }

// MatchesLine reports whether a line of output matches the user's pattern of work.
func (c *Classifier) MatchesLine(line string) bool {
	return c.pattern != nil && c.pattern.MatchString(line)
}

// MatchesReply reports whether the pattern matches q only because of its reply: the pattern matches
// "TEXT -> REPLY", but not the request's text alone.
func (c *Classifier) MatchesReply(q wire.Request) bool {
	if c.pattern == nil || q.Reply == "" {
		return false
	}
	return !matchesText(c.pattern, q) && (c.pattern.MatchString(WithReply(q)) || c.pattern.MatchString(WithReply(q.Glossed())))
}

// IsWork reports whether q is a unit of work: an attempt at work that the server has accepted. The
// outcome of q must be known.
//
// Pass each replica's requests in the order in which they were sent, because in the first run IsWork
// learns from the earlier replies.
func (c *Classifier) IsWork(q wire.Request) bool {
	outcome := q.Outcome()
	switch {
	case q.Delivered == 0 || outcome == wire.Refused || !c.Attempts(q):
		return false
	case c.MatchesReply(q):
		// The user's pattern includes this reply, as in "EVAL .* -> 0". So the user has said that the
		// reply means success, even if it is ambiguous.
		return true
	case c.pattern != nil && !matchesText(c.pattern, q):
		// The pattern asks for a particular reply, and q got another.
		return false
	}
	kind := kindOf(q)
	if c.learning && q.Client == script.Victim {
		c.learn(kind, outcome)
	}
	// A clear success is always work. An ambiguous reply is work only if the request's kind is in
	// c.ordinaryKinds. After the first run, c.ordinaryKinds comes from the profile, in which secrets
	// are masked. So look up the kind with its secrets masked too.
	return outcome == wire.Applied || c.ordinaryKinds[kind] || c.ordinaryKinds[c.secrets.String(kind)]
}

// learn updates c.ordinaryKinds with the outcome of one of the first replica's requests in the first run.
func (c *Classifier) learn(kind string, outcome wire.Outcome) {
	switch {
	case outcome == wire.Ambiguous:
		// Take the reply for an ordinary result of this kind of request.
		c.ordinaryKinds[kind] = true
	case !c.appliedKinds[kind]:
		// This is the first clear success of the kind. Forget any ambiguous replies before it, because
		// they were probably refusals after all. For example, a script returns 0 while the replica
		// does not have the lock yet, and 1 from then on.
		c.appliedKinds[kind] = true
		delete(c.ordinaryKinds, kind)
	}
}

// StopLearning keeps the rest of the first run from changing which ambiguous replies are ordinary. A
// workload calls it if the first replica may really be refused from now on, for example because
// other replicas begin to compete with it for tasks.
func (c *Classifier) StopLearning() { c.learning = false }

// Learned returns the kinds in c.ordinaryKinds, sorted and one to a line, which is the form in
// which the profile keeps them as history.Work.AmbiguousWork.
func (c *Classifier) Learned() string {
	return strings.Join(slices.Sorted(maps.Keys(c.ordinaryKinds)), "\n")
}

// varying matches a word that contains a digit. Such a word is probably a counter, a time or an ID,
// and so differs between lines or requests that are otherwise alike.
var varying = regexp.MustCompile(`\S*\d\S*`)

// WithoutNumbers returns text with # in the place of each word that contains a digit.
func WithoutNumbers(text string) string { return varying.ReplaceAllString(text, "#") }

// kindOf returns the kind of a request, which is the same for all its repetitions. Normally the
// kind is the operation and the word that follows it, as in "UPDATE results". If that word has a
// digit, it becomes #.
func kindOf(q wire.Request) string {
	words := strings.Fields(q.Text)
	if strings.Contains(q.Op, " ") || len(words) < 2 {
		// If the operation has two words already, as "update pods" has, it is the whole kind. Redis
		// runs a script with EVAL or EVALSHA, and the operation then includes the start of the
		// script's hash, as in "EVALSHA e0e1". A client may use both commands for one script, so give
		// them the same kind.
		return strings.Replace(q.Op, "EVALSHA", "EVAL", 1)
	}
	return q.Op + " " + WithoutNumbers(words[1])
}

// IsLockRequest reports whether q is one of the lock's requests: it matches c.ofLock, is not meant as
// work, was really sent by the replica, and does more than maintain a connection.
func (c *Classifier) IsLockRequest(q wire.Request) bool {
	return !q.Background && !q.Pushed && !c.Attempts(q) && c.NamesLock(q)
}

// NamesLock reports whether q matches c.ofLock, even if q is work.
func (c *Classifier) NamesLock(q wire.Request) bool {
	// If the lock's name contains a secret, c.ofLock has a mask in place of the secret. It then
	// matches only after q has been masked too.
	masked := strings.Contains(c.ofLock.String(), redact.Mask)
	return c.ofLock.MatchString(q.Text) || masked && c.ofLock.MatchString(c.secrets.String(q.Text))
}

// KnowsLock reports whether the lock's requests are known by a pattern. Without a pattern, NamesLock
// returns true for every request.
func (c *Classifier) KnowsLock() bool { return c.ofLock.String() != "" }

// SetLock sets the pattern of the lock's requests, once the first run has found it.
func (c *Classifier) SetLock(pattern *regexp.Regexp) { c.ofLock = pattern }
