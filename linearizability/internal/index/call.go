package index

import (
	"cmp"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A Call is one operation of a client, such as an acquire or a release.
type Call struct {
	// Span lasts from the invoke until the call returns or its client crashes. Span.To is Never if
	// neither happens.
	Span
	// Op, Mode, Try, Client and Lock are copied from the event that invoked the call.
	Op     history.Op
	Mode   history.Mode
	Try    bool
	Client int
	Lock   string
	// Grant is the ID of the grant that the call acts on, as a renewal or a release does. It is 0
	// for other calls, including acquires.
	Grant int64
	// Began and Ended are the positions of the events at which the call began and ended. Ended is -1
	// if the call never ended.
	Began, Ended int
	// Finished is Span.To, or the end of the history if that is earlier.
	Finished time.Duration
	// Result is the event with which the call returned. It is never nil: if the call did not
	// return, Result points to an empty event.
	Result *history.Event
	// Canceled is when the caller first canceled the call or closed the client, or Never.
	Canceled time.Duration
	// GiveUpEvent is the event that tells an acquire to stop waiting. It is -1 if there is none.
	// Otherwise it is, in order of preference:
	//
	//   - the event at which the caller gave up (history.OpGiveUp);
	//   - the last close of the client during the acquire;
	//   - the invoke of the acquire itself, if the caller had already closed the client, because an
	//     acquire with a closed client must not wait at all.
	GiveUpEvent int
	// Revived marks a made-up Call that stands for a delayed request of an acquire. With some locks,
	// such a request can take the lock again after the acquire has returned (see Index.addRevivals
	// for an example). The made-up Call is a copy of the acquire, except that its outcome is unknown.
	// It appears only in Lock.Attempts.
	Revived bool

	// process is the history.Event.Process of the call, which identifies a sequence of calls that
	// do not overlap. It is not a process of the operating system.
	process int
	// settled is the last time at which the call may take effect. Index.settleCalls sets it for releases,
	// and for the calls in Lock.Attempts that are in doubt. It is -1 if the call cannot have had an
	// effect.
	settled time.Duration
}

// These placeholders stand for what did not happen, so that the rules need no checks for nil. They
// are recognized by their addresses, and must never be modified.
var (
	// noResult is the Result of a call that did not return.
	noResult history.Event
	// noCall is a call that was never made, such as the Release of a grant that was not released.
	noCall = Call{Span: Span{Never, Never}, Began: -1, Ended: -1, Result: &noResult, settled: -1}
)

// callNames has an entry for each call that the script of a probe can make. The value is the name
// of the call in messages.
var callNames = map[history.Op]string{
	history.OpAcquire: "acquire", history.OpRelease: "release", history.OpClose: "close", history.OpExtend: "renewal",
	history.OpReenter: "reentrant acquire", history.OpLeave: "inner release", history.OpDowngrade: "downgrade",
	history.OpRepeat: "repeated release",
}

// Name returns the name of k for a message, or "" if k is not a call that a script can make.
func (k *Call) Name() string { return callNames[k.Op] }

// Waits reports whether k is a blocking acquire.
func (k *Call) Waits() bool { return k.Op == history.OpAcquire && !k.Try }

// Returned reports whether k has a result.
func (k *Call) Returned() bool { return k.Result != &noResult }

// Succeeded reports whether k returned without an error.
func (k *Call) Succeeded() bool { return k.Result.Phase == history.OK }

// Refused reports whether k is an acquire that found the lock held by another client, or that
// reached its wait limit.
func (k *Call) Refused() bool { return k.Result.Held || k.Result.TimedOut }

// Failed reports whether k returned an error. A refusal (see Refused) does not count as an error.
// Nor does the answer that the library does not support a manual renewal or a reentrant acquire. A
// history records that answer with the phase Info.
func (k *Call) Failed() bool {
	optional := k.Op == history.OpExtend || k.Op == history.OpReenter
	unsupported := optional && k.Result.Phase == history.Info
	answered := k.Succeeded() || k.Refused() || unsupported
	return k.Returned() && !answered
}

// Phase returns the phase of the result of k: OK, Fail or Info. It returns Invoke if k did not
// return, and PhaseInvalid if k was never made.
func (k *Call) Phase() history.Phase {
	if k != &noCall && !k.Returned() {
		return history.Invoke
	}
	return k.Result.Phase
}

// InDoubt reports whether k was made and its outcome is unknown.
func (k *Call) InDoubt() bool { return k.Phase() == history.Invoke || k.Phase() == history.Info }

// ReturnedAt returns when k returned, or Never if it did not. If the client crashed during k, the
// result is Never, whereas k.To is the time of the crash.
func (k *Call) ReturnedAt() time.Duration {
	if !k.Returned() {
		return Never
	}
	return k.To
}

// NotAfter returns the latest time at which a call in doubt can have taken effect, as recorded in
// its result. It returns 0 if the history records no such bound.
func (k *Call) NotAfter() time.Duration { return time.Duration(k.Result.NotAfter) }

// AppliedBy is like NotAfter. But if the history records no bound, AppliedBy returns the time at
// which k settled, after which the checker assumes that k has no effect. That is about one ttl
// after the caller stopped waiting, or later if the client was disturbed.
func (k *Call) AppliedBy() time.Duration { return cmp.Or(k.NotAfter(), k.settled) }

// Holder returns the client that the result of k named as the lock's holder, or -1 if it named
// none.
func (k *Call) Holder() int { return *cmp.Or(k.Result.Holder, new(-1)) }
