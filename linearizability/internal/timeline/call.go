package timeline

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// A Call is an operation of a script, from its invoke to its return. To is Never if it did not end.
type Call struct {
	Span
	Op     history.Op
	Client int
	Lock   string
	Grant  int64 // that it is a call on
	Try    bool
	// GaveUp is when its caller canceled it or closed the client, or Never.
	GaveUp time.Duration
	// Result is its return, or the zero Event if it is open or was ended by a crash.
	Result history.Event

	process int
}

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
func (k *Call) Returned() bool { return k.Result.Op == k.Op }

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

// CallsOn returns the calls with an operation on the grant of h.
func (t *Timeline) CallsOn(h *Hold, op history.Op) []*Call {
	return slices.DeleteFunc(slices.Clone(t.byGrant[h.Grant]), func(k *Call) bool { return k.Op != op })
}

// LastSuccess returns the last call of CallsOn that had succeeded by a time, or nil.
func (t *Timeline) LastSuccess(h *Hold, op history.Op, by time.Duration) *Call {
	for _, k := range slices.Backward(t.CallsOn(h, op)) {
		if k.Succeeded() && k.To <= by {
			return k
		}
	}
	return nil
}

// readProbe reads the calls, faults and requests.
func (t *Timeline) readProbe() {
	t.requests, t.byGrant = map[int][]history.Event{}, map[int64][]*Call{}
	var open []*Call
	for _, e := range t.Index.Events {
		open = slices.DeleteFunc(open, func(k *Call) bool { return k.Client == e.Client && k.endsWith(e) })
		releases := e.Op == history.OpClaim && e.Phase == history.OK && e.TTL == 0
		switch {
		case e.Op == history.OpRequest, releases:
			t.requests[e.Client] = append(t.requests[e.Client], e)
		case callNames[e.Op] == "":
			t.readFault(e)
		case e.Phase == history.Invoke:
			k := &Call{
				Span: Span{time.Duration(e.At), Never}, Op: e.Op, Client: e.Client, Lock: e.Lock, Grant: e.Grant,
				Try: e.Try, GaveUp: Never, process: e.Process,
			}
			if slices.ContainsFunc(open, func(o *Call) bool { return o.Op == history.OpClose && o.Client == k.Client }) {
				k.GaveUp = k.From
			}
			open, t.Calls = append(open, k), append(t.Calls, k)
			if k.Grant != 0 {
				t.byGrant[k.Grant] = append(t.byGrant[k.Grant], k)
			}
		}
	}
}

// endsWith applies an event of its client to an open call, and reports whether that ends it.
func (k *Call) endsWith(e history.Event) bool {
	at := time.Duration(e.At)
	own := k.Lock == e.Lock && (k.Op.OfProbe() || k.process == e.Process)
	returns := own && e.Op == k.Op && e.Phase != history.Invoke
	switch {
	case returns:
		k.To, k.Result = at, e
	case e.Op == history.OpCrash:
		k.To = at
	case e.Op == history.OpGiveUp && own,
		e.Op == history.OpCancel && e.Grant == k.Grant,
		e.Op == history.OpClose && e.Phase == history.Invoke:
		k.GaveUp = min(k.GaveUp, at)
	}
	return k.To != Never
}
