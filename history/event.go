package history

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Events is the history of one run, ordered by true time (as opposed to any client's clock).
type Events []Event

// Event is one entry of a history. Its times are true times, in nanoseconds since the start of the run.
// A field that does not apply to its operation and phase is zero.
type Event struct {
	// At is when the event happened.
	At int64 `json:"at"`
	// Client is the index of the client.
	Client int `json:"client"`
	// Process identifies a sequence of operations of one client. As in Jepsen, the client
	// continues as a new process after an unknown outcome or a crash.
	Process int `json:"process"`
	// Op is the operation that the event belongs to.
	Op Op `json:"op"`
	// Phase says whether the operation begins here, or how it has ended.
	Phase Phase `json:"phase"`
	// Mode says whether the lock is requested or held exclusively or shared.
	Mode Mode `json:"mode,omitzero"`
	Options
	Failure
	// Lock is the name of the lock.
	Lock string `json:"lock,omitzero"`
	// Task is the ID of the task of an OpSubmit or an OpTask, or of an OpRequest that claims or
	// acknowledges a task.
	Task string `json:"task,omitzero"`
	// Token is the fencing token of the grant, or of the reported Holder. It is 0 if the lock has none.
	Token uint64 `json:"token,omitzero"`
	// Grant numbers the successful acquires of a run from 1. It is set on the ok of the acquire,
	// and on all later events that refer to the grant.
	Grant int64 `json:"grant,omitzero"`
	// OldToken is the token of the exclusive grant that a shared grant replaces in a downgrade.
	OldToken uint64 `json:"old_token,omitzero"`
	// Holder is the client that a failed acquire or an inspect reported as the holder, if any.
	Holder *int `json:"holder,omitzero"`
	// TTL is the remaining time of a lease, as stated in an answer or a request.
	TTL time.Duration `json:"ttl,omitzero"`
	// Delay is how long after At a unit of work (OpWork) took effect at the server. It is 0 unless
	// the unit of work is a request.
	Delay time.Duration `json:"delay,omitzero"`
	// Value is the number that was read or written.
	Value int64 `json:"value,omitzero"`
	// NotBefore is the earliest time at which the operation can have taken effect. For example, a
	// waiting acquire sends many requests, and its lease starts no earlier than the last request.
	// The default is the time of the invoke, or At for an operation that has no invoke.
	NotBefore int64 `json:"not_before,omitzero"`
	// LeaseFrom, on the ok of an acquire, is when the client sent the first request that may have
	// taken the lease, or 0 if that is unknown. The checker uses it only to estimate how old the
	// lease may be. Unlike NotBefore, it is not used to decide which of two calls came first.
	LeaseFrom int64 `json:"lease_from,omitzero"`
	// NotAfter is the latest time at which a call with an unknown outcome can have taken effect.
	// By default there is no such bound (but see docs/reference/evidence.md).
	NotAfter int64 `json:"not_after,omitzero"`
	// Requests is the number of requests that a call sent to the store, and is set on the result of
	// the call. It is 0 if the number is unknown, or if the server was so slow that the duration of
	// the call says nothing about the lock.
	Requests int32 `json:"requests,omitzero"`
	// Fault is the fault that an OpFault records.
	Fault *fault.Fault `json:"fault,omitzero"`
	// Detail is free text. Checkers may quote it. The text of an error also helps to decide whether a
	// stall can explain that error.
	Detail string `json:"detail,omitzero"`
}

// Time returns At as a duration.
func (e *Event) Time() time.Duration { return time.Duration(e.At) }

// Earliest returns NotBefore, or At if that is not set.
func (e *Event) Earliest() time.Duration { return time.Duration(cmp.Or(e.NotBefore, e.At)) }

// String returns the main fields of e on one line, as in "39.801s c2 acquire ok lock-0 (grant 14)".
func (e Event) String() string {
	text := fmt.Sprintf("%s c%d %v %v %s", humanize.Exact(e.At), e.Client, e.Op, e.Phase, cmp.Or(e.Task, e.Lock))
	switch {
	case e.Fault != nil:
		text += e.Fault.String()
	case e.Grant != 0:
		text += fmt.Sprintf(" (grant %d)", e.Grant)
	}
	return strings.TrimSuffix(strings.TrimSpace(text)+": "+e.Detail, ": ")
}

// Options say how an operation was made.
type Options struct {
	// Try means that an acquire does not wait if the lock is held. It is set on the invoke.
	Try bool `json:"try,omitzero"`
	// HasLimit means that an acquire waits for a limited time. It is set on the invoke.
	HasLimit bool `json:"has_limit,omitzero"`
	// AutoRenew, on the ok of an acquire, means that the lock renews the grant by itself.
	AutoRenew bool `json:"auto_renew,omitzero"`
	// Background means that the lock started a renewal by itself, instead of the caller. It is set
	// on the invoke.
	Background bool `json:"background,omitzero"`
	// Confirmed, on an ask, means that the library itself called the lease valid, without regard to its deadline.
	Confirmed bool `json:"confirmed,omitzero"`
	// Fenced, on a read or write, means that the resource compared tokens.
	Fenced bool `json:"fenced,omitzero"`
	// Claims, on an OpRequest, means that the server handed Task to the replica, which may not have
	// got the reply.
	Claims bool `json:"claims,omitzero"`
	// Acknowledges, on an OpRequest, means that the replica has now successfully reported Task to the
	// server as done. With NotApplied, it means that an attempt to do so has failed.
	Acknowledges bool `json:"acknowledges,omitzero"`
	// Slow, on the invoke of an OpTask, means that a fault makes this attempt at the task take long.
	Slow bool `json:"slow,omitzero"`
	// NoRenewal, on an OpRequest, means that the request is known to have neither taken nor renewed a
	// lease, as a read of a Kubernetes Lease is. Such a request has no TTL.
	NoRenewal bool `json:"no_renewal,omitzero"`
	// Conditional, on an OpWork, means that the unit is a write which the server might have turned down,
	// as it does one with an old fencing token.
	Conditional bool `json:"conditional,omitzero"`
}

// Failure is what is known about a call that did not succeed.
type Failure struct {
	// Held means that an acquire found the lock held by another client.
	// On the exit of a replica, it means that the process failed as one does that finds the lock held, or that the probe held it back.
	Held bool `json:"held,omitzero"`
	// Refused means that the store returned a non-retryable error, such as permission denied.
	// On an OpRequest, it means that the store turned down a leader's last request after SIGTERM.
	// On the exit of a replica, it means that the store rejected a request of the process for a
	// reason other than a held lock. Only earlier versions recorded that.
	Refused bool `json:"refused,omitzero"`
	// TimedOut means that the wait limit is the reason for a give-up, or for the end of an acquire.
	// On the exit of a replica, it means that a request of the process got no reply in time.
	TimedOut bool `json:"timed_out,omitzero"`
	// Unsure means that an acquire reported a definite failure although one of its writes is in
	// doubt: neither that write nor any later request got a response.
	Unsure bool `json:"unsure,omitzero"`
	// NotApplied means that a call with an unknown outcome (Info) never took effect. The recorder
	// knows this although the caller could not. It also marks a failed acknowledgment of a task.
	NotApplied bool `json:"not_applied,omitzero"`
}

// maxClients is the maximum number of clients. It bounds the memory needed for a corrupt file.
const maxClients = 1 << 20

// maxLockLen is the maximum length of a lock name in bytes.
const maxLockLen = 1 << 10

// Validate returns an error if a field of e is out of range or not allowed for its operation and
// phase. linearizability.Validate checks a whole history.
func (e *Event) Validate() error {
	if int(e.Op) >= len(ops) || !e.is(ops[e.Op].phases, e.Op) {
		return fmt.Errorf("%v has no phase %v", e.Op, e.Phase)
	}
	// Check that e names what its operation needs, and nothing that does not apply.
	needs := ops[e.Op].needs
	needsGrant := needs == aGrant || e.is(okOnly, OpAcquire)
	switch misplaced := e.misplacedField(); {
	case e.Lock == "" && needs != nothing && !e.Op.OfProbe():
		return errors.New("lock is missing")
	case e.Task == "" && e.needsTask():
		return errors.New("task is missing")
	case e.Grant == 0 && needsGrant:
		return fmt.Errorf("%v without a grant", e.Op)
	case e.Grant != 0 && !needsGrant && e.Op != OpCrash:
		return fmt.Errorf("%v %v with grant %d: grant must not be set", e.Op, e.Phase, e.Grant)
	case e.Op == OpFault && (e.Fault == nil || e.Fault.Effect.Validate() != nil):
		return errors.New("fault is missing")
	case e.Op == OpFault && e.Client != max(0, e.Fault.Target):
		return fmt.Errorf("client %d is not the target of the fault %q", e.Client, e.Fault)
	case e.Client != 0 && e.is(anyPhase, OpStall, OpSubmit, OpDrain):
		return fmt.Errorf("a %v belongs to no client, so client must be 0", e.Op)
	case misplaced != "":
		return fmt.Errorf("%v %v: %s must not be set", e.Op, e.Phase, misplaced)
	case e.Holder != nil && uint(*e.Holder) >= maxClients:
		return fmt.Errorf("holder %d is out of range", *e.Holder)
	}
	// Bound every number, so that the checker can add a few of them without overflow.
	return cmp.Or(
		inRange("time", e.At, 0, maxTime),
		inRange("client", e.Client, 0, maxClients-1),
		inRange("process", e.Process, 0, math.MaxInt32),
		inRange("mode", int(e.Mode), 0, int(Shared)),
		inRange("grant", e.Grant, 0, math.MaxInt32),
		inRange("token", max(e.Token, e.OldToken), 0, math.MaxInt64),
		inRange("ttl", e.TTL, -Forever, Forever),
		inRange("delay", e.Delay, 0, Forever),
		inRange("value", e.Value, -maxTime, maxTime),
		inRange("not_before", e.NotBefore, 0, e.At),
		inRange("lease_from", e.LeaseFrom, 0, e.At),
		inRange("not_after", e.NotAfter, 0, maxTime),
		inRange("requests", e.Requests, 0, math.MaxInt32),
		inRange("length of the lock name", len(e.Lock), 0, maxLockLen),
		checkUTF8(e.Lock),
	)
}

// is reports whether e has one of the phases and one of the operations.
func (e *Event) is(phases phaseSet, ops ...Op) bool {
	return phases&(1<<e.Phase) != 0 && slices.Contains(ops, e.Op)
}

// needsTask reports whether e must name a task in its field Task.
func (e *Event) needsTask() bool {
	return e.is(anyPhase, OpSubmit, OpTask) || e.Op == OpRequest && (e.Claims || e.Acknowledges)
}

// misplacedField returns the name of a field that is set although it does not apply to e, or "".
func (e *Event) misplacedField() string {
	calls := []Op{OpAcquire, OpRenew, OpRelease, OpInspect, OpClose}
	switch {
	case e.NotApplied && !e.is(infoOnly, OpAcquire, OpRenew, OpRelease) && !e.Acknowledges:
		return "not_applied"
	case e.Unsure && !e.is(failOnly, OpAcquire):
		return "unsure"
	case e.TimedOut && !e.is(failOrInfo, OpAcquire, OpGiveUp) && !e.is(failOnly, OpExit):
		return "timed_out"
	case e.Refused && !e.is(failOrInfo, calls...) && !e.is(failOnly, OpExit) && e.Op != OpRequest:
		return "refused"
	case e.Held && !e.is(failOrInfo, OpAcquire) && !e.is(failOnly, OpExit):
		return "held"
	case e.Fenced && !e.is(anyPhase, OpRead, OpWrite):
		return "fenced"
	case e.Background && !e.is(invokeOnly, OpRenew):
		return "background"
	case e.Confirmed && e.Op != OpAsk:
		return "confirmed"
	case e.AutoRenew && !e.is(okOnly, OpAcquire):
		return "auto_renew"
	case e.HasLimit && !e.is(invokeOnly, OpAcquire):
		return "has_limit"
	case e.Try && !e.is(invokeOnly, OpAcquire):
		return "try"
	case e.Fault != nil && e.Op != OpFault:
		return "fault"
	case e.Requests != 0 && !e.is(anyResult, calls...):
		return "requests"
	case e.NotAfter != 0 && (!e.is(infoOnly, OpAcquire, OpRenew, OpRelease) || e.NotApplied):
		return "not_after"
	case e.LeaseFrom != 0 && !e.is(okOnly, OpAcquire):
		return "lease_from"
	case e.NotBefore != 0 && !e.is(okOnly, OpAcquire, OpRenew, OpAsk) && e.Op != OpLost:
		return "not_before"
	case e.Value != 0 && !e.is(anyPhase, OpRead, OpWrite, OpLoad, OpStore):
		return "value"
	case e.Delay != 0 && e.Op != OpWork:
		return "delay"
	case e.Conditional && e.Op != OpWork:
		return "conditional"
	case e.NoRenewal && (e.Op != OpRequest || e.TTL != 0):
		return "no_renewal"
	case e.Slow && !e.is(invokeOnly, OpTask):
		return "slow"
	case e.Acknowledges && (e.Op != OpRequest || e.Claims):
		return "acknowledges"
	case e.Claims && e.Op != OpRequest:
		return "claims"
	case e.Task != "" && !e.needsTask():
		return "task"
	case e.TTL != 0 && !e.is(failOnly, OpAcquire) && !e.is(anyPhase, OpAsk, OpRequest, OpClaim):
		return "ttl"
	case e.Holder != nil && !e.is(failOnly, OpAcquire) && !e.is(okOnly, OpInspect):
		return "holder"
	case e.OldToken != 0 && (!e.is(okOnly, OpAcquire) || e.Mode != Shared):
		return "old_token"
	}
	return ""
}

// checkUTF8 rejects a lock name that has invalid UTF-8, or U+FFFD. Package encoding/json replaces
// invalid bytes with U+FFFD, so two different locks could otherwise have the same name in a file.
func checkUTF8(lock string) error {
	if strings.ContainsRune(lock, utf8.RuneError) {
		return fmt.Errorf("lock name is not UTF-8: %+q", lock)
	}
	return nil
}
