package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// never is later than every event.
const never = int64(1) << 62

// unset is the time of something that did not happen. Real times are not negative.
const unset = int64(-1)

// grant collects everything that a history records about one successful acquire.
type grant struct {
	id    int64
	token uint64
	// invoke and ok are the times of the acquire's invoke and return; sent is the later of
	// invoke and Since.
	invoke, sent, ok int64
	// beliefStart and beliefEnd bound the holder's last belief interval. It starts at ok or at a
	// resume; beliefEnd is never if it did not end.
	beliefStart, beliefEnd int64
	// expiry is the earliest time at which the grant may have expired. retaken is when its client
	// may have reacquired the same lease, or unset.
	expiry, retaken int64
	// kept is the earliest time at which its client may have freed the lock, whichever of its grants
	// it held it by, and keptMode that at which it may have freed or shared it. Both are 0 with NoRetake.
	kept, keptMode int64
	// tampered is the first external modification of the record after the last extension, or
	// unset.
	tampered int64
	// extended is the send time of the last request that definitely extended the lease: the
	// acquire or a successful renewal. renewSent is that of the last renewal, whatever its
	// outcome.
	extended  int64
	renewSent int64
	// renewOpen is the invoke of the renewal in progress, or unset.
	renewOpen int64
	// renewFailCall and renewFail are the invoke and return of the first renewal that proved
	// the loss.
	renewFailCall, renewFail int64
	// release and released are the invoke and return of the release, and releaseUntil its Until.
	release, released, releaseUntil int64
	// releaseSettled is the last time at which the release may take effect.
	releaseSettled      int64
	expire, lost, crash int64
	// closed is when the client was closed after the lease had expired locally.
	closed int64

	client, lock                   int32
	invokeEvent, okEvent           int32 // indexes into the history
	endEvent, renewedEvent         int32 // -1 if none
	believingPos                   int32 // position in index.believing[client]
	renewOpenEvent, renewFailEvent int32
	releaseEvent                   int32
	mode                           history.Mode
	endOp                          history.Op    // what ended the belief, OpInvalid if nothing did
	releasePhase                   history.Phase // PhaseInvalid: not released; Invoke: still open
	reacquired                     bool          // the client may have held this lease already
	merged                         bool          // it may have been retaken before its last response
	mayEndEarly                    bool          // something other than its own release may have ended it
	doubt                          exemption     // why it may have ended before both its expiry and its release
	renews                         bool          // the lock renews it automatically
}

// attempt is an acquire that failed or is indeterminate, or an inspect that reported a holder.
type attempt struct {
	call, ret int64 // ret is never if the outcome is unknown
	finished  int64 // when the call returned or its caller stopped waiting
	until     int64
	settled   int64 // if the outcome is unknown: when it can no longer affect other calls
	client    int32
	holder    int32 // client, -1 if none
	callEvent int32
	retEvent  int32 // -1 if none
	gaveUp    int32 // if retEvent is -1: the give-up event, or -1
	mode      history.Mode
	failed    bool
	held      bool // it failed because another client holds the lock
	inspect   bool
}

// appliedBy returns the time by which an indeterminate acquire took effect, if it did.
func (t *attempt) appliedBy() int64 { return cmp.Or(t.until, t.settled) }

// lockIndex holds the operations on one lock, in order of return.
type lockIndex struct {
	name     string
	grants   []int32
	attempts []attempt
	// tampered lists the times at which the record was modified externally.
	tampered []int64
	// damaged lists the period that each modification may affect.
	damaged []period
}

type openAcquire struct {
	lock, at int32
	gaveUp   int32 // event, -1 while the caller waits
}

type process struct {
	client  int32
	crashed bool
	ended   bool // an acquire or a release ended with info
	open    []openAcquire
	// byLock maps a lock to its position in open, once open is too long for a linear search.
	byLock map[int32]int32
}

// maxLinearSearch is the number of open acquires above which a process indexes them.
const maxLinearSearch = 32

// findOpen returns the position in open of the acquire of a lock, or -1.
func (p *process) findOpen(lock int32) int {
	if p.byLock != nil {
		if at, ok := p.byLock[lock]; ok {
			return int(at)
		}
		return -1
	}
	return slices.IndexFunc(p.open, func(o openAcquire) bool { return o.lock == lock })
}

