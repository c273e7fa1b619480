package history

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/lockproof/lockproof/internal/humanize"
)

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
	OK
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

// Events is the events of one run, in the order of true time.
type Events []Event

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

// String returns the event as one line: when, who, and what happened.
//
//	39.801s c2 acquired lock-0 (grant 14, token 14)
func (e Event) String() string {
	if e.Op == OpTamper { // has no client
		return humanize.Exact(e.At) + " " + e.Text()
	}
	return humanize.Exact(e.At) + " c" + strconv.Itoa(e.Client) + " " + e.Text()
}

// Text says what happened, without the time and the client.
func (e *Event) Text() string {
	text := e.words()
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}

func (e *Event) words() string {
	grant := "grant " + strconv.FormatInt(e.Grant, 10)
	switch e.Op {
	case OpAcquire:
		return e.acquireWords()
	case OpRenew:
		return e.byPhase("renews "+grant, "renewed "+grant, "failed to renew "+grant+": it no longer holds the lock", "renewal of "+grant)
	case OpRelease:
		return e.byPhase("releases "+grant, "released "+grant, "failed to release "+grant+": it no longer holds the lock", "release of "+grant)
	case OpExpire:
		return "reached the end of " + grant + " on its own clock"
	case OpLost:
		return "was told that " + grant + " is lost"
	case OpResume:
		return "considers " + grant + " valid again"
	case OpCrash:
		return "crashed"
	case OpRead, OpWrite:
		return e.accessWords()
	case OpGiveUp:
		return "gave up waiting for " + e.Lock
	case OpAsk:
		if e.Value <= 0 {
			return "was told that " + grant + " is not valid"
		}
		return "was told that " + grant + " is valid for " + humanize.Time(e.Value)
	case OpLoad:
		return "found " + strconv.FormatInt(e.Value, 10) + " in the data of " + e.Lock + " (" + grant + ")"
	case OpStore:
		value := strconv.FormatInt(e.Value, 10)
		return e.byPhase("changes the data of "+e.Lock+" to "+value, "stored "+value+" in the data of "+e.Lock, "", "")
	case OpInspect:
		holder := "free"
		if e.Holder > 0 {
			holder = "held by c" + strconv.Itoa(e.Holder-1)
		}
		return e.byPhase("inspects "+e.Lock, "inspected "+e.Lock+": "+holder, "failed to inspect "+e.Lock, "inspection of "+e.Lock)
	case OpTamper:
		return "somebody changed the record of " + e.Lock
	case OpClose:
		return e.byPhase("closes its client", "closed its client", "failed to close its client", "closing of its client")
	}
	return fmt.Sprintf("%v %v %s", e.Op, e.Phase, e.Lock)
}

func (e *Event) acquireWords() string {
	name := e.Lock
	if e.Mode == Shared {
		name += ", shared"
	}
	granted := fmt.Sprintf("acquired %s (grant %d", name, e.Grant)
	if e.Token != 0 {
		granted += ", token " + strconv.FormatUint(e.Token, 10)
	}
	refused := "did not acquire " + name
	if e.Holder > 0 {
		refused += ": c" + strconv.Itoa(e.Holder-1) + " holds it"
	}
	return e.byPhase("requests "+name, granted+")", refused, "acquire of "+name)
}

// accessWords describes an access to the protected resource.
func (e *Event) accessWords() string {
	with := "grant " + strconv.FormatInt(e.Grant, 10)
	if e.Token != 0 {
		with = "token " + strconv.FormatUint(e.Token, 10)
	}
	if !e.Fenced {
		with += ", unfenced"
	}
	switch {
	case e.Phase == Fail:
		return fmt.Sprintf("had a %v rejected (%s)", e.Op, with)
	case e.Op == OpRead:
		return fmt.Sprintf("read %d (%s)", e.Value, with)
	}
	return fmt.Sprintf("wrote %d (%s)", e.Value, with)
}

// byPhase returns the words for the event's phase. what names the operation if its
// outcome is unknown.
func (e *Event) byPhase(invoke, ok, fail, what string) string {
	switch e.Phase {
	case Invoke:
		return invoke
	case OK:
		return ok
	case Fail:
		return fail
	}
	what += ": unknown outcome, "
	switch {
	case e.Until < 0:
		return what + "never applied"
	case e.Until > 0:
		return what + "applied by " + humanize.Time(e.Until) + " or never"
	}
	return what + "may still be applied"
}

// MaxClients is the maximum number of clients. It bounds the memory needed for a corrupt file.
const MaxClients = 1 << 20

// maxLockLen is the maximum length of a lock name in bytes.
const maxLockLen = 1 << 10

// Validate validates a single event.
func (e *Event) Validate() error {
	switch {
	case e.At < 0 || e.At > maxTime:
		return fmt.Errorf("time %d is out of range", e.At)
	case e.Client < 0 || e.Client >= MaxClients:
		return fmt.Errorf("client %d is out of range", e.Client)
	case e.Process < 0 || e.Process > math.MaxInt32:
		return fmt.Errorf("process %d is out of range", e.Process)
	case e.Grant < 0 || e.Grant > math.MaxInt32:
		return fmt.Errorf("grant %d is out of range", e.Grant)
	case e.Holder < 0 || e.Holder > MaxClients:
		return fmt.Errorf("holder %d is out of range", e.Holder)
	case e.Token > math.MaxInt64:
		return fmt.Errorf("token %d is out of range", e.Token)
	case e.Value < -maxTime || e.Value > maxTime:
		return fmt.Errorf("value %d is out of range", e.Value)
	case e.Mode > Shared:
		return fmt.Errorf("mode %d is unknown", e.Mode)
	case e.Lock == "" && e.Op != OpCrash && e.Op != OpClose && e.Op != OpTasks:
		return errors.New("no lock is named")
	case len(e.Lock) > maxLockLen:
		return fmt.Errorf("the lock's name is longer than %d bytes", maxLockLen)
	case !utf8.ValidString(e.Lock):
		return errors.New("the lock's name is not UTF-8")
	}
	if err := e.checkPhase(); err != nil {
		return err
	}
	return e.checkBounds()
}

