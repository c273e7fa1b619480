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

// unset marks the time of something that did not happen. Times count from 0.
const unset = int64(-1)

// grant contains what a history says about one successful acquire.
type grant struct {
	id    int64
	token uint64
	// invoke and ok are the times of the acquire's invoke and return; sent is the later of
	// invoke and Since.
	invoke, sent, ok int64
	// believes is the start of the holder's last belief: ok, or a resume. beliefEnd is its
	// end, or never.
	believes, beliefEnd int64
	// expiry is the earliest time at which the grant may have expired. retaken is when its
	// own client may have been granted the same lease again, or unset.
	expiry, retaken int64
	// tampered is when the record was changed from outside after the grant was last
	// extended, or unset.
	tampered int64
	// extended is when the last request was sent that certainly extended the lease: that of
	// the acquire or of a successful renewal. renewSent is when the last renewal was sent,
	// whatever its outcome.
	extended  int64
	renewSent int64
	// renewOpen is the invoke of the renewal in progress, or unset.
	renewOpen int64
	// renewFailCall and renewFail are the invoke and return of the first renewal that proved
	// the loss.
	renewFailCall, renewFail int64
	// release is the invoke, released the return, releaseUntil its Until.
	release, released, releaseUntil int64
	// releaseSettled is the last time at which the release may take effect.
	releaseSettled      int64
	expire, lost, crash int64
	// closed is when the client was closed after the lease had ended by its own clock.
	closed int64

	client, lock               int32
	invokeAt, okAt             int32 // events
	endAt, renewedAt           int32 // events, -1 if none
	believingAt                int32 // position in index.believing of its client
	renewOpenAt, renewFailedAt int32
	releaseAt                  int32
	mode                       history.Mode
	endOp                      history.Op    // what ended the belief, OpInvalid if nothing did
	releasePhase               history.Phase // PhaseInvalid: not released; Invoke: still open
	again                      bool          // it may be a lease that its client already had
	merged                     bool          // it may have been retaken before the last answer about it
	loose                      bool          // something other than its own release may have ended it
	doubt                      exemption     // why it may have ended before its lease did and before its release
	renews                     bool          // the lock renews it automatically
}

// try is an acquire that failed or is indeterminate, or an inspect.
type try struct {
	call, ret int64 // ret is never if the outcome is unknown
	answered  int64 // when the client got an answer or stopped waiting for one
	until     int64
	settled   int64 // if the outcome is unknown: when it can no longer affect other calls
	client    int32
	holder    int32 // client, -1 if none
	callAt    int32
	retAt     int32 // event, -1 if none
	gaveUp    int32 // if retAt is -1: the event at which its caller gave up, or -1
	mode      history.Mode
	failed    bool
	held      bool // it failed because another client holds the lock
	inspect   bool // it is an inspect
}

// appliedBy returns the time by which an indeterminate acquire took the lock, if it did.
func (t *try) appliedBy() int64 { return cmp.Or(t.until, t.settled) }

// lockIndex is the part of the history that concerns one lock, in the order of returns.
type lockIndex struct {
	name   string
	grants []int32
	tries  []try
	// tampered are the times at which its record was changed from outside.
	tampered []int64
	// damaged has the period that each of these changes may affect.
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
	// many maps a lock to its position in open, once open is too long to search.
	many map[int32]int32
}

// fewOpen is the number of open acquires of one process up to which open is searched.
const fewOpen = 32

// openOf returns the position in open of the acquire of a lock, or -1.
func (p *process) openOf(lock int32) int {
	if p.many != nil {
		if at, ok := p.many[lock]; ok {
			return int(at)
		}
		return -1
	}
	return slices.IndexFunc(p.open, func(o openAcquire) bool { return o.lock == lock })
}

func (p *process) opened(o openAcquire) {
	p.open = append(p.open, o)
	switch {
	case p.many != nil:
		p.many[o.lock] = int32(len(p.open) - 1)
	case len(p.open) > fewOpen:
		p.many = make(map[int32]int32, 2*len(p.open))
		for i, o := range p.open {
			p.many[o.lock] = int32(i)
		}
	}
}

// closed removes the acquire at the given position from open. The last one takes its place.
func (p *process) closed(at int) {
	last := len(p.open) - 1
	if p.many != nil {
		delete(p.many, p.open[at].lock)
		if at != last {
			p.many[p.open[last].lock] = int32(at)
		}
	}
	p.open[at] = p.open[last]
	p.open = p.open[:last]
}

// crashEffect is a belief or, if belief is false, an open acquire that a crash ended.
type crashEffect struct {
	event, lock int32
	belief      bool
}