func (p *process) addOpen(o openAcquire) {
	p.open = append(p.open, o)
	switch {
	case p.byLock != nil:
		p.byLock[o.lock] = int32(len(p.open) - 1)
	case len(p.open) > maxLinearSearch:
		p.byLock = make(map[int32]int32, 2*len(p.open))
		for i, o := range p.open {
			p.byLock[o.lock] = int32(i)
		}
	}
}

// removeOpen removes open[at] by moving the last element into its position.
func (p *process) removeOpen(at int) {
	last := len(p.open) - 1
	if p.byLock != nil {
		delete(p.byLock, p.open[at].lock)
		if at != last {
			p.byLock[p.open[last].lock] = int32(at)
		}
	}
	p.open[at] = p.open[last]
	p.open = p.open[:last]
}

// crashEffect is a belief or, if belief is false, an open acquire that was ended by a crash.
type crashEffect struct {
	event, lock int32
	belief      bool
}

// index is a history in the form that the checkers use. It is built and validated in one pass,
// and its buffers are reused.
type index struct {
	hasRequestCounts bool // at least one call has a request count

	h         history.Events
	grants    []grant
	locks     []lockIndex
	processes []process
	crashes   []crashEffect
	// end is when recording stopped.
	end int64

	byGrant   idMap
	byProcess idMap
	byName    map[string]int32
	lastLock  int32
	// believing lists, per client, the grants that it currently believes it holds, and
	// liveProcesses its processes since its last crash.
	believing, liveProcesses [][]int32
	// unnotified lists, per client, the grants that expired locally before their loss was
	// reported.
	unnotified [][]int32
	clients    int
	// shortestBelief is Promises.ShortestBelief, or never for Forever.
	shortestBelief int64
	// minValidity is how long after an extension a lease cannot be lost.
	minValidity int64
	// crashed lists the crash events of each client.
	crashed [][]int32
	// earlyLosses are the losses reported before the lease could have ended.
	earlyLosses []earlyLoss
	// pauses are the intervals in which a client was paused or the host stalled, sorted by start.
	// timerSlack is the allowance for late timers.
	pauses     []history.Interval
	timerSlack int64
	// calls are all calls that returned, followed by those that did not.
	calls []call
	// aborted are the calls that a crash ended. Their ret is the crash.
	aborted []call
	// tally counts the cases of the property being checked.
	tally tally
	// resumed are the beliefs that ended and were later resumed.
	resumed []belief
	// lastClose is each client's last close.
	lastClose []closeCall
	open      openCalls
}

func (x *index) reset() {
	x.grants = x.grants[:0]
	for i := range x.locks {
		x.locks[i].grants = x.locks[i].grants[:0]
		x.locks[i].attempts = x.locks[i].attempts[:0]
		x.locks[i].tampered = x.locks[i].tampered[:0]
	}
	x.locks = x.locks[:0]
	for i := range x.processes {
		x.processes[i].open = x.processes[i].open[:0]
	}
	x.processes = x.processes[:0]
	x.crashes = x.crashes[:0]
	x.calls = x.calls[:0]
	x.resumed = x.resumed[:0]
	x.lastClose = x.lastClose[:0]
	x.earlyLosses = x.earlyLosses[:0]
	x.crashed = resetLists(x.crashed)
	x.aborted = x.aborted[:0]
	x.open.reset()
	x.believing, x.liveProcesses = resetLists(x.believing), resetLists(x.liveProcesses)
	for i := range x.unnotified {
		x.unnotified[i] = x.unnotified[i][:0]
	}
	x.byGrant.reset()
	x.byProcess.reset()
	clear(x.byName)
	x.lastLock = -1
}

