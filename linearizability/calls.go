package linearizability

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// call is one operation from its invoke to its return.
type call struct {
	at, ret int32 // events; ret is -1 where it did not return
	gaveUp  int32 // the event at which the caller gave up an acquire, -1 if it did not
}

// closing is the last close of a client.
type closing struct {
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

func (x *index) returned(at, ret, gaveUp int32) {
	x.calls = append(x.calls, call{at: at, ret: ret, gaveUp: gaveUp})
}

// neverReturned adds a call that a crash ended or that is open at the end of the history.
func (x *index) neverReturned(at, gaveUp int32) {
	if crash := x.crashAfter(at); crash >= 0 {
		x.aborted = append(x.aborted, call{at: at, ret: crash, gaveUp: gaveUp})
		return
	}
	x.returned(at, -1, gaveUp)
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

// waitsBefore returns the time before which the caller of an acquire was certainly waiting. A
// wait that is open at the end of the recording outlasts the last event.
func (x *index) waitsBefore(k *call) int64 {
	if k.ret < 0 && k.gaveUp < 0 {
		return never
	}
	return x.waitEnd(k)
}

// unmeasured says why the duration of a wait proves nothing. If the server was slow without a
// fault, the return of the call has no count of requests.
func (x *index) unmeasured(k *call) exemption {
	if x.cutShort(k.ret) == notExempt && !x.measured(k.ret) {
		return exemptNotMeasured
	}
	return notExempt
}

// measured reports whether the store may be taken to have answered the call that returned with
// event ret in time. A history without any request counts, such as that of a program, has only
// Params.Disturbed to say otherwise.
func (x *index) measured(ret int32) bool { return !x.counted || x.h[ret].Requests > 0 }

// waits yields the acquires that wait for their lock, with their invokes. In a part of a
// history it leaves the open ones to the next part.
func (x *index) waits(yield func(*call, *history.Event) bool) {
	for k := range x.allCalls {
		if e := &x.h[k.at]; e.Op == history.OpAcquire && !e.Try && (k.ret >= 0 || !x.partial) && !yield(k, e) {
			return
		}
	}
}

// cutShort says why there is no answer if something ended with the given event, which is -1
// for the end of the recording.
func (x *index) cutShort(event int32) exemption {
	switch {
	case event < 0:
		return exemptRunEnded
	case x.h[event].Op == history.OpCrash:
		return exemptClientLeft
	}
	return notExempt
}

// giveUp notes that the caller of an acquire gave up. It has no effect if the acquire has
// already returned.
func (x *index) giveUp(i int, e *history.Event, p *process) {
	lock := x.lockNamed(e.Lock)
	at := p.openOf(lock)
	if at >= 0 && p.open[at].gaveUp < 0 {
		p.open[at].gaveUp = int32(i)
	}
}

// gaveUpBy returns the event at which the caller of an acquire that ends with e gave it up,
// or -1. That is a give-up or the close of the client.
func (x *index) gaveUpBy(o *openAcquire, e *history.Event) int32 {
	if o.gaveUp >= 0 || e.Client >= len(x.closing) {
		return o.gaveUp
	}
	switch c := x.closing[e.Client]; {
	case c.at > o.at:
		return c.at
	case c.at >= 0 && c.process == e.Process:
		return o.at // invoked after the client was closed
	}
	return -1
}

// ask handles the events of an inspect or a close.
func (x *index) ask(i int, e *history.Event) error {
	k := slices.IndexFunc(x.open.events, func(at int32) bool {
		o := &x.h[at]
		return o.Op == e.Op && o.Process == e.Process && o.Lock == e.Lock
	})
	if e.Phase != history.Invoke {
		if k < 0 {
			return malformed(i, e, "process %d has no open %v", e.Process, e.Op)
		}
		call := x.open.events[k]
		x.returned(call, int32(i), -1)
		x.open.remove(k)
		if e.Holder > 0 {
			// It names a holder, like a refused acquire.
			l := &x.locks[x.lockNamed(e.Lock)]
			l.tries = append(l.tries, try{call: x.h[call].At, ret: e.At, answered: e.At, client: int32(e.Client),
				holder: int32(e.Holder) - 1, callAt: call, retAt: int32(i), failed: true, inspect: true})
		}
		return nil
	}
	if k >= 0 {
		return malformed(i, e, "process %d already has an open %v", e.Process, e.Op)
	}
	x.open.events, x.open.clients = append(x.open.events, int32(i)), append(x.open.clients, e.Client)
	if e.Lock != "" {
		x.lockNamed(e.Lock) // it may never be acquired
	}
	if e.Op == history.OpClose {
		for len(x.closing) <= e.Client {
			x.closing = append(x.closing, closing{at: -1})
		}
		x.closing[e.Client] = closing{at: int32(i), process: e.Process}
		x.closeUntold(e)
	}
	return nil
}

// closeUntold marks the client's expired leases whose loss has not been reported yet: after
// the close it need not be.
func (x *index) closeUntold(e *history.Event) {
	if e.Client >= len(x.untold) {
		return
	}
	for _, at := range x.untold[e.Client] {
		if g := &x.grants[at]; g.closed == unset {
			g.closed = e.At
		}
	}
	x.untold[e.Client] = x.untold[e.Client][:0]
}