// index is a history in the form that the checkers use. It is built and validated in one
// pass, and its memory is reused.
type index struct {
	counted bool // some call has a count of its requests

	h         history.Events
	grants    []grant
	locks     []lockIndex
	processes []process
	crashes   []crashEffect
	// end is when recording stopped.
	end int64
	// partial: the history continues after end, so open calls may still return.
	partial bool

	byGrant   table
	byProcess table
	byName    map[string]int32
	lastLock  int32
	// believing lists the grants that each client currently believes in, and living its
	// processes since its last crash.
	believing, living [][]int32
	// untold lists the grants of each client that ended by its own clock before their loss
	// was reported.
	untold  [][]int32
	clients int
	// shortestBelief is that of the promises.
	shortestBelief int64
	// keeps is how long after an extension a lease can certainly not be lost.
	keeps int64
	// crashed lists the crash events of each client.
	crashed [][]int32
	// early are the losses reported before the lease can have ended.
	early []earlyLoss
	// lost are the intervals in which clients were stopped or the host was stalled, sorted by
	// start. late is the tolerance for late timers.
	lost []history.Interval
	late int64
	// calls are all calls that returned, followed by those that did not.
	calls []call
	// aborted are the calls that a crash ended. Their ret is the crash.
	aborted []call
	// reconnects are the grants by which a call with an unknown outcome is settled.
	reconnects []int32
	// tally is that of the property that is being checked.
	tally tally
	// beliefs are those that ended and were resumed later.
	beliefs []belief
	// closing is each client's last close.
	closing []closing
	open    openCalls
}

func (x *index) reset() {
	x.grants = x.grants[:0]
	for i := range x.locks {
		x.locks[i].grants = x.locks[i].grants[:0]
		x.locks[i].tries = x.locks[i].tries[:0]
		x.locks[i].tampered = x.locks[i].tampered[:0]
	}
	x.locks = x.locks[:0]
	for i := range x.processes {
		x.processes[i].open = x.processes[i].open[:0]
	}
	x.processes = x.processes[:0]
	x.crashes = x.crashes[:0]
	x.calls = x.calls[:0]
	x.beliefs = x.beliefs[:0]
	x.closing = x.closing[:0]
	x.early = x.early[:0]
	x.crashed = resetLists(x.crashed)
	x.aborted, x.reconnects = x.aborted[:0], x.reconnects[:0]
	x.open.reset()
	x.believing, x.living = resetLists(x.believing), resetLists(x.living)
	for i := range x.untold {
		x.untold[i] = x.untold[i][:0]
	}
	x.byGrant.reset()
	x.byProcess.reset()
	clear(x.byName)
	x.lastLock = -1
}

// build indexes h. It returns the error of Validate.
func (x *index) build(p *history.Params, h history.Events) error {
	x.reset()
	x.h = h
	x.clients = p.Clients
	x.shortestBelief = orForever(p.Promises.ShortestBelief)
	x.keeps = min(x.shortestBelief, orForever(p.Promises.ShortestLease))
	x.counted = slices.ContainsFunc(h, func(e history.Event) bool { return e.Requests > 0 })
	x.hostLost(p)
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
	x.leases(p)
	return nil
}

// reserve allocates the memory for the grants and calls of a long history at once. Growing
// the slices would leave as much garbage as data.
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

// listOf returns the list of a client, growing lists to hold it.
func listOf(lists [][]int32, client int) [][]int32 {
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
		l := &x.locks[x.lockNamed(e.Lock)]
		l.tampered = append(l.tampered, e.At)
		return nil
	}
	if e.Op == history.OpTasks {
		return nil // judged from the events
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
		return x.ask(i, e)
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
		g.expired(e.At)
		for len(x.untold) <= e.Client {
			x.untold = append(x.untold, nil)
		}
		x.untold[e.Client] = append(x.untold[e.Client], at)
		x.stopBelieving(i, e, g)
	case history.OpResume:
		return x.resume(i, e, g, at)
	case history.OpLost:
		x.reportedLost(i, e, g)
		if g.lost == unset {
			g.lost = toldSince(e)
		}
		x.stopBelieving(i, e, g)
		g.beliefEnd = min(g.beliefEnd, max(g.believes, toldSince(e)))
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
		x.living = listOf(x.living, e.Client)
		x.living[e.Client] = append(x.living[e.Client], at)
	}
	x.believing = listOf(x.believing, e.Client)
	return &x.processes[at]
}

// lockNamed returns a lock's position, adding it if it is new.
func (x *index) lockNamed(name string) int32 {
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

// Validate returns an error if h is malformed. Checkers judge only valid histories, because
// a malformed one would look like a broken lock.
//
//   - Times never decrease. Phases fit their operation.
//   - Each ok, fail and info follows its invoke. A process has at most one open
//     acquire per lock, and one open renew and release per grant; while an
//     acquire of a lock is open it does not release that lock.
//   - Grants have unique numbers. Events on a grant refer to an existing one, with the
//     same client and lock.
//   - A process belongs to one client. It invokes no acquire after an acquire or release
//     that ended with info. After a crash it has no events at all, except accesses to the
//     resource that were still in progress.
func Validate(h history.Events) error {
	var x index
	return x.build(&history.Params{}, h)
}

// malformedError says what is wrong with an event of a history.
type malformedError struct {
	at   int // position of the event
	what string
}

func (e *malformedError) Error() string {
	return fmt.Sprintf("event %d (line %d of its file: %s", e.at, e.at+2, e.what)
}

// malformed returns an error about event i.
func malformed(i int, e *history.Event, format string, args ...any) error {
	return &malformedError{i, fmt.Sprintf("%s c%d %v %v): %s", humanize.Exact(e.At), e.Client, e.Op, e.Phase, fmt.Sprintf(format, args...))}
}