// build indexes h. It returns an error if h is malformed; see Validate.
func (x *index) build(p *history.Params, h history.Events) error {
	x.reset()
	x.h = h
	x.clients = p.Clients
	x.shortestBelief = orForever(p.Promises.ShortestBelief)
	x.minValidity = min(x.shortestBelief, orForever(p.Promises.ShortestLease))
	x.hasRequestCounts = slices.ContainsFunc(h, func(e history.Event) bool { return e.Requests > 0 })
	x.collectPauses(p)
	x.reserve(h)
	last := int64(0)
	for i := range h {
		e := &h[i]
		if err := e.Validate(); err != nil {
			return malformed(i, e, "%v", err)
		}
		if e.At < last {
			return malformed(i, e, "time goes backwards: the previous event is at %s", humanize.Exact(last))
		}
		last = e.At
		if err := x.add(i, e); err != nil {
			return err
		}
	}
	x.end = max(last, int64(p.End))
	x.finish()
	x.deriveExpiries(p)
	return nil
}

// reserve preallocates the grants and calls of a long history. Growing the slices would produce
// as much garbage as data.
func (x *index) reserve(h history.Events) {
	if len(h) < 1<<12 {
		return
	}
	grants, calls := 0, 0
	for i := range h {
		if h[i].Op == history.OpAcquire && h[i].Phase == history.OK {
			grants++
		}
		if h[i].Phase == history.Invoke {
			calls++ // each returns once, or is still open at the end
		}
	}
	x.grants = slices.Grow(x.grants, grants)
	x.calls = slices.Grow(x.calls, calls)
}

// resetLists empties each list and keeps its memory.
func resetLists(lists [][]int32) [][]int32 {
	for i := range lists {
		lists[i] = lists[i][:0]
	}
	return lists[:0]
}

// growLists extends lists so that it has an entry for client.
func growLists(lists [][]int32, client int) [][]int32 {
	for len(lists) <= client {
		if cap(lists) > len(lists) {
			lists = lists[:len(lists)+1]
		} else {
			lists = append(lists, nil)
		}
	}
	return lists
}

func (x *index) add(i int, e *history.Event) error {
	if x.clients > 0 && (e.Client >= x.clients || e.Holder > x.clients) {
		return malformed(i, e, "there are only %s", humanize.Counted(x.clients, "client"))
	}
	if e.Op == history.OpTamper {
		l := &x.locks[x.lockID(e.Lock)]
		l.tampered = append(l.tampered, e.At)
		return nil
	}
	if e.Op.OfProbe() {
		return nil // their checkers read these events directly
	}
	p := x.process(e)
	if int(p.client) != e.Client {
		return malformed(i, e, "process %d belongs to c%d", e.Process, p.client)
	}
	access := e.Op == history.OpRead || e.Op == history.OpWrite
	if p.crashed && !access {
		return malformed(i, e, "process %d has crashed", e.Process)
	}
	switch e.Op {
	case history.OpAcquire:
		return x.acquire(i, e, p)
	case history.OpCrash:
		x.crash(i, e)
		return nil
	case history.OpGiveUp:
		x.giveUp(i, e, p)
		return nil
	case history.OpInspect, history.OpClose:
		return x.inspectOrClose(i, e)
	}
	at, ok := x.byGrant.get(e.Grant)
	if !ok {
		return malformed(i, e, "grant %d is unknown", e.Grant)
	}
	g := &x.grants[at]
	if int(g.client) != e.Client {
		return malformed(i, e, "grant %d belongs to c%d", e.Grant, g.client)
	}
	if x.locks[g.lock].name != e.Lock {
		return malformed(i, e, "grant %d is of lock %s", e.Grant, x.locks[g.lock].name)
	}
	switch e.Op {
	case history.OpRenew:
		return x.renew(i, e, g)
	case history.OpRelease:
		return x.release(i, e, g, p)
	case history.OpExpire:
		g.setExpired(e.At)
		for len(x.unnotified) <= e.Client {
			x.unnotified = append(x.unnotified, nil)
		}
		x.unnotified[e.Client] = append(x.unnotified[e.Client], at)
		x.stopBelieving(i, e, g)
	case history.OpResume:
		return x.resume(i, e, g, at)
	case history.OpLost:
		x.recordLoss(i, e, g)
		if g.lost == unset {
			g.lost = earliestNotice(e)
		}
		x.stopBelieving(i, e, g)
		g.beliefEnd = min(g.beliefEnd, max(g.beliefStart, earliestNotice(e)))
	}
	return nil
}

