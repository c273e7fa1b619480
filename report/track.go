package report

import "github.com/lockproof/lockproof/history"

// track is the history of one lock, prepared for drawing. It can be built from a malformed
// history, where a picture helps most; inconsistent events are skipped.
type track struct {
	lock  string
	holds []*hold
	waits []*wait
	// events are the indexes of the lock's events in the history, and marks of those that are drawn as an instant.
	events, marks []int
}

// hold is the interval in which a client believed that it held a grant.
type hold struct {
	client   int
	from, to int64
	grant    int64
	token    uint64
	mode     history.Mode
	// ended is the operation that ended the hold, or OpInvalid.
	ended history.Op
	// okAt and endAt are indexes in the history; endAt is -1 if the hold never ended.
	okAt, endAt int
}

// wait is one acquire, from its invoke to its return.
type wait struct {
	client   int
	from, to int64
	// end is how it returned; Invoke if it never did.
	end     history.Phase
	mode    history.Mode
	holder  int   // 1 + client, as in Event
	until   int64 // as in Event
	crashed bool
}

// tracker builds the tracks of all locks in one pass.
type tracker struct {
	tracks []*track
	byLock map[string]*track
	grants map[int64]*hold
	// open has the pending wait of each process and lock.
	open map[processLock]*wait
	// live lists the grants of each client.
	live map[int][]int64
	// end is the end of the run. A hold or wait lasts until then unless an event ends it.
	end int64
}

type processLock struct {
	process int
	lock    string
}

// tracksOf returns one track per lock, in order of first appearance, and the end time of the run.
func tracksOf(p history.Params, h history.Events) ([]*track, int64) {
	b := tracker{byLock: map[string]*track{}, grants: map[int64]*hold{}, open: map[processLock]*wait{},
		live: map[int][]int64{}, end: clampTime(int64(p.End))}
	for _, e := range h {
		if !e.Op.OfProbe() {
			b.end = max(b.end, clampTime(e.At))
		}
	}
	for i, e := range h {
		if !e.Op.OfProbe() {
			e.At = clampTime(e.At)
			b.add(i, &e)
		}
	}
	return b.tracks, b.end
}

func (b *tracker) track(lock string) *track {
	t, ok := b.byLock[lock]
	if !ok {
		t = &track{lock: lock}
		b.byLock[lock] = t
		b.tracks = append(b.tracks, t)
	}
	return t
}

func (b *tracker) add(i int, e *history.Event) {
	if e.Op == history.OpCrash {
		b.crash(i, e)
		return
	}
	t := b.track(e.Lock)
	t.events = append(t.events, i)
	switch e.Op {
	case history.OpAcquire:
		b.acquire(t, i, e)
		return
	case history.OpRenew:
		if e.Phase == history.Invoke {
			return
		}
	case history.OpRelease:
		if e.Phase == history.Invoke {
			b.endHold(e.Grant, i, e)
			return
		}
	case history.OpExpire, history.OpLost:
		b.endHold(e.Grant, i, e)
	case history.OpResume:
		if h := b.grants[e.Grant]; h != nil && (h.ended == history.OpExpire || h.ended == history.OpLost) {
			b.grants[e.Grant] = &hold{client: h.client, from: e.At, to: b.end, grant: h.grant, token: h.token, mode: h.mode, okAt: i, endAt: -1}
			t.holds = append(t.holds, b.grants[e.Grant])
		}
	}
	t.marks = append(t.marks, i)
}

func (b *tracker) acquire(t *track, i int, e *history.Event) {
	key := processLock{e.Process, e.Lock}
	if e.Phase == history.Invoke {
		b.open[key] = &wait{client: e.Client, from: e.At, to: b.end, end: history.Invoke, mode: e.Mode}
		t.waits = append(t.waits, b.open[key])
		return
	}
	if w, ok := b.open[key]; ok {
		delete(b.open, key)
		w.to, w.end, w.until = e.At, e.Phase, e.NotAfter
		if e.Holder != nil {
			w.holder = *e.Holder + 1
		}
		if e.NotApplied {
			w.until = -1
		}
	}
	if e.Phase != history.OK {
		t.marks = append(t.marks, i)
		return
	}
	h := &hold{client: e.Client, from: e.At, to: b.end, grant: e.Grant, token: e.Token, mode: e.Mode, okAt: i, endAt: -1}
	b.grants[e.Grant] = h
	b.live[e.Client] = append(b.live[e.Client], e.Grant)
	t.holds = append(t.holds, h)
}

// endHold ends the hold of a grant with event i, unless it has ended already.
func (b *tracker) endHold(grant int64, i int, e *history.Event) {
	if h := b.grants[grant]; h != nil && h.endAt < 0 && e.At >= h.from {
		h.to, h.ended, h.endAt = e.At, e.Op, i
	}
}

// crash ends every hold and wait of the client, on all locks.
func (b *tracker) crash(i int, e *history.Event) {
	for _, g := range b.live[e.Client] {
		b.endHold(g, i, e)
	}
	delete(b.live, e.Client)
	for _, t := range b.tracks {
		key := processLock{e.Process, t.lock}
		if w, ok := b.open[key]; ok {
			delete(b.open, key)
			w.to, w.crashed = e.At, true
		}
		t.events = append(t.events, i)
		t.marks = append(t.marks, i)
	}
}
