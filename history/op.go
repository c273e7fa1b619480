package history

import "fmt"

// Op is the operation of an event.
type Op uint8

// The operations of a history.
const (
	opInvalid Op = iota
	// OpAcquire requests the lock: invoke, then ok (granted, with Token and Grant), fail
	// (definitely not granted; Holder is the current holder, if the lock reported one) or info
	// (outcome unknown).
	OpAcquire
	// OpRenew renews Grant: invoke, then ok, fail or info.
	OpRenew
	// OpRelease releases Grant: invoke, then ok, fail (the client no longer held the lock) or
	// info. The hold ends at the invoke.
	OpRelease
	// OpExpire (info) records that Grant expired by the client's own clock.
	OpExpire
	// OpLost (info) records that the lock notified the client of the loss of Grant.
	OpLost
	// OpCrash (info) records that the client crashed. All its processes stop, with their open
	// operations, and all its holds end.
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
	// OpAsk (ok) queries the remaining validity of Grant. TTL is the answer: 0 or less if the
	// lease is not valid, and 1ns if it is valid for an unknown time.
	OpAsk
	// OpInspect queries the holder of Lock without acquiring it: invoke, then ok (Holder is nil
	// if the lock is reported free), fail or info.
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

	// OpFault records an injected Fault: invoke when it fires, and ok when it ends. Client is its
	// target, or 0 for the server. It belongs to no process, and is an excuse only in a probe.
	OpFault

	// The remaining operations occur only in probes, and belong to no process.

	// OpStall (invoke, then ok) is a time in which the server answered nobody, with no fault active.
	OpStall
	// OpStart (info) records that the client's new process has reached the server, or that a replica's has started.
	OpStart
	// OpRequest (info) records that the client sent a request. Lock is set if the request names it. For a replica
	// it records that the server got a request of its lock, and TTL is the lease that the request states.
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
	// OpClaim records that a replica wrote the record of Lock: ok, or info if the outcome is unknown. TTL is the
	// lease that it took, or 0 if it left the lock free.
	OpClaim
	// OpExit records the end of a replica's process: ok for status 0, fail for any other, and info if it was killed.
	OpExit
	// OpSubmit (info) records that the load has submitted Task. Its client is 0.
	OpSubmit
	// OpTask records that a replica has begun Task (invoke), or is done with it (ok).
	OpTask
	// OpDrain (invoke, then ok) is a time without faults in which the load is paused, so that all tasks can finish. Its client is 0.
	OpDrain
	// OpSkip (info) records that the script could not test what it was meant to. Detail says why.
	OpSkip
)

// OfProbe reports whether o matters only to the verdict of a probe.
func (o Op) OfProbe() bool { return OpFault <= o && o <= OpSkip }

// ops has the name of each operation, the phases that it may have, and what its events must refer to.
var ops = [...]struct {
	name   string
	phases phaseSet
	needs  reference
}{
	opInvalid:   {name: "invalid"},
	OpAcquire:   {"acquire", anyPhase, aLock},
	OpRenew:     {"renew", anyPhase, aGrant},
	OpRelease:   {"release", anyPhase, aGrant},
	OpExpire:    {"expire", infoOnly, aGrant},
	OpLost:      {"lost", infoOnly, aGrant},
	OpCrash:     {"crash", infoOnly, nothing},
	OpRead:      {"read", okOrFail, aGrant},
	OpWrite:     {"write", okOrFail, aGrant},
	OpResume:    {"resume", infoOnly, aGrant},
	OpGiveUp:    {"give-up", infoOnly, aLock},
	OpAsk:       {"ask", okOnly, aGrant},
	OpInspect:   {"inspect", anyPhase, aLock},
	OpTamper:    {"tamper", infoOnly, aLock},
	OpClose:     {"close", anyPhase, nothing},
	OpLoad:      {"load", okOnly, aGrant},
	OpStore:     {"store", invokeOrOK, aGrant},
	OpFault:     {"fault", invokeOrOK, nothing},
	OpStall:     {"stall", invokeOrOK, nothing},
	OpStart:     {"start", infoOnly, nothing},
	OpRequest:   {"request", infoOnly, nothing},
	OpExtend:    {"extend", anyPhase, aGrant},
	OpReenter:   {"reenter", anyPhase, aGrant},
	OpLeave:     {"leave", anyPhase, aGrant},
	OpDowngrade: {"downgrade", anyPhase, aGrant},
	OpRepeat:    {"repeat", anyPhase, aGrant},
	OpCancel:    {"cancel", infoOnly, aGrant},
	OpWork:      {"work", infoOnly, nothing},
	OpOutput:    {"output", infoOnly, nothing},
	OpClaim:     {"claim", anyResult, nothing},
	OpExit:      {"exit", anyResult, nothing},
	OpSubmit:    {"submit", infoOnly, nothing},
	OpTask:      {"task", invokeOrOK, nothing},
	OpDrain:     {"drain", invokeOrOK, nothing},
	OpSkip:      {"skip", infoOnly, nothing},
}

// A reference is what the events of an operation must name.
type reference uint8

const (
	nothing reference = iota
	aLock
	aGrant // and its lock
)

func (o Op) String() string {
	if int(o) < len(ops) {
		return ops[o].name
	}
	return fmt.Sprintf("op(%d)", uint8(o))
}

// MarshalText returns the name of o.
func (o Op) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (o *Op) UnmarshalText(b []byte) error { return parseName(o, "op", b, OpAcquire, Op(len(ops)-1)) }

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

// MarshalText returns the name of p.
func (p Phase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (p *Phase) UnmarshalText(b []byte) error { return parseName(p, "phase", b, Invoke, Info) }

// A phaseSet has a bit for each phase.
type phaseSet uint8

const (
	invokeOnly phaseSet = 1 << Invoke
	okOnly     phaseSet = 1 << OK
	failOnly   phaseSet = 1 << Fail
	infoOnly   phaseSet = 1 << Info

	invokeOrOK = invokeOnly | okOnly
	okOrFail   = okOnly | failOnly
	failOrInfo = failOnly | infoOnly
	anyResult  = okOnly | failOrInfo
	anyPhase   = invokeOnly | anyResult
)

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

// MarshalText returns the name of m.
func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (m *Mode) UnmarshalText(b []byte) error { return parseName(m, "mode", b, Exclusive, Shared) }
