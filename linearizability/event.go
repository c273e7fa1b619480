package linearizability

import "fmt"

// Op is the operation of an event.
type Op uint8

// The operations of a history.
const (
	OpInvalid Op = iota
	// OpAcquire requests the lock: invoke, then ok (granted, with Token and Grant), fail
	// (certainly not granted; Holder is the client in the way, if the lock named it) or info
	// (unknown outcome).
	OpAcquire
	// OpRenew renews Grant: invoke, then ok, fail or info.
	OpRenew
	// OpRelease releases Grant: invoke, then ok, fail (the client no longer held the lock)
	// or info. The client's belief ends at the invoke.
	OpRelease
	// OpExpire (info): Grant has ended by the client's own clock.
	OpExpire
	// OpLost (info): the lock told the client that Grant is lost.
	OpLost
	// OpCrash (info): the client crashed with all its processes, which ends every belief
	// and open operation.
	OpCrash
	// OpRead and OpWrite (ok or fail) are accesses to the protected resource, at the instant
	// at which the resource performed or rejected them. Fenced tells whether the resource
	// compared tokens. The resource is a counter: Value is what was read or written, and a
	// write of v follows a read of v-1.
	OpRead
	OpWrite
	// OpResume (info): the client considers Grant valid again after its OpExpire, because
	// the lease turned out to be intact.
	OpResume
	// OpGiveUp (info): the caller of this process's open acquire of Lock gave up: it
	// cancelled the context, reached its wait limit, or closed the client.
	OpGiveUp
	// OpAsk (ok): the client asked its lease of Grant how long it is valid. Value is the
	// answer in ns of the client's clock; 0 or less means not valid.
	OpAsk
	// OpInspect asks who holds Lock without requesting it: invoke, then ok (Holder is 1 +
	// the index of the holder, or 0 if the lock is reported free), fail or info.
	OpInspect
	// OpTamper (info): something other than a client changed or removed the record of Lock.
	// All current grants may be lost from then on.
	OpTamper
	// OpClose closes the process's client: invoke, then ok, fail or info. It gives up every
	// open acquire of the client. What it does to the client's grants is recorded as their
	// releases.
	OpClose
	// OpTasks: a closed client without calls in progress has running tasks: invoke, then ok
	// when the last of them has ended.
	OpTasks
	// OpLoad (ok): the holder of Grant found Value in the data that the lock keeps. OpStore:
	// it changed that data to Value: invoke when it told the lock, which stores the data with
	// one of its next writes, and ok when the lock confirmed that it is stored.
	OpLoad
	OpStore
)

var opNames = [...]string{"invalid", "acquire", "renew", "release", "expire", "lost", "crash", "read", "write",
	"resume", "give-up", "ask", "inspect", "tamper", "close", "tasks", "load", "store"}

func (o Op) String() string {
	if int(o) < len(opNames) {
		return opNames[o]
	}
	return fmt.Sprintf("op(%d)", uint8(o))
}

// Phase is the phase of an operation, in Jepsen's terms.
type Phase uint8

// The phases.
const (
	PhaseInvalid Phase = iota
	Invoke
	Ok
	Fail
	Info
)

var phaseNames = [...]string{"invalid", "invoke", "ok", "fail", "info"}

func (p Phase) String() string {
	if int(p) < len(phaseNames) {
		return phaseNames[p]
	}
	return fmt.Sprintf("phase(%d)", uint8(p))
}

// Mode is how a lock is held.
type Mode uint8

// The modes. The zero value is exclusive.
const (
	Exclusive Mode = iota
	Shared
)

func (m Mode) String() string {
	if m == Shared {
		return "shared"
	}
	return "exclusive"
}

// History is the events of one run, in the order of true time.
type History []Event

// Event is one line of a history.
type Event struct {
	// At is the true time in nanoseconds since the start of the run.
	At int64
	// Since is optional. On the ok of an acquire or renew it is the true time at which the
	// successful request was sent, if that is known to be later than the invoke (a waiting
	// acquire sends many). The lease counts from it. 0 means the invoke. On the ok of an ask
	// it is when the question was asked; 0 means At. On a loss it is the last time at which
	// the holder had certainly not been told, and At the first at which it certainly had;
	// 0 means that it was told at At.
	Since int64
	// Until is optional, on the info of an acquire or a release: the true time by which the
	// write was applied, if ever. 0 means unknown: it may be applied up to the end of the
	// history, but excuses the end of other grants for a limited time only (docs/evidence.md).
	// Negative means that it will never be applied.
	Until int64
	// Client is the index of the client. Process gets a new number after each unknown
	// outcome and each crash: a process does nothing after an info.
	Client  int
	Process int
	Lock    string
	// Token is the fencing token of the grant; 0 if the lock has none.
	Token uint64
	// Grant numbers the successful acquires of a run from 1. It is 0 on the invoke and fail
	// of an acquire, and set on all events that refer to a grant.
	Grant int64
	// Holder is set on a failed acquire and on the ok of an inspect: 1 + the index of the
	// client that the lock named as the holder, or 0 if it named none.
	Holder int
	// Value is set for OpRead, OpWrite, OpAsk, OpLoad and OpStore. On an acquire that failed because another
	// client holds the lock, it is the time, in ns of the client's clock, after which the
	// lock said that it may be free unless it is renewed. On the ok of a shared acquire that is a
	// downgrade, it is the token of the exclusive grant that was exchanged for it.
	Value int64
	// Detail is for people. Checkers may quote it, but do not depend on it.
	Detail string
	// Requests is set on the return of an acquire, renew or release: the number of requests
	// that the call sent to the store, or 0 if unknown.
	Requests int32
	// The one-byte fields are grouped to save memory: there may be a million events.
	Op     Op
	Phase  Phase
	Mode   Mode
	Fenced bool
	// Held, on the fail of an acquire: it was refused because another client holds the lock.
	Held bool
	// Refused, on the fail or info of a call: the store refused a request permanently, for
	// example for lack of permission, so that retrying is useless.
	Refused bool
	// Unsure, on the fail of an acquire: one of its writes had no reply, and neither had any
	// request after it.
	Unsure bool
	// Limit, on a give-up: the acquire reached its wait limit. On the fail or info of an
	// acquire: the lock gave that as the reason.
	Limit bool
	// Try, on the invoke of an acquire: it does not wait if the lock is held.
	Try bool
	// Renews, on the ok of an acquire: the lock renews this grant automatically. On the
	// invoke of a renew: this is such an automatic renewal.
	Renews bool
}

// toldSince returns the earliest time at which a holder may have known of the loss e.
func (e *Event) toldSince() int64 {
	if e.Since != 0 {
		return e.Since
	}
	return e.At
}
