package linearizability

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// call is one operation from its invoke to its return.
type call struct {
	at, ret int32 // events; ret is -1 if it did not return
	gaveUp  int32 // the event at which the caller gave up an acquire, -1 if it did not
}

// closeCall is the invoke of a close.
type closeCall struct {
	at      int32 // event, -1 if there was none
	process int
}

// openCalls are the inspects and closes in progress. There are few at a time.
type openCalls struct {
	events  []int32
	clients []int
}

func (o *openCalls) reset() { o.events, o.clients = o.events[:0], o.clients[:0] }

func (o *openCalls) remove(k int) {
	o.events, o.clients = slices.Delete(o.events, k, k+1), slices.Delete(o.clients, k, k+1)
}

func (x *index) addCall(at, ret, gaveUp int32) {
	x.calls = append(x.calls, call{at: at, ret: ret, gaveUp: gaveUp})
}

// addUnfinished adds a call that was ended by a crash or is still open at the end of the history.
func (x *index) addUnfinished(at, gaveUp int32) {
	if crash := x.crashAfter(at); crash >= 0 {
		x.aborted = append(x.aborted, call{at: at, ret: crash, gaveUp: gaveUp})
		return
	}
	x.addCall(at, -1, gaveUp)
}

// crashAfter returns the first crash of an event's client after that event, or -1.
func (x *index) crashAfter(at int32) int32 {
	if client := x.h[at].Client; client < len(x.crashed) {
		if k, _ := slices.BinarySearch(x.crashed[client], at); k < len(x.crashed[client]) {
			return x.crashed[client][k]
		}
	}
	return -1
}

// allCalls yields every call, including those that a crash ended.
func (x *index) allCalls(yield func(*call) bool) {
	for _, calls := range [][]call{x.calls, x.aborted} {
		for i := range calls {
			if !yield(&calls[i]) {
				return
			}
		}
	}
}

// timeOrEnd returns the time of an event or, for -1, the end of the recording.
func (x *index) timeOrEnd(event int32) int64 {
	if event < 0 {
		return x.end
	}
	return x.h[event].At
}

// waitEnd returns the time at which the caller of an acquire stopped waiting for the lock.
func (x *index) waitEnd(k *call) int64 { return min(x.timeOrEnd(k.ret), x.timeOrEnd(k.gaveUp)) }

// waitsBefore returns the time before which the caller of an acquire was definitely waiting. It
// is never for a wait that is still open at the end of the history.
func (x *index) waitsBefore(k *call) int64 {
	if k.ret < 0 && k.gaveUp < 0 {
		return never
	}
	return x.waitEnd(k)
}

// unmeasured returns exemptNotMeasured if the duration of a wait proves nothing. A call has no
// request count if the server was slow although no fault was injected.
func (x *index) unmeasured(k *call) exemption {
	if x.cutShort(k.ret) == notExempt && !x.measured(k.ret) {
		return exemptNotMeasured
	}
	return notExempt
}

// measured reports whether the store can be assumed to have responded promptly to the call that
// returned with event ret. If the history has no request counts at all, as for an external
// program, only Params.Disturbed can say otherwise.
func (x *index) measured(ret int32) bool { return !x.hasRequestCounts || x.h[ret].Requests > 0 }

// waits yields each blocking acquire with its invoke. In a partial history it skips the open
// ones, which the next part checks.
func (x *index) waits(yield func(*call, *history.Event) bool) {
	for k := range x.allCalls {
		if e := &x.h[k.at]; e.Op == history.OpAcquire && !e.Try && (k.ret >= 0 || !x.partial) && !yield(k, e) {
			return
		}
	}
}

// cutShort returns the exemption for an operation that was ended by the given event: a crash, or
// -1 for the end of the history.
func (x *index) cutShort(event int32) exemption {
	switch {
	case event < 0:
		return exemptRunEnded
	case x.h[event].Op == history.OpCrash:
		return exemptClientLeft
	}
	return notExempt
}

// giveUp records that the caller abandoned an acquire. It has no effect if the acquire has
// already returned.
func (x *index) giveUp(i int, e *history.Event, p *process) {
	lock := x.lockID(e.Lock)
	at := p.findOpen(lock)
	if at >= 0 && p.open[at].gaveUp < 0 {
		p.open[at].gaveUp = int32(i)
	}
}

// giveUpEvent returns the give-up or close event that abandoned the acquire ending with e, or -1.
func (x *index) giveUpEvent(o *openAcquire, e *history.Event) int32 {
	if o.gaveUp >= 0 || e.Client >= len(x.lastClose) {
		return o.gaveUp
	}
	switch c := x.lastClose[e.Client]; {
	case c.at > o.at:
		return c.at
	case c.at >= 0 && c.process == e.Process:
		return o.at // invoked after the client was closed
	}
	return -1
}

// inspectOrClose handles an event of an inspect or a close.
func (x *index) inspectOrClose(i int, e *history.Event) error {
	k := slices.IndexFunc(x.open.events, func(at int32) bool {
		o := &x.h[at]
		return o.Op == e.Op && o.Process == e.Process && o.Lock == e.Lock
	})
	if e.Phase != history.Invoke {
		if k < 0 {
			return malformed(i, e, "process %d has no open %v", e.Process, e.Op)
		}
		call := x.open.events[k]
		x.addCall(call, int32(i), -1)
		x.open.remove(k)
		if e.Holder > 0 {
			// It reports a holder, like a refused acquire.
			l := &x.locks[x.lockID(e.Lock)]
			l.attempts = append(l.attempts, attempt{call: x.h[call].At, ret: e.At, finished: e.At, client: int32(e.Client),
				holder: int32(e.Holder) - 1, callEvent: call, retEvent: int32(i), failed: true, inspect: true})
		}
		return nil
	}
	if k >= 0 {
		return malformed(i, e, "process %d already has an open %v", e.Process, e.Op)
	}
	x.open.events, x.open.clients = append(x.open.events, int32(i)), append(x.open.clients, e.Client)
	if e.Lock != "" {
		x.lockID(e.Lock) // it may never be acquired
	}
	if e.Op == history.OpClose {
		for len(x.lastClose) <= e.Client {
			x.lastClose = append(x.lastClose, closeCall{at: -1})
		}
		x.lastClose[e.Client] = closeCall{at: int32(i), process: e.Process}
		x.closeUnnotified(e)
	}
	return nil
}

// closeUnnotified marks the client's expired leases whose loss has not been reported. No
// notification is required after a close.
func (x *index) closeUnnotified(e *history.Event) {
	if e.Client >= len(x.unnotified) {
		return
	}
	for _, at := range x.unnotified[e.Client] {
		if g := &x.grants[at]; g.closed == unset {
			g.closed = e.At
		}
	}
	x.unnotified[e.Client] = x.unnotified[e.Client][:0]
}
