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
	// (definitely not granted; Holder is the current holder, if the lock reported one) or info
	// (outcome unknown).
	OpAcquire
	// OpRenew renews Grant: invoke, then ok, fail or info.
	OpRenew
	// OpRelease releases Grant: invoke, then ok, fail (the client no longer held the lock) or
	// info. The client stops believing that it holds the lock at the invoke.
	OpRelease
	// OpExpire (info) records that Grant expired by the client's own clock.
	OpExpire
	// OpLost (info) records that the lock notified the client of the loss of Grant.
	OpLost
	// OpCrash (info) records that the client crashed. All its processes stop, with their open
	// operations, and it no longer believes that it holds any lock.
	OpCrash
	// OpRead and OpWrite (ok or fail) access the protected resource, and are recorded at the
	// instant the resource accepted or rejected them. Fenced says whether it compared tokens. The
	// resource is a counter: Value is the value read or written, and a write of v follows a read
	// of v-1.
	OpRead
	OpWrite
	// OpResume (info) records that the client considers Grant valid again after an OpExpire
	// or an OpLost.
	OpResume
	// OpGiveUp (info) records that the caller abandoned this process's open acquire of Lock: it
	// cancelled the context, reached its wait limit, or closed the client.
	OpGiveUp
	// OpAsk (ok) queries the remaining validity of Grant. Value is the result in nanoseconds on
	// the client's clock; 0 or less means not valid.
	OpAsk
	// OpInspect queries the holder of Lock without acquiring it: invoke, then ok (Holder is 1 +
	// the holder's client index, or 0 if the lock is reported free), fail or info.
	OpInspect
	// OpTamper (info) records that something other than a client modified or deleted the record
	// of Lock. Any current grant may be lost from then on.
	OpTamper
	// OpClose closes the process's client: invoke, then ok, fail or info. It abandons every open
	// acquire of the client. Its effect on the client's grants is recorded as releases.
	OpClose
	// OpLoad (ok) records that the holder of Grant read Value from the data stored with the lock.
	OpLoad
	// OpStore sets that data to Value: invoke when the holder passes it to the lock, which
	// persists it with a later write, and ok when the lock confirms that it is stored.
	OpStore

	// The remaining operations occur only in probes; see [Op.OfProbe]. They belong to no process.

	// OpDelay, OpCut, OpPause and OpSkew are faults of a client: invoke when one fires, and ok when it
	// ends. A delay holds messages back, and loses none. A cut loses or rejects messages, or breaks a
	// connection. A pause stops the process, and a skew offsets its wall clock.
	OpDelay
	OpCut
	OpPause
	OpSkew
	// OpOutage and OpBreach are likewise faults of the server, and have no client. In a breach the server
	// breaks its contract: its clock jumps, or it loses writes.
	OpOutage
	OpBreach
	// OpStall (invoke, then ok) is a time in which the server answered nobody, with no fault active.
	OpStall
	// OpStart (info) records that the client's new process has reached the server, or that a replica's has started.
	OpStart
	// OpRequest (info) records that the client sent a request. Lock is set if the request names it. For a replica
	// it records that the server got a request of its lock, and Value is the lease that this states, in nanoseconds.
	OpRequest
	// OpExtend, OpReenter, OpLeave and OpDowngrade are calls on Grant: invoke, then ok, fail, or info if
	// the lease has no such call. They are a manual renewal, a reentrant acquire, its release, and a
	// downgrade, whose effect is also recorded as a release and an acquire.
	OpExtend
	OpReenter
	OpLeave
	OpDowngrade
	// OpRepeat repeats the failed release of Grant: invoke, then ok, fail or info, as for OpRelease.
	OpRepeat
	// OpCancel (info) records that the caller canceled its call on Grant.
	OpCancel
	// OpWork and OpOutput (info) are a unit of work and any other line of output of a replica: a client that is an
	// unmodified program. Detail has the text.
	OpWork
	OpOutput
	// OpClaim records that a replica wrote the record of Lock: ok, or info if the outcome is unknown. Value is the
	// lease that it took, in nanoseconds, or 0 if it left the lock free.
	OpClaim
	// OpTerminate is a fault like OpPause: the replica's main process gets a signal at the invoke, and is killed by the ok.
	OpTerminate
	// OpExit records the end of a replica's process: ok for status 0, fail for any other, and info if it was killed.
	OpExit
	// OpSkip (info) records that the script could not test what it was meant to. Detail says why.
	OpSkip
)