func (x *index) process(e *history.Event) *process {
	at, ok := x.byProcess.get(int64(e.Process))
	if !ok {
		at = int32(len(x.processes))
		x.byProcess.put(int64(e.Process), at)
		if cap(x.processes) > len(x.processes) {
			x.processes = x.processes[:at+1]
			open := x.processes[at].open[:0]
			x.processes[at] = process{client: int32(e.Client), open: open}
		} else {
			x.processes = append(x.processes, process{client: int32(e.Client)})
		}
		x.liveProcesses = growLists(x.liveProcesses, e.Client)
		x.liveProcesses[e.Client] = append(x.liveProcesses[e.Client], at)
	}
	x.believing = growLists(x.believing, e.Client)
	return &x.processes[at]
}

// lockID returns the position of a lock in x.locks, adding it if it is new.
func (x *index) lockID(name string) int32 {
	if x.lastLock >= 0 && x.locks[x.lastLock].name == name {
		return x.lastLock
	}
	at, ok := x.byName[name]
	if !ok {
		at = int32(len(x.locks))
		if x.byName == nil {
			x.byName = map[string]int32{}
		}
		x.byName[name] = at
		if cap(x.locks) > len(x.locks) {
			x.locks = x.locks[:at+1]
			x.locks[at].name = name
		} else {
			x.locks = append(x.locks, lockIndex{name: name})
		}
	}
	x.lastLock = at
	return at
}

// malformed returns an error about event i.
func malformed(i int, e *history.Event, format string, args ...any) error {
	return fmt.Errorf("event %d (line %d of its file: %s c%d %v %v): %s",
		i, i+2, humanize.Exact(e.At), e.Client, e.Op, e.Phase, fmt.Sprintf(format, args...))
}

func (x *index) acquire(i int, e *history.Event, p *process) error {
	lock := x.lockID(e.Lock)
	at := p.findOpen(lock)
	if e.Phase == history.Invoke {
		switch {
		case at >= 0:
			return malformed(i, e, "process %d already has an open acquire of lock %s", e.Process, e.Lock)
		case p.ended:
			return malformed(i, e, "process %d ended with an info; the client must continue as a new process", e.Process)
		case x.releasing(int32(e.Client), e.Process, lock):
			return malformed(i, e, "process %d is releasing lock %s", e.Process, e.Lock)
		}
		p.addOpen(openAcquire{lock: lock, at: int32(i), gaveUp: -1})
		return nil
	}
	if at < 0 {
		return malformed(i, e, "process %d has no open acquire of lock %s", e.Process, e.Lock)
	}
	call := p.open[at].at
	x.addCall(call, int32(i), x.giveUpEvent(&p.open[at], e))
	p.removeOpen(at)
	invoke := &x.h[call]
	if invoke.Mode != e.Mode {
		return malformed(i, e, "mode %v, invoked as %v", e.Mode, invoke.Mode)
	}
	l := &x.locks[lock]
	t := attempt{call: invoke.At, ret: e.At, finished: e.At, client: int32(e.Client), holder: int32(e.Holder) - 1,
		callEvent: call, retEvent: int32(i), mode: e.Mode}
	switch e.Phase {
	case history.OK:
		return x.addGrant(i, e, call, lock)
	case history.Fail:
		t.failed, t.held = true, e.Held || e.Holder > 0
		l.attempts = append(l.attempts, t)
	case history.Info:
		p.ended = true
		if e.Until > 0 && e.Until < invoke.At {
			return malformed(i, e, "until is before its invoke")
		}
		if e.Until >= 0 {
			t.until, t.ret = e.Until, never
			l.attempts = append(l.attempts, t)
		}
	}
	return nil
}

// releasing reports whether the process has an open release of the lock. Only the latest grants
// need to be searched.
func (x *index) releasing(client int32, proc int, lock int32) bool {
	gs := x.locks[lock].grants
	for k := len(gs) - 1; k >= 0 && k >= len(gs)-8; k-- {
		g := &x.grants[gs[k]]
		if g.client == client && g.releasePhase == history.Invoke && x.h[g.releaseEvent].Process == proc {
			return true
		}
	}
	return false
}

