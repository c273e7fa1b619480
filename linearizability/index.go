package linearizability

import (
	"cmp"
	"fmt"
	"slices"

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
	// partial means that the history continues after end, so open calls may still return.
	partial bool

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
	// reconnects are the grants that settle a call with an unknown outcome.
	reconnects []int32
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
	x.aborted, x.reconnects = x.aborted[:0], x.reconnects[:0]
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
			return malformed(i, e, "time runs backwards: the previous event is at %s", humanize.Exact(last))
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
	if e.Op == history.OpTasks {
		return nil // noTaskLeak reads these events directly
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

// Validate returns an error if h is malformed. Only valid histories are checked, because a
// malformed one would look like a broken lock. In a valid history:
//
//   - Times never decrease, and each phase is allowed for its operation.
//   - Each ok, fail and info follows its invoke. A process has at most one open acquire per lock,
//     and one open renew and release per grant. It does not release a lock while it has an open
//     acquire of that lock.
//   - Grant numbers are unique. An event that refers to a grant comes after it, and has the same
//     client and lock.
//   - A process belongs to one client. It invokes no acquire after an acquire or release that
//     ended with info. After a crash it has no events, except for resource accesses that were in
//     flight.
func Validate(h history.Events) error {
	var x index
	return x.build(&history.Params{}, h)
}

// malformedError describes an invalid event.
type malformedError struct {
	at   int // index of the event
	what string
}

func (e *malformedError) Error() string {
	return fmt.Sprintf("event %d (line %d of its file: %s", e.at, e.at+2, e.what)
}

// malformed returns an error about event i.
func malformed(i int, e *history.Event, format string, args ...any) error {
	return &malformedError{i, fmt.Sprintf("%s c%d %v %v): %s", humanize.Exact(e.At), e.Client, e.Op, e.Phase, fmt.Sprintf(format, args...))}
}