func (e *Event) checkPhase() error {
	if e.Phase <= PhaseInvalid || e.Phase > Info {
		return fmt.Errorf("unknown phase %d", e.Phase)
	}
	granted := e.Grant > 0
	switch e.Op {
	case OpAcquire:
		if granted != (e.Phase == OK) {
			return fmt.Errorf("acquire %v with grant %d: the ok must have a grant, and nothing else may", e.Phase, e.Grant)
		}
		return nil
	case OpRenew, OpRelease:
	case OpExpire, OpLost, OpResume:
		if e.Phase != Info {
			return fmt.Errorf("%v %v: it can only be info", e.Op, e.Phase)
		}
	case OpCrash, OpGiveUp, OpTamper:
		if e.Phase != Info {
			return fmt.Errorf("%v %v: it can only be info", e.Op, e.Phase)
		}
		return e.checkGrantless()
	case OpInspect, OpClose, OpTasks:
		return e.checkGrantless()
	case OpAsk, OpLoad:
		if e.Phase != OK {
			return fmt.Errorf("%v %v: it can only be ok", e.Op, e.Phase)
		}
	case OpStore:
		if e.Phase != Invoke && e.Phase != OK {
			return fmt.Errorf("store %v: it can only be invoke or ok", e.Phase)
		}
	case OpRead, OpWrite:
		if e.Phase != OK && e.Phase != Fail {
			return fmt.Errorf("%v %v: it can only be ok or fail", e.Op, e.Phase)
		}
	default:
		return fmt.Errorf("unknown op %d", e.Op)
	}
	if !granted {
		return fmt.Errorf("%v without a grant", e.Op)
	}
	return nil
}

// checkBounds checks the fields that only some events may have.
func (e *Event) checkBounds() error {
	if e.Holder != 0 && (e.Op != OpAcquire || e.Phase != Fail) && (e.Op != OpInspect || e.Phase != OK) {
		return fmt.Errorf("%v %v names a holder: only a failed acquire and the ok of an inspect can", e.Op, e.Phase)
	}
	if e.Since != 0 && e.Op != OpLost && (e.Phase != OK || e.Op != OpAcquire && e.Op != OpRenew && e.Op != OpAsk) {
		return fmt.Errorf("%v %v has since: only the ok of an acquire, a renew or an ask, and a loss can", e.Op, e.Phase)
	}
	if e.Since < 0 || e.Since > e.At {
		return fmt.Errorf("since %d is not between 0 and the event's own time", e.Since)
	}
	if e.Until != 0 && (e.Phase != Info || e.Op != OpAcquire && e.Op != OpRelease && e.Op != OpRenew) {
		return fmt.Errorf("%v %v has until: only the info of an operation can", e.Op, e.Phase)
	}
	if e.Until > maxTime || e.Until < -1 {
		return fmt.Errorf("until %d is out of range", e.Until)
	}
	access := e.Op == OpRead || e.Op == OpWrite
	valued := access || e.Op == OpAsk || e.Op == OpLoad || e.Op == OpStore || e.Op == OpAcquire && (e.Phase == Fail || e.Phase == OK && e.Mode == Shared)
	if e.Fenced && !access || e.Value != 0 && !valued {
		return fmt.Errorf("%v has fenced or a value: only accesses, asks, data, refusals and downgrades can", e.Op)
	}
	call := e.Op == OpAcquire || e.Op == OpRenew || e.Op == OpRelease || e.Op == OpInspect || e.Op == OpClose
	switch {
	case e.Requests < 0 || e.Requests != 0 && (!call || e.Phase == Invoke):
		return fmt.Errorf("%v %v has %d requests: only the return of a call can", e.Op, e.Phase, e.Requests)
	case e.Held && (e.Op != OpAcquire || e.Phase != Fail):
		return fmt.Errorf("%v %v is held: only a failed acquire can be", e.Op, e.Phase)
	case e.Refused && (!call || e.Phase != Fail && e.Phase != Info):
		return fmt.Errorf("%v %v is refused: only the fail or info of a call can be", e.Op, e.Phase)
	case e.Unsure && (e.Op != OpAcquire || e.Phase != Fail):
		return fmt.Errorf("%v %v is unsure: only a failed acquire can be", e.Op, e.Phase)
	case e.Limit && e.Op != OpGiveUp && (e.Op != OpAcquire || e.Phase != Fail && e.Phase != Info):
		return fmt.Errorf("%v %v has a limit: only a give-up and an acquire that was not granted can", e.Op, e.Phase)
	case e.Try && (e.Op != OpAcquire || e.Phase != Invoke):
		return fmt.Errorf("%v %v is a try: only the invoke of an acquire can be", e.Op, e.Phase)
	case e.Renews && (e.Op != OpAcquire || e.Phase != OK) && (e.Op != OpRenew || e.Phase != Invoke):
		return fmt.Errorf("%v %v renews: only the ok of an acquire and the invoke of a renew can", e.Op, e.Phase)
	}
	return nil
}

// checkGrantless returns an error if an event has a grant but must not.
func (e *Event) checkGrantless() error {
	if e.Grant > 0 && e.Op != OpCrash {
		return fmt.Errorf("%v %v with grant %d: it must not have one", e.Op, e.Phase, e.Grant)
	}
	return nil
}