func (x *index) addGrant(i int, e *history.Event, call, lock int32) error {
	if _, known := x.byGrant.get(e.Grant); known {
		return malformed(i, e, "grant %d already exists", e.Grant)
	}
	invoke := x.h[call].At
	if e.Since != 0 && e.Since < invoke {
		return malformed(i, e, "since is before its invoke")
	}
	sent := max(invoke, e.Since)
	at := int32(len(x.grants))
	x.byGrant.put(e.Grant, at)
	x.grants = append(x.grants, grant{
		id: e.Grant, token: e.Token, invoke: invoke, sent: sent, ok: e.At, beliefStart: e.At, beliefEnd: never, retaken: unset, tampered: unset,
		extended: sent, renewSent: unset, renewOpen: unset, renewFailCall: unset, renewFail: unset,
		release: unset, released: unset, expire: unset, lost: unset, crash: unset, closed: unset,
		client: int32(e.Client), lock: lock, invokeEvent: call, okEvent: int32(i), endEvent: -1, renewedEvent: -1,
		renewOpenEvent: -1, renewFailEvent: -1, releaseEvent: -1, mode: e.Mode, believingPos: int32(len(x.believing[e.Client])),
		renews: e.Renews,
	})
	x.locks[lock].grants = append(x.locks[lock].grants, at)
	x.believing[e.Client] = append(x.believing[e.Client], at)
	return nil
}

func (x *index) renew(i int, e *history.Event, g *grant) error {
	if e.Phase == history.Invoke {
		if g.renewOpen != unset {
			return malformed(i, e, "a renew of grant %d is already open", g.id)
		}
		g.renewOpen, g.renewOpenEvent, g.renewSent = e.At, int32(i), e.At
		return nil
	}
	if g.renewOpen == unset {
		return malformed(i, e, "no renew of grant %d is open", g.id)
	}
	call := g.renewOpen
	if e.Since != 0 && e.Since < call {
		return malformed(i, e, "since is before its invoke")
	}
	g.renewOpen = unset
	x.addCall(g.renewOpenEvent, int32(i), -1)
	switch e.Phase {
	case history.OK:
		g.extended, g.renewedEvent = max(g.extended, call, e.Since), int32(i)
	case history.Fail:
		x.recordLoss(i, e, g)
		// If the lease may have expired locally, the failure need not come from the store. A
		// failure invoked no later than the grant proves less, so a later one replaces it.
		first := g.renewFail == unset || g.renewFailCall <= g.ok
		if first && g.expire == unset && e.At < g.extended+x.shortestBelief {
			g.renewFailCall, g.renewFail, g.renewFailEvent = call, e.At, int32(i)
		}
	}
	return nil
}

func (x *index) release(i int, e *history.Event, g *grant, p *process) error {
	if e.Phase == history.Invoke {
		switch {
		case g.releasePhase == history.Invoke:
			return malformed(i, e, "a release of grant %d is already open", g.id)
		case g.releasePhase != history.PhaseInvalid:
			return malformed(i, e, "grant %d was already released", g.id)
		case p.findOpen(g.lock) >= 0:
			return malformed(i, e, "process %d already has an open acquire of lock %s", e.Process, e.Lock)
		}
		g.release, g.releaseEvent, g.releasePhase = e.At, int32(i), history.Invoke
		x.stopBelieving(i, e, g)
		return nil
	}
	if g.releasePhase != history.Invoke {
		return malformed(i, e, "no release of grant %d is open", g.id)
	}
	if e.Until > 0 && e.Until < g.release {
		return malformed(i, e, "until is before its invoke")
	}
	g.released, g.releasePhase, g.releaseUntil = e.At, e.Phase, e.Until
	x.addCall(g.releaseEvent, int32(i), -1)
	if e.Phase == history.Info {
		p.ended = true
	}
	return nil
}

// setExpired records a local expiry. A renewal that failed at the same instant may have failed
// for that reason, so it proves nothing.
func (g *grant) setExpired(at int64) {
	if g.expire == unset {
		g.expire = at
	}
	if g.renewFail == at {
		g.renewFailCall, g.renewFail, g.renewFailEvent = unset, unset, -1
	}
}

