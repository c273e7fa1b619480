package history

import "fmt"

// Op is the operation of an event.
type Op uint8

// The operations of a history.
const (
	// opInvalid is the zero value, which no valid event has.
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
	// OpRead (ok or fail) reads the resource that the lock protects. The resource is a counter, and
	// Value is the value that was read. The event is recorded at the instant at which the resource
	// accepted or rejected the access. Fenced says whether the resource compared tokens.
	OpRead
	// OpWrite (ok or fail) is like OpRead, but writes Value. A holder writes v after it has read
	// v-1.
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
	// OpStore sets the data stored with the lock to Value: invoke when the holder passes the value
	// to the lock, which persists it with a later write, and ok when the lock confirms that the
	// value is stored.
	OpStore

	// OpFault records an injected Fault: invoke when the fault fires, and ok when it ends. Client is
	// its target, or 0 for the server. The event belongs to no process. In every kind of run, the
	// checker uses it to decide whether a failure has an excuse.
	OpFault

	// The remaining operations belong to no process either. Lockproof records them only in probes.

	// OpStall (invoke, then ok) is a time in which the server answered nobody, although no fault
	// was active. Client is 0. Lockproof itself records Params.Unanswered instead.
	OpStall
	// OpStart (info) records that the client's new process has reached the server. For a replica,
	// and after a crash in a random run, it records that the process has started.
	OpStart
	// OpRequest (info) records that the client sent a request. Lock is set if the request names the
	// lock. For a replica, the event records that the server got a request of the replica's lock,
	// and TTL is the lease that the request states. In an application with tasks, the event records
	// that the replica claimed or acknowledged Task; see Options.Claims and Options.Acknowledges.
	OpRequest
	// OpExtend is a manual renewal of Grant: invoke, then ok, fail, or info if the lease has no
	// such call. The next three operations have the same phases.
	OpExtend
	// OpReenter is a reentrant acquire by the holder of Grant.
	OpReenter
	// OpLeave releases a reentrant acquire of Grant.
	OpLeave
	// OpDowngrade turns Grant into a shared grant. Its effect is also recorded as a release and an
	// acquire.
	OpDowngrade
	// OpRepeat repeats the failed release of Grant: invoke, then ok, fail or info, as for OpRelease.
	OpRepeat
	// OpCancel (info) records that the caller canceled its call on Grant.
	OpCancel
	// OpWork (info) records a unit of work of a replica: something that only the holder of the lock
	// may do. Detail has its text.
	OpWork
	// OpOutput (info) records a line of a replica's output that is not a unit of work. Detail has
	// the line.
	OpOutput
	// OpClaim records that a replica wrote the record of Lock: ok, or info if the outcome is
	// unknown. TTL is the lease that the replica took, or 0 if it left the lock free. The claim of a
	// task is not an OpClaim, but an OpRequest.
	OpClaim
	// OpExit records the end of a replica's process: ok for status 0, fail for any other status,
	// and info if the process was killed.
	OpExit
	// OpSubmit (info) records that the load, which is the program that submits tasks, has submitted
	// Task. Client is 0.
	OpSubmit
	// OpTask records that a replica has begun Task (invoke), or is done with it (ok). If Lockproof times
	// the task, it may also end with an error (fail), or because the replica stopped waiting for it (info).
	OpTask
	// OpDrain (invoke, then ok) is a time without faults in which the load is paused, so that all
	// tasks can finish. Client is 0.
	OpDrain
	// OpSkip (info) records that the script could not test what it was meant to. Detail says why.
	// A random run may have it too.
	OpSkip
	// OpExpect records the result of a call for which a race file expects one: ok if it is the expected
	// result, and otherwise fail. Detail quotes the step and the result.
	OpExpect
)

// OfProbe reports whether o is OpFault, or one of the operations that Lockproof records only in
// probes. The events of these operations belong to no process.
func (o Op) OfProbe() bool { return OpFault <= o && o <= OpExpect }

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
	OpTask:      {"task", anyPhase, nothing},
	OpDrain:     {"drain", invokeOrOK, nothing},
	OpSkip:      {"skip", infoOnly, nothing},
	OpExpect:    {"expect", okOrFail, nothing},
}

// A reference is what the events of an operation must name.
type reference uint8

const (
	nothing reference = iota
	aLock
	aGrant // and also the lock of the grant
)

// String returns the name of o in a file, such as "acquire".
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
	// PhaseInvalid is the zero value, which no valid event has.
	PhaseInvalid Phase = iota
	// Invoke is the beginning of an operation.
	Invoke
	// OK means that the operation has succeeded.
	OK
	// Fail means that the operation has certainly not taken effect.
	Fail
	// Info means that the outcome of the operation is unknown. It is also the phase of most events
	// that are not calls, such as a crash.
	Info
)

var phaseNames = [...]string{"invalid", "invoke", "ok", "fail", "info"}

// String returns the name of p in a file, such as "invoke".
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
	// Exclusive admits no other holder of the same permit.
	Exclusive Mode = iota
	// Shared admits other shared holders, as a read lock does.
	Shared
)

// Excludes reports whether two holders with the modes m and other cannot share a permit. A lock has
// one permit, unless it is a semaphore; see Promises.Holders.
func (m Mode) Excludes(other Mode) bool { return m == Exclusive || other == Exclusive }

// String returns "exclusive" or "shared".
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