// OfProbe reports whether o occurs only in probes. The checks of a lock's promises ignore such events.
func (o Op) OfProbe() bool { return OpDelay <= o && o <= OpSkip }

var opNames = [...]string{"invalid", "acquire", "renew", "release", "expire", "lost", "crash", "read", "write",
	"resume", "give-up", "ask", "inspect", "tamper", "close", "load", "store",
	"delay", "cut", "pause", "skew", "outage", "breach", "stall", "start", "request", "extend", "reenter", "leave",
	"downgrade", "repeat", "cancel", "work", "output", "claim", "terminate", "exit", "skip"}

func (o Op) String() string {
	if int(o) < len(opNames) {
		return opNames[o]
	}
	return fmt.Sprintf("op(%d)", uint8(o))
}

// Phase is the stage of an operation that an event records: Jepsen's :type.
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

// Excludes reports whether two holders with these modes cannot share a permit.
func (m Mode) Excludes(other Mode) bool { return m == Exclusive || other == Exclusive }

func (m Mode) String() string {
	if m == Shared {
		return "shared"
	}
	return "exclusive"
}

// Events is the history of one run, ordered by true time (as opposed to any client's clock).
type Events []Event

// Event is one entry of a history.
type Event struct {
	// At is the true time in nanoseconds since the start of the run.
	At int64
	// Since is an optional earlier true time; its meaning depends on the event.
	//   - On the ok of an acquire or renew: when the successful request was sent, if known to be
	//     after the invoke (a waiting acquire sends many). The lease starts then. 0 means the
	//     invoke.
	//   - On the ok of an ask: when the query began. 0 means At.
	//   - On a loss: the last time the holder had definitely not been notified; At is the first time
	//     it definitely had. 0 means that it was notified at At.
	Since int64
	// Until is optional on the info of an acquire or release. It is the true time by which the
	// in-doubt write was applied, if at all. Negative means never applied. 0 means unknown: the
	// write may be applied at any later time, but excuses the early end of other grants for a
	// limited time only (docs/reference/evidence.md).
	Until int64
	// Client is the index of the client.
	Client int
	// Process identifies a sequence of operations of one client. As in Jepsen, the client
	// continues as a new process after an unknown outcome or a crash.
	Process int
	// Lock is the name of the lock.
	Lock string
	// Token is the fencing token of the grant; 0 if the lock has none.
	Token uint64
	// Grant numbers the successful acquires of a run from 1. It is 0 on the invoke and fail
	// of an acquire, and set on all events that refer to a grant.
	Grant int64
	// Holder is set on the fail of an acquire and the ok of an inspect. It is 1 + the index of
	// the client reported as the holder, or 0 if none was reported.
	Holder int
	// Value is set for OpRead, OpWrite, OpAsk, OpLoad and OpStore. On an acquire that failed
	// because the lock is held, it is the reported time until the lease expires unless renewed,
	// in nanoseconds on the client's clock. On the ok of a shared acquire that is a downgrade, it
	// is the token of the exclusive grant that it replaces.
	Value int64
	// Detail is free text. Checkers may quote it, but no verdict depends on it.
	Detail string
	// Requests is set on the return of an acquire, renew or release: the number of requests
	// that the call sent to the store, or 0 if unknown, or if the server was too slow to time the call.
	Requests int32
	// The one-byte fields are grouped to save memory: there may be a million events.
	Op     Op
	Phase  Phase
	Mode   Mode
	Fenced bool
	// Held, on the fail or info of an acquire, means that another client holds the lock.
	Held bool
	// Refused, on the fail or info of a call, means that the store rejected a request with a
	// non-retryable error, such as permission denied.
	Refused bool
	// Unsure, on the fail of an acquire, means that one of its writes is in doubt: neither that
	// write nor any later request got a response.
	Unsure bool
	// Limit, on a give-up, means that the acquire reached its wait limit. On the fail or info of
	// an acquire it means that the lock gave that as the reason, and on its invoke that it has one.
	Limit bool
	// Try, on the invoke of an acquire, means that it does not wait if the lock is held.
	Try bool
	// Renews, on the ok of an acquire, means that the lock renews the grant automatically. On the
	// invoke of a renew it marks such an automatic renewal.
	Renews bool
}