func (x *index) stopBelieving(i int, e *history.Event, g *grant) {
	if g.beliefEnd != never {
		return
	}
	g.beliefEnd, g.endEvent, g.endOp = e.At, int32(i), e.Op
	// Swap-remove g from the list.
	live := x.believing[g.client]
	last := live[len(live)-1]
	live[g.believingPos] = last
	x.grants[last].believingPos = g.believingPos
	x.believing[g.client] = live[:len(live)-1]
}

// crash ends every belief and process of the client. Their open acquires become
// indeterminate, and losses need no longer be reported.
func (x *index) crash(i int, e *history.Event) {
	if e.Client < len(x.unnotified) {
		for _, at := range x.unnotified[e.Client] {
			if g := &x.grants[at]; g.lost == unset && g.release == unset {
				g.crash = e.At
			}
		}
		x.unnotified[e.Client] = x.unnotified[e.Client][:0]
	}
	for _, at := range x.believing[e.Client] {
		g := &x.grants[at]
		g.beliefEnd, g.endEvent, g.endOp, g.crash = e.At, int32(i), history.OpCrash, e.At
		x.crashes = append(x.crashes, crashEffect{event: int32(i), lock: g.lock, belief: true})
	}
	x.believing[e.Client] = x.believing[e.Client][:0]
	x.crashed = growLists(x.crashed, e.Client)
	x.crashed[e.Client] = append(x.crashed[e.Client], int32(i))
	for k := len(x.open.clients) - 1; k >= 0; k-- {
		if x.open.clients[k] == e.Client {
			x.addUnfinished(x.open.events[k], -1)
			x.open.remove(k)
		}
	}
	for _, at := range x.liveProcesses[e.Client] {
		p := &x.processes[at]
		p.crashed = true
		for _, o := range p.open {
			x.crashes = append(x.crashes, crashEffect{event: int32(i), lock: o.lock})
			x.addUnfinished(o.at, x.giveUpEvent(&o, &x.h[o.at]))
		}
		x.abandon(p, e.At)
	}
	x.liveProcesses[e.Client] = x.liveProcesses[e.Client][:0]
}

// finish adds the calls that were still open at the end of the history.
func (x *index) finish() {
	for i := range x.processes {
		p := &x.processes[i]
		for _, o := range p.open {
			x.addCall(o.at, -1, x.giveUpEvent(&o, &x.h[o.at]))
		}
		x.abandon(p, x.end)
	}
	for i := range x.grants {
		g := &x.grants[i]
		// After a release, a renewal of the grant need not return any more.
		if g.renewOpen != unset && g.releasePhase == history.PhaseInvalid {
			x.addUnfinished(g.renewOpenEvent, -1)
		}
		if g.releasePhase == history.Invoke {
			x.addUnfinished(g.releaseEvent, -1)
		}
	}
	for _, at := range x.open.events {
		x.addCall(at, -1, -1)
	}
}

// abandon turns the open acquires of a process into indeterminate ones. at is when the caller
// stopped waiting.
func (x *index) abandon(p *process, at int64) {
	for _, o := range p.open {
		invoke := &x.h[o.at]
		l := &x.locks[o.lock]
		l.attempts = append(l.attempts, attempt{call: invoke.At, ret: never, finished: at, client: int32(invoke.Client), holder: -1,
			callEvent: o.at, retEvent: -1, gaveUp: x.giveUpEvent(&o, invoke), mode: invoke.Mode})
	}
	p.open, p.byLock = p.open[:0], nil
}

// belief is an interval in which a client believed that it held a grant.
type belief struct {
	from, to              int64
	grant                 int32
	endEvent, resumeEvent int32 // events
}

