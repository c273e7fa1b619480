package index

import (
	"cmp"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A Call is one operation, from its invoke until it returns or its client crashes. To is Never if neither happens.
type Call struct {
	Span
	Op     history.Op
	Mode   history.Mode
	Try    bool
	Client int
	Lock   string
	// Grant is the number of the grant that it is a call on, or 0.
	Grant int64
	// Began and Ended are the events at From and To.
	Began, Ended int
	// Finished is To, or the end of the history if that is earlier.
	Finished time.Duration
	// Result is its return, or an empty event if it has none.
	Result *history.Event
	// Canceled is when its caller first canceled it or closed the client, or Never.
	Canceled time.Duration
	// GiveUpEvent is the event from which an acquire has to return: its give-up, or else the last
	// close of its client.
	GiveUpEvent int
	// Revived means that this is no call of the history. It stands for the late requests of a disturbed
	// acquire, which may take effect whatever that acquire returned. See history.Cleanup.
	Revived bool

	process int
	settled time.Duration // the last time at which it may take effect
}

// noResult and noCall stand for what did not happen, and are never modified.
var (
	noResult history.Event
	noCall   = Call{Span: Span{Never, Never}, Began: -1, Ended: -1, Result: &noResult, settled: -1}
)

// callNames names the calls that a script makes.
var callNames = map[history.Op]string{
	history.OpAcquire: "acquire", history.OpRelease: "release", history.OpClose: "close", history.OpExtend: "renewal",
	history.OpReenter: "reentrant acquire", history.OpLeave: "inner release", history.OpDowngrade: "downgrade",
	history.OpRepeat: "repeated release",
}

// Name returns the name of k in a sentence.
func (k *Call) Name() string { return callNames[k.Op] }

// Waits reports whether k is a blocking acquire.
func (k *Call) Waits() bool { return k.Op == history.OpAcquire && !k.Try }

// Returned reports whether k has a result.
func (k *Call) Returned() bool { return k.Result != &noResult }

// Succeeded reports whether k returned without an error.
func (k *Call) Succeeded() bool { return k.Result.Phase == history.OK }

// Refused reports whether k was told that another client holds the lock.
func (k *Call) Refused() bool { return k.Result.Held || k.Result.TimedOut }

// Failed reports whether k returned an error, other than a refusal or that the lock has no such call.
func (k *Call) Failed() bool {
	optional := k.Op == history.OpExtend || k.Op == history.OpReenter
	unsupported := optional && k.Result.Phase == history.Info
	answered := k.Succeeded() || k.Refused() || unsupported
	return k.Returned() && !answered
}

// Phase returns the phase of the last event of k, or PhaseInvalid if it was never made.
func (k *Call) Phase() history.Phase {
	if k != &noCall && !k.Returned() {
		return history.Invoke
	}
	return k.Result.Phase
}

// InDoubt reports whether k was made and its outcome is unknown.
func (k *Call) InDoubt() bool { return k.Phase() == history.Invoke || k.Phase() == history.Info }

// ReturnedAt returns the time of its result, or Never.
func (k *Call) ReturnedAt() time.Duration {
	if !k.Returned() {
		return Never
	}
	return k.To
}

// NotAfter returns the time by which a call in doubt is known to have taken effect, if it did, or 0.
func (k *Call) NotAfter() time.Duration { return time.Duration(k.Result.NotAfter) }

// AppliedBy is like NotAfter, but defaults to the time at which the call has settled.
func (k *Call) AppliedBy() time.Duration { return cmp.Or(k.NotAfter(), k.settled) }

// Holder returns the client that k reported as the holder, or -1.
func (k *Call) Holder() int { return *cmp.Or(k.Result.Holder, new(-1)) }
