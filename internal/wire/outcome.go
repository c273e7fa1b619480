package wire

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// An Outcome is what the server did with a request.
type Outcome uint8

// The outcomes.
const (
	// Unknown means that there is no reply yet, that the server has only queued the request, or that the request's
	// connection has ended and left it open whether its transaction commits.
	Unknown Outcome = iota
	// Applied means that the server did what it was asked to.
	Applied
	// Ambiguous means that the reply may be a refusal or an ordinary result, as when a script returns 0.
	Ambiguous
	// Refused means that the request had no effect. It got an error, its condition failed, or it was rolled back.
	Refused
)

// errorReply matches the errors of all protocols. A number alone is no status of HTTP: it may be the length of a list.
var errorReply = regexp.MustCompile(`^(error\b|[45]\d\d [A-Z]|status [45]\d\d)`)

// Outcome returns what the server did with r. A write in an open transaction is Applied until that is rolled back.
func (r Request) Outcome() Outcome {
	switch reply := cmp.Or(r.result, r.Reply); {
	case r.Settled != nil:
		return r.Settled.Outcome
	case r.rolledBack || errorReply.MatchString(reply):
		return Refused
	case reply == "" || r.orphaned || r.uncommitted && reply == queued:
		return Unknown
	case r.refusal == nil || !r.refusal.MatchString(reply):
		return Applied
	case r.ambiguous:
		return Ambiguous
	}
	return Refused
}

// Failed reports whether r got an error, which a write whose condition is false need not get.
func (r Request) Failed() bool { return errorReply.MatchString(r.Reply) }

// Conditional reports whether the server may turn r down because of what it has stored, as it does a write
// with an old fencing token or version.
func (r Request) Conditional() bool {
	// Any call of gRPC can be refused by an error, but a put of etcd has no condition.
	return r.refusal != nil && r.Op != "KV/Put" || strings.Contains(r.Text, " if version ")
}

// TookEffect returns when r took effect, which in a transaction is at its commit. It returns 0 unless r is known to have.
func (r Request) TookEffect() time.Duration {
	if r.Settled != nil {
		return r.Settled.TookEffect
	}
	if r.uncommitted || r.Outcome() != Applied {
		return 0
	}
	return max(r.Delivered, r.committed)
}

// A Settlement holds the results of a request's methods Outcome and TookEffect.
type Settlement struct {
	Outcome    Outcome
	TookEffect time.Duration
}

// Settle fixes the results of r.Outcome and r.TookEffect. Call it before r is encoded for another process, because
// those results depend on unexported fields, which are not encoded.
func (r *Request) Settle() { r.Settled = &Settlement{r.Outcome(), r.TookEffect()} }

// NewErrors returns a function that reports whether a request has got an error that none had got before a time, such as
// that of a fault. Other errors are routine: many clients expect one for a key that is missing, or a command that is too new.
func NewErrors(requests []Request, since time.Duration) func(*Request) bool {
	routine := map[string]bool{}
	for i := range requests {
		if q := &requests[i]; max(q.Sent, q.Delivered) < since && q.Failed() {
			routine[q.Reply] = true
		}
	}
	return func(q *Request) bool {
		// A client of Redis offers its options on each new connection, and may have opened none before the fault.
		declined := q.Background && strings.HasPrefix(q.Op, "CLIENT ") && q.Reply == "error ERR"
		return q.Failed() && !routine[q.Reply] && !declined && max(q.Sent, q.Delivered) >= since
	}
}

// A Hold is a lock that the store itself keeps for an owner: an advisory lock, an ephemeral node, or a key with a
// session or a lease. In a release, an empty field stands for any value.
type Hold struct {
	// Owner identifies the connection, the session or the lease.
	Name, Owner string
	// Counted reports that it must be released as often as it was taken.
	Counted bool
}

// thisConnection stands for the Owner that is a request's own connection, until the request is logged.
const thisConnection = "this connection"

// A Deletion is what a request deletes, in the words by which the Text of other requests names it.
type Deletion struct {
	// From is the table or the collection, if the store has such.
	From string
	// Keys are the keys, or the values by which rows are selected.
	Keys []string
}