// resume handles an OpResume.
func (x *index) resume(i int, e *history.Event, g *grant, at int32) error {
	if g.endOp != history.OpExpire && g.endOp != history.OpLost || g.release != unset || g.crash != unset {
		return malformed(i, e, "grant %d did not end by an expiry or a loss", g.id)
	}
	x.resumed = append(x.resumed, belief{from: g.beliefStart, to: g.beliefEnd, grant: at, endEvent: g.endEvent, resumeEvent: int32(i)})
	g.beliefStart, g.beliefEnd, g.endEvent, g.endOp, g.expire, g.lost = e.At, never, -1, history.OpInvalid, unset, unset
	g.believingPos = int32(len(x.believing[e.Client]))
	x.believing[e.Client] = append(x.believing[e.Client], at)
	return nil
}

// endsBelief reports whether a belief in g ended with event i.
func (x *index) endsBelief(i int, g *grant) bool {
	if g.endEvent == int32(i) {
		return true
	}
	k, found := slices.BinarySearchFunc(x.resumed, int32(i), func(b belief, at int32) int { return cmp.Compare(b.endEvent, at) })
	return found && x.resumed[k].endEvent == int32(i)
}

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

// waits yields each blocking acquire with its invoke.
func (x *index) waits(yield func(*call, *history.Event) bool) {
	for k := range x.allCalls {
		if e := &x.h[k.at]; e.Op == history.OpAcquire && !e.Try && !yield(k, e) {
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

// grantsBefore returns the number of grants of a lock that returned before the given time.
func (x *index) grantsBefore(l *lockIndex, at int64) int {
	known, _ := slices.BinarySearchFunc(l.grants, at, func(g int32, at int64) int { return cmp.Compare(x.grants[g].ok, at) })
	return known
}

// grantsIn returns the range of a lock's grants that returned in (from, to).
func (x *index) grantsIn(lock string, from, to int64) (lo, hi int) {
	grants := x.locks[x.byName[lock]].grants
	lo = sort.Search(len(grants), func(i int) bool { return x.grants[grants[i]].ok > from })
	hi = sort.Search(len(grants), func(i int) bool { return x.grants[grants[i]].ok >= to })
	return lo, max(lo, hi)
}

// writersAfter returns a function from a time to the earliest return of an exclusive grant
// requested after it. By then, every earlier holder has lost the lock. With patient, only grants of
// calls that wait without a limit count. Those cannot pass a queue, so every earlier waiter is gone too.
func (x *index) writersAfter(l *lockIndex, patient bool) func(int64) int64 {
	var writers []*grant
	for _, at := range l.grants {
		g := &x.grants[at]
		if call := &x.h[g.invokeEvent]; g.mode == history.Exclusive && (!patient || !call.Try && !call.Limit) {
			writers = append(writers, g)
		}
	}
	slices.SortFunc(writers, func(a, b *grant) int { return int(min(1, max(-1, a.sent-b.sent))) })
	first := make([]int64, len(writers)+1)
	first[len(writers)] = never
	for k := len(writers) - 1; k >= 0; k-- {
		first[k] = min(first[k+1], writers[k].ok)
	}
	return func(at int64) int64 {
		return first[sort.Search(len(writers), func(k int) bool { return writers[k].sent > at })]
	}
}

// idMap maps process or grant numbers to positions. The numbers are usually small and dense, so
// it uses a slice. Large ones, as in a part of a longer history, go into a map.
type idMap struct {
	dense  []int32 // position + 1
	sparse map[int64]int32
}

const denseLimit = 1 << 16

func (t *idMap) reset() {
	clear(t.dense)
	t.dense = t.dense[:0]
	t.sparse = nil
}

func (t *idMap) get(id int64) (int32, bool) {
	if id < int64(len(t.dense)) {
		v := t.dense[id]
		return v - 1, v != 0
	}
	v, ok := t.sparse[id]
	return v, ok
}

func (t *idMap) put(id int64, at int32) {
	if id < int64(len(t.dense)) {
		t.dense[id] = at + 1
		return
	}
	if id < denseLimit || id < 4*int64(len(t.dense)) {
		for int64(len(t.dense)) <= id {
			t.dense = append(t.dense, 0)
		}
		for k, v := range t.sparse {
			if k < int64(len(t.dense)) {
				t.dense[k] = v + 1
				delete(t.sparse, k)
			}
		}
		t.dense[id] = at + 1
		return
	}
	if t.sparse == nil {
		t.sparse = map[int64]int32{}
	}
	t.sparse[id] = at
}