// String formats the event as one line with its time and client.
//
//	39.801s c2 acquired lock-0 (grant 14, token 14)
func (e Event) String() string {
	if e.Op == OpTamper { // has no client
		return humanize.Exact(e.At) + " " + e.Text()
	}
	return humanize.Exact(e.At) + " c" + strconv.Itoa(e.Client) + " " + e.Text()
}

// Text describes the event without its time and client.
func (e *Event) Text() string {
	text := e.describe()
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}

func (e *Event) describe() string {
	grant := "grant " + strconv.FormatInt(e.Grant, 10)
	switch e.Op {
	case OpAcquire:
		return e.describeAcquire()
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
		return e.describeAccess()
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
		return "external modification of the record of " + e.Lock
	case OpClose:
		return e.byPhase("closes its client", "closed its client", "failed to close its client", "closing of its client")
	}
	return fmt.Sprintf("%v %v %s", e.Op, e.Phase, e.Lock)
}

func (e *Event) describeAcquire() string {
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

// describeAccess describes an access to the protected resource.
func (e *Event) describeAccess() string {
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

// byPhase selects the text for the event's phase. what names the operation if its outcome is
// unknown.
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

// Validate returns an error if a field of e is out of range or not allowed for its operation and
// phase. linearizability.Validate checks a whole history.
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
	case e.Lock == "" && e.Op != OpCrash && e.Op != OpClose && !e.Op.OfProbe():
		return errors.New("lock is missing")
	case len(e.Lock) > maxLockLen:
		return fmt.Errorf("lock name is longer than %d bytes", maxLockLen)
	case !utf8.ValidString(e.Lock):
		return errors.New("lock name is not UTF-8")
	}
	if err := e.checkPhase(); err != nil {
		return err
	}
	return e.checkOptional()
}

func (e *Event) checkPhase() error {
	if e.Phase <= PhaseInvalid || e.Phase > Info {
		return fmt.Errorf("unknown phase %d", e.Phase)
	}
	granted := e.Grant > 0
	switch e.Op {
	case OpAcquire:
		if granted != (e.Phase == OK) {
			return fmt.Errorf("acquire %v with grant %d: grant must be set on the ok, and only there", e.Phase, e.Grant)
		}
		return nil
	case OpRenew, OpRelease, OpExtend, OpReenter, OpLeave, OpDowngrade, OpRepeat:
	case OpDelay, OpCut, OpPause, OpSkew, OpOutage, OpBreach, OpStall, OpTerminate:
		if e.Phase != Invoke && e.Phase != OK {
			return fmt.Errorf("%v %v: phase must be invoke or ok", e.Op, e.Phase)
		}
		return e.checkNoGrant()
	case OpExpire, OpLost, OpResume, OpCancel:
		if e.Phase != Info {
			return fmt.Errorf("%v %v: phase must be info", e.Op, e.Phase)
		}
	case OpCrash, OpGiveUp, OpTamper, OpStart, OpRequest, OpSkip, OpWork, OpOutput:
		if e.Phase != Info {
			return fmt.Errorf("%v %v: phase must be info", e.Op, e.Phase)
		}
		return e.checkNoGrant()
	case OpClaim, OpExit:
		if e.Phase == Invoke {
			return fmt.Errorf("%v invoke: phase must be ok, fail or info", e.Op)
		}
		return e.checkNoGrant()
	case OpInspect, OpClose:
		return e.checkNoGrant()
	case OpAsk, OpLoad:
		if e.Phase != OK {
			return fmt.Errorf("%v %v: phase must be ok", e.Op, e.Phase)
		}
	case OpStore:
		if e.Phase != Invoke && e.Phase != OK {
			return fmt.Errorf("store %v: phase must be invoke or ok", e.Phase)
		}
	case OpRead, OpWrite:
		if e.Phase != OK && e.Phase != Fail {
			return fmt.Errorf("%v %v: phase must be ok or fail", e.Op, e.Phase)
		}
	default:
		return fmt.Errorf("unknown op %d", e.Op)
	}
	if !granted {
		return fmt.Errorf("%v without a grant", e.Op)
	}
	return nil
}

// checkOptional checks the fields that only some events may set.
func (e *Event) checkOptional() error {
	if e.Holder != 0 && (e.Op != OpAcquire || e.Phase != Fail) && (e.Op != OpInspect || e.Phase != OK) {
		return fmt.Errorf("%v %v: holder is only valid on acquire fail and inspect ok", e.Op, e.Phase)
	}
	if e.Since != 0 && e.Op != OpLost && (e.Phase != OK || e.Op != OpAcquire && e.Op != OpRenew && e.Op != OpAsk) {
		return fmt.Errorf("%v %v: since is only valid on lost and on the ok of acquire, renew and ask", e.Op, e.Phase)
	}
	if e.Since < 0 || e.Since > e.At {
		return fmt.Errorf("since %d is not between 0 and at", e.Since)
	}
	if e.Until != 0 && (e.Phase != Info || e.Op != OpAcquire && e.Op != OpRelease && e.Op != OpRenew) {
		return fmt.Errorf("%v %v: until is only valid on the info of acquire, renew and release", e.Op, e.Phase)
	}
	if e.Until > maxTime || e.Until < -1 {
		return fmt.Errorf("until %d is out of range", e.Until)
	}
	access := e.Op == OpRead || e.Op == OpWrite
	valued := access || e.Op == OpAsk || e.Op == OpLoad || e.Op == OpStore || e.Op == OpRequest || e.Op == OpClaim ||
		e.Op == OpAcquire && (e.Phase == Fail || e.Phase == OK && e.Mode == Shared)
	if e.Fenced && !access || e.Value != 0 && !valued {
		return fmt.Errorf("%v: fenced is only valid on read and write, value also on ask, load, store, request, claim, acquire fail and a downgrade", e.Op)
	}
	call := e.Op == OpAcquire || e.Op == OpRenew || e.Op == OpRelease || e.Op == OpInspect || e.Op == OpClose
	switch {
	case e.Requests < 0 || e.Requests != 0 && (!call || e.Phase == Invoke):
		return fmt.Errorf("%v %v: requests %d must not be negative, and is only valid on the return of a call", e.Op, e.Phase, e.Requests)
	case e.Held && (e.Op != OpAcquire || e.Phase != Fail && e.Phase != Info):
		return fmt.Errorf("%v %v: held is only valid on acquire fail and info", e.Op, e.Phase)
	case e.Refused && (!call || e.Phase != Fail && e.Phase != Info):
		return fmt.Errorf("%v %v: refused is only valid on the fail or info of a call", e.Op, e.Phase)
	case e.Unsure && (e.Op != OpAcquire || e.Phase != Fail):
		return fmt.Errorf("%v %v: unsure is only valid on acquire fail", e.Op, e.Phase)
	case e.Limit && e.Op != OpGiveUp && (e.Op != OpAcquire || e.Phase == OK):
		return fmt.Errorf("%v %v: limit is only valid on give-up and on an acquire other than ok", e.Op, e.Phase)
	case e.Try && (e.Op != OpAcquire || e.Phase != Invoke):
		return fmt.Errorf("%v %v: try is only valid on acquire invoke", e.Op, e.Phase)
	case e.Renews && (e.Op != OpAcquire || e.Phase != OK) && (e.Op != OpRenew || e.Phase != Invoke):
		return fmt.Errorf("%v %v: renews is only valid on acquire ok and renew invoke", e.Op, e.Phase)
	}
	return nil
}

// checkNoGrant returns an error if an event other than a crash has a grant.
func (e *Event) checkNoGrant() error {
	if e.Grant > 0 && e.Op != OpCrash {
		return fmt.Errorf("%v %v with grant %d: grant must not be set", e.Op, e.Phase, e.Grant)
	}
	return nil
}
