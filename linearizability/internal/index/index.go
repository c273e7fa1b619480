// Package index validates a history, and arranges it by lock, grant and call.
package index

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Never is later than every event.
const Never = int64(1) << 62

// Unset is the time of something that did not happen. Real times are not negative.
const Unset = int64(-1)

// Grant collects everything that a history records about one successful acquire.
type Grant struct {
	ID    int64
	Token uint64
	// Rank is the token if that orders the grant among the others, and otherwise 0. It does if tokens are
	// promised, until an external modification of the record resets them.
	Rank uint64
	// Invoke and OK are the times of the acquire's invoke and return. Sent is the later of
	// Invoke and the event's Since.
	Invoke, Sent, OK int64
	// HoldStart and HoldEnd bound the grant's last hold, which starts at OK or at a
	// resume. HoldEnd is Never if it did not end.
	HoldStart, HoldEnd int64
	// Expiry is the earliest time at which the grant may have expired. Retaken is when its client
	// may have reacquired the same lease, or Unset.
	Expiry, Retaken int64
	// Kept is the earliest time at which its client may have freed the lock, whichever of its grants
	// it held it by, and KeptMode that at which it may have freed or shared it. Both are 0 with NoRetake.
	Kept, KeptMode int64
	// Tampered is the first external modification of the record after the last extension, or Unset.
	Tampered int64
	// Extended is the send time of the last request that definitely extended the lease: the
	// acquire or a successful renewal. RenewSent is that of the last renewal, whatever its outcome.
	Extended  int64
	RenewSent int64
	// RenewOpen is the invoke of the renewal in progress, or Unset.
	RenewOpen int64
	// RenewFailCall and RenewFail are the invoke and return of the first renewal that proved the loss.
	RenewFailCall, RenewFail int64
	// Release and Released are the invoke and return of the release, and ReleaseUntil its Until.
	Release, Released, ReleaseUntil int64
	// releaseSettled is the last time at which the release may take effect.
	releaseSettled      int64
	Expire, Lost, Crash int64
	// Closed is when the client was closed after the lease had expired locally.
	Closed int64

	Client, Lock                   int32
	InvokeEvent, OKEvent           int32 // indexes into the history
	EndEvent, RenewedEvent         int32 // -1 if none
	renewOpenEvent, RenewFailEvent int32
	ReleaseEvent                   int32
	Mode                           history.Mode
	EndOp                          history.Op    // what ended the hold, OpInvalid if nothing did
	ReleasePhase                   history.Phase // PhaseInvalid: not released; Invoke: still open
	Reacquired                     bool          // the client may have held this lease already
	Merged                         bool          // it may have been retaken before its last response
	MayEndEarly                    bool          // something other than its own release may have ended it
	Doubt                          Exemption     // why it may have ended before both its expiry and its release
	Renews                         bool          // the lock renews it automatically
}

// Attempt is an acquire that failed or is indeterminate, or an inspect that reported a holder.
type Attempt struct {
	Call, Ret int64 // Ret is Never if the outcome is unknown
	Finished  int64 // when the call returned or its caller stopped waiting
	Until     int64
	settled   int64 // if the outcome is unknown: when it can no longer affect other calls
	Client    int32
	Holder    int32 // client, -1 if none
	CallEvent int32
	RetEvent  int32 // -1 if none
	gaveUp    int32 // if RetEvent is -1: the give-up event, or -1
	Mode      history.Mode
	Failed    bool
	Held      bool // it failed because another client holds the lock
	Inspect   bool
}

// AppliedBy returns the time by which an indeterminate acquire took effect, if it did.
func (t *Attempt) AppliedBy() int64 { return cmp.Or(t.Until, t.settled) }

// Lock holds the operations on one lock, in order of return.
type Lock struct {
	Name     string
	Grants   []int32
	Attempts []Attempt
	// Tampered lists the times at which the record was modified externally.
	Tampered []int64
	// Damaged lists the period that each modification may affect.
	Damaged []Period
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
}

// findOpen returns the position in open of the acquire of a lock, or -1.
func (p *process) findOpen(lock int32) int {
	return slices.IndexFunc(p.open, func(o openAcquire) bool { return o.lock == lock })
}

// Index is a history in the form that the checkers use. It is built and validated in one pass.
type Index struct {
	HasRequestCounts bool // at least one call has a request count

	Events    history.Events
	Grants    []Grant
	Locks     []Lock
	processes []process
	// End is when recording stopped.
	End int64

	// ByGrant, byProcess and ByName give positions in Grants, processes and Locks.
	ByGrant   map[int64]int32
	byProcess map[int]int32
	ByName    map[string]int32
	// holding lists, per client, the grants that it currently holds, and
	// liveProcesses its processes since its last crash.
	holding, liveProcesses map[int][]int32
	// unnotified lists, per client, the grants that expired locally before their loss was
	// reported.
	unnotified map[int][]int32
	clients    int
	// shortestHold is Promises.ShortestHold, or Never for Forever.
	shortestHold int64
	// MinValidity is how long after an extension a lease cannot be lost.
	MinValidity int64
	// crashed lists the crash events of each client.
	crashed map[int][]int32
	// EarlyLosses are the losses reported before the lease could have ended.
	EarlyLosses []EarlyLoss
	// Pauses are the intervals in which a client was paused or the host stalled, sorted by start.
	// TimerSlack is the allowance for late timers.
	Pauses     []history.Interval
	TimerSlack int64
	// Calls are all calls that returned, followed by those that did not.
	Calls []Call
	// aborted are the calls that a crash ended. Their Ret is the crash.
	aborted []Call
	// Resumed are the holds that ended and were later resumed.
	Resumed []Resumption
	// closes lists the invokes of each client's closes.
	closes map[int][]int32
	// open has the invokes of the inspects and closes in progress. There are few at a time.
	open []int32
}

// New indexes h. If h is malformed, it returns an error, and the index of the events before that.
func New(p *history.Params, h history.Events) (*Index, error) {
	x := &Index{
		Events: h, clients: p.Clients, ByGrant: map[int64]int32{}, byProcess: map[int]int32{}, ByName: map[string]int32{},
		holding: map[int][]int32{}, liveProcesses: map[int][]int32{}, unnotified: map[int][]int32{},
		crashed: map[int][]int32{}, closes: map[int][]int32{},
	}
	return x, x.build(p, h)
}

func (x *Index) build(p *history.Params, h history.Events) error {
	x.shortestHold = OrForever(p.Promises.ShortestHold)
	x.MinValidity = min(x.shortestHold, OrForever(p.Promises.ShortestLease))
	x.HasRequestCounts = slices.ContainsFunc(h, func(e history.Event) bool { return e.Requests > 0 })
	x.collectPauses(p)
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
	x.End = max(last, int64(p.End))
	x.finish()
	x.addServerFaults()
	x.deriveExpiries(p)
	return nil
}

func (x *Index) add(i int, e *history.Event) error {
	if x.clients > 0 && max(e.Client, int(holderOf(e))) >= x.clients {
		return malformed(i, e, "there are only %s", humanize.Counted(x.clients, "client"))
	}
	if e.Op == history.OpTamper {
		l := &x.Locks[x.lockID(e.Lock)]
		l.Tampered = append(l.Tampered, e.At)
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
	at, ok := x.ByGrant[e.Grant]
	if !ok {
		return malformed(i, e, "grant %d is unknown", e.Grant)
	}
	g := &x.Grants[at]
	if int(g.Client) != e.Client {
		return malformed(i, e, "grant %d belongs to c%d", e.Grant, g.Client)
	}
	if x.Locks[g.Lock].Name != e.Lock {
		return malformed(i, e, "grant %d is of lock %s", e.Grant, x.Locks[g.Lock].Name)
	}
	switch e.Op {
	case history.OpRenew:
		return x.renew(i, e, g)
	case history.OpRelease:
		return x.release(i, e, g, p)
	case history.OpExpire:
		g.setExpired(e.At)
		x.unnotified[e.Client] = append(x.unnotified[e.Client], at)
		x.endHold(i, e, g)
	case history.OpResume:
		return x.resume(i, e, g, at)
	case history.OpLost:
		x.recordLoss(i, e, g)
		known := cmp.Or(e.NotBefore, e.At) // the earliest time at which the holder may have known
		if g.Lost == Unset {
			g.Lost = known
		}
		x.endHold(i, e, g)
		g.HoldEnd = min(g.HoldEnd, max(g.HoldStart, known))
	}
	return nil
}

func (x *Index) process(e *history.Event) *process {
	at, ok := x.byProcess[e.Process]
	if !ok {
		at = int32(len(x.processes))
		x.byProcess[e.Process] = at
		x.processes = append(x.processes, process{client: int32(e.Client)})
		x.liveProcesses[e.Client] = append(x.liveProcesses[e.Client], at)
	}
	return &x.processes[at]
}

// lockID returns the position of a lock in x.Locks, adding it if it is new.
func (x *Index) lockID(name string) int32 {
	at, ok := x.ByName[name]
	if !ok {
		at = int32(len(x.Locks))
		x.ByName[name] = at
		x.Locks = append(x.Locks, Lock{Name: name})
	}
	return at
}

// holderOf returns the client that e reports as the holder, or -1.
func holderOf(e *history.Event) int32 {
	if e.Holder == nil {
		return -1
	}
	return int32(*e.Holder)
}

// malformed returns an error about event i.
func malformed(i int, e *history.Event, format string, args ...any) error {
	return fmt.Errorf("event %d (line %d of its file: %s c%d %v %v): %s",
		i, i+2, humanize.Exact(e.At), e.Client, e.Op, e.Phase, fmt.Sprintf(format, args...))
}

func (x *Index) acquire(i int, e *history.Event, p *process) error {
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
		p.open = append(p.open, openAcquire{lock: lock, at: int32(i), gaveUp: -1})
		return nil
	}
	if at < 0 {
		return malformed(i, e, "process %d has no open acquire of lock %s", e.Process, e.Lock)
	}
	call := p.open[at].at
	x.addCall(call, int32(i), x.giveUpEvent(&p.open[at], e))
	p.open = slices.Delete(p.open, at, at+1)
	invoke := &x.Events[call]
	if invoke.Mode != e.Mode {
		return malformed(i, e, "mode %v, invoked as %v", e.Mode, invoke.Mode)
	}
	l := &x.Locks[lock]
	t := Attempt{Call: invoke.At, Ret: e.At, Finished: e.At, Client: int32(e.Client), Holder: holderOf(e),
		CallEvent: call, RetEvent: int32(i), Mode: e.Mode}
	switch e.Phase {
	case history.OK:
		return x.addGrant(i, e, call, lock)
	case history.Fail:
		t.Failed, t.Held = true, e.Held || e.Holder != nil
		l.Attempts = append(l.Attempts, t)
	case history.Info:
		p.ended = true
		if e.NotAfter > 0 && e.NotAfter < invoke.At {
			return malformed(i, e, "not_after is before its invoke")
		}
		if !e.NotApplied {
			t.Until, t.Ret = e.NotAfter, Never
			l.Attempts = append(l.Attempts, t)
		}
	}
	return nil
}

// releasing reports whether the process has an open release of the lock. Only the latest grants
// need to be searched.
func (x *Index) releasing(client int32, proc int, lock int32) bool {
	gs := x.Locks[lock].Grants
	for k := len(gs) - 1; k >= 0 && k >= len(gs)-8; k-- {
		g := &x.Grants[gs[k]]
		if g.Client == client && g.ReleasePhase == history.Invoke && x.Events[g.ReleaseEvent].Process == proc {
			return true
		}
	}
	return false
}

func (x *Index) addGrant(i int, e *history.Event, call, lock int32) error {
	if _, known := x.ByGrant[e.Grant]; known {
		return malformed(i, e, "grant %d already exists", e.Grant)
	}
	invoke := x.Events[call].At
	if e.NotBefore != 0 && e.NotBefore < invoke {
		return malformed(i, e, "not_before is before its invoke")
	}
	sent := max(invoke, e.NotBefore)
	at := int32(len(x.Grants))
	x.ByGrant[e.Grant] = at
	x.Grants = append(x.Grants, Grant{
		ID: e.Grant, Token: e.Token, Invoke: invoke, Sent: sent, OK: e.At, HoldStart: e.At, HoldEnd: Never, Retaken: Unset, Tampered: Unset,
		Extended: sent, RenewSent: Unset, RenewOpen: Unset, RenewFailCall: Unset, RenewFail: Unset,
		Release: Unset, Released: Unset, Expire: Unset, Lost: Unset, Crash: Unset, Closed: Unset,
		Client: int32(e.Client), Lock: lock, InvokeEvent: call, OKEvent: int32(i), EndEvent: -1, RenewedEvent: -1,
		renewOpenEvent: -1, RenewFailEvent: -1, ReleaseEvent: -1, Mode: e.Mode,
		Renews: e.AutoRenew,
	})
	x.Locks[lock].Grants = append(x.Locks[lock].Grants, at)
	x.holding[e.Client] = append(x.holding[e.Client], at)
	return nil
}

func (x *Index) renew(i int, e *history.Event, g *Grant) error {
	if e.Phase == history.Invoke {
		if g.RenewOpen != Unset {
			return malformed(i, e, "a renew of grant %d is already open", g.ID)
		}
		g.RenewOpen, g.renewOpenEvent, g.RenewSent = e.At, int32(i), e.At
		return nil
	}
	if g.RenewOpen == Unset {
		return malformed(i, e, "no renew of grant %d is open", g.ID)
	}
	call := g.RenewOpen
	if e.NotBefore != 0 && e.NotBefore < call {
		return malformed(i, e, "not_before is before its invoke")
	}
	g.RenewOpen = Unset
	x.addCall(g.renewOpenEvent, int32(i), -1)
	switch e.Phase {
	case history.OK:
		g.Extended, g.RenewedEvent = max(g.Extended, call, e.NotBefore), int32(i)
	case history.Fail:
		x.recordLoss(i, e, g)
		// If the lease may have expired locally, the failure need not come from the store. A
		// failure invoked no later than the grant proves less, so a later one replaces it.
		first := g.RenewFail == Unset || g.RenewFailCall <= g.OK
		if first && g.Expire == Unset && e.At < g.Extended+x.shortestHold {
			g.RenewFailCall, g.RenewFail, g.RenewFailEvent = call, e.At, int32(i)
		}
	}
	return nil
}

func (x *Index) release(i int, e *history.Event, g *Grant, p *process) error {
	if e.Phase == history.Invoke {
		switch {
		case g.ReleasePhase == history.Invoke:
			return malformed(i, e, "a release of grant %d is already open", g.ID)
		case g.ReleasePhase != history.PhaseInvalid:
			return malformed(i, e, "grant %d was already released", g.ID)
		case p.findOpen(g.Lock) >= 0:
			return malformed(i, e, "process %d already has an open acquire of lock %s", e.Process, e.Lock)
		}
		g.Release, g.ReleaseEvent, g.ReleasePhase = e.At, int32(i), history.Invoke
		x.endHold(i, e, g)
		return nil
	}
	if g.ReleasePhase != history.Invoke {
		return malformed(i, e, "no release of grant %d is open", g.ID)
	}
	if e.NotAfter > 0 && e.NotAfter < g.Release {
		return malformed(i, e, "not_after is before its invoke")
	}
	g.Released, g.ReleasePhase, g.ReleaseUntil = e.At, e.Phase, e.NotAfter
	if e.NotApplied {
		g.ReleaseUntil = Unset
	}
	x.addCall(g.ReleaseEvent, int32(i), -1)
	if e.Phase == history.Info {
		p.ended = true
	}
	return nil
}

// setExpired records a local expiry. A renewal that failed at the same instant may have failed
// for that reason, so it proves nothing.
func (g *Grant) setExpired(at int64) {
	if g.Expire == Unset {
		g.Expire = at
	}
	if g.RenewFail == at {
		g.RenewFailCall, g.RenewFail, g.RenewFailEvent = Unset, Unset, -1
	}
}

func (x *Index) endHold(i int, e *history.Event, g *Grant) {
	if g.HoldEnd != Never {
		return
	}
	g.HoldEnd, g.EndEvent, g.EndOp = e.At, int32(i), e.Op
	x.holding[e.Client] = slices.DeleteFunc(x.holding[e.Client], func(at int32) bool { return &x.Grants[at] == g })
}

// crash ends every hold and process of the client. Their open acquires become
// indeterminate, and losses need no longer be reported.
func (x *Index) crash(i int, e *history.Event) {
	for _, at := range x.unnotified[e.Client] {
		if g := &x.Grants[at]; g.Lost == Unset && g.Release == Unset {
			g.Crash = e.At
		}
	}
	delete(x.unnotified, e.Client)
	for _, at := range x.holding[e.Client] {
		g := &x.Grants[at]
		g.HoldEnd, g.EndEvent, g.EndOp, g.Crash = e.At, int32(i), history.OpCrash, e.At
	}
	delete(x.holding, e.Client)
	x.crashed[e.Client] = append(x.crashed[e.Client], int32(i))
	for k, at := range slices.Backward(x.open) {
		if x.Events[at].Client == e.Client {
			x.addUnfinished(at, -1)
			x.open = slices.Delete(x.open, k, k+1)
		}
	}
	for _, at := range x.liveProcesses[e.Client] {
		p := &x.processes[at]
		p.crashed = true
		for _, o := range p.open {
			x.addUnfinished(o.at, x.giveUpEvent(&o, &x.Events[o.at]))
		}
		x.abandon(p, e.At)
	}
	delete(x.liveProcesses, e.Client)
}

// finish adds the calls that were still open at the end of the history.
func (x *Index) finish() {
	for i := range x.processes {
		p := &x.processes[i]
		for _, o := range p.open {
			x.addCall(o.at, -1, x.giveUpEvent(&o, &x.Events[o.at]))
		}
		x.abandon(p, x.End)
	}
	for i := range x.Grants {
		g := &x.Grants[i]
		// After a release, a renewal of the grant need not return any more.
		if g.RenewOpen != Unset && g.ReleasePhase == history.PhaseInvalid {
			x.addUnfinished(g.renewOpenEvent, -1)
		}
		if g.ReleasePhase == history.Invoke {
			x.addUnfinished(g.ReleaseEvent, -1)
		}
	}
	for _, at := range x.open {
		x.addCall(at, -1, -1)
	}
}

// abandon turns the open acquires of a process into indeterminate ones. at is when the caller
// stopped waiting.
func (x *Index) abandon(p *process, at int64) {
	for _, o := range p.open {
		invoke := &x.Events[o.at]
		l := &x.Locks[o.lock]
		l.Attempts = append(l.Attempts, Attempt{Call: invoke.At, Ret: Never, Finished: at, Client: int32(invoke.Client), Holder: -1,
			CallEvent: o.at, RetEvent: -1, gaveUp: x.giveUpEvent(&o, invoke), Mode: invoke.Mode})
	}
	p.open = nil
}

// A Resumption is a hold that ended, and that its client later took up again.
type Resumption struct {
	To                    int64 // when it ended
	Grant                 int32
	EndEvent, ResumeEvent int32 // events
}

// resume handles an OpResume.
func (x *Index) resume(i int, e *history.Event, g *Grant, at int32) error {
	if lost := g.EndOp == history.OpExpire || g.EndOp == history.OpLost; !lost || Earliest(g.Release, g.Crash) != Unset {
		return malformed(i, e, "grant %d did not end by an expiry or a loss", g.ID)
	}
	x.Resumed = append(x.Resumed, Resumption{To: g.HoldEnd, Grant: at, EndEvent: g.EndEvent, ResumeEvent: int32(i)})
	g.HoldStart, g.HoldEnd, g.EndEvent, g.EndOp, g.Expire, g.Lost = e.At, Never, -1, history.OpInvalid, Unset, Unset
	x.holding[e.Client] = append(x.holding[e.Client], at)
	return nil
}

// Call is one operation from its invoke to its return.
type Call struct {
	At, Ret int32 // events; Ret is -1 if it did not return
	GaveUp  int32 // the event at which the caller gave up an acquire, -1 if it did not
}

func (x *Index) addCall(at, ret, gaveUp int32) {
	x.Calls = append(x.Calls, Call{At: at, Ret: ret, GaveUp: gaveUp})
}

// addUnfinished adds a call that was ended by a crash or is still open at the end of the history.
func (x *Index) addUnfinished(at, gaveUp int32) {
	if crash := x.CrashAfter(at); crash >= 0 {
		x.aborted = append(x.aborted, Call{At: at, Ret: crash, GaveUp: gaveUp})
		return
	}
	x.addCall(at, -1, gaveUp)
}

// CrashAfter returns the first crash of an event's client after that event, or -1.
func (x *Index) CrashAfter(at int32) int32 {
	crashes := x.crashed[x.Events[at].Client]
	if k, _ := slices.BinarySearch(crashes, at); k < len(crashes) {
		return crashes[k]
	}
	return -1
}

// RestartedBetween reports whether a client crashed or was closed between two events.
func (x *Index) RestartedBetween(client, from, to int) bool {
	between := func(at int32) bool { return from < int(at) && int(at) < to }
	return slices.ContainsFunc(x.crashed[client], between) || slices.ContainsFunc(x.closes[client], between)
}

// AllCalls yields every call, including those that a crash ended.
func (x *Index) AllCalls(yield func(*Call) bool) {
	for _, calls := range [][]Call{x.Calls, x.aborted} {
		for i := range calls {
			if !yield(&calls[i]) {
				return
			}
		}
	}
}

// TimeOrEnd returns the time of an event or, for -1, the end of the recording.
func (x *Index) TimeOrEnd(event int32) int64 {
	if event < 0 {
		return x.End
	}
	return x.Events[event].At
}

// WaitEnd returns the time at which the caller of an acquire stopped waiting for the lock.
func (x *Index) WaitEnd(k *Call) int64 { return min(x.TimeOrEnd(k.Ret), x.TimeOrEnd(k.GaveUp)) }

// WaitsBefore returns the time before which the caller of an acquire was definitely waiting. It
// is Never for a wait that is still open at the end of the history.
func (x *Index) WaitsBefore(k *Call) int64 {
	if k.Ret < 0 && k.GaveUp < 0 {
		return Never
	}
	return x.WaitEnd(k)
}

// Waits yields each blocking acquire with its invoke.
func (x *Index) Waits(yield func(*Call, *history.Event) bool) {
	for k := range x.AllCalls {
		if e := &x.Events[k.At]; e.Op == history.OpAcquire && !e.Try && !yield(k, e) {
			return
		}
	}
}

// giveUp records that the caller abandoned an acquire. It has no effect if the acquire has
// already returned.
func (x *Index) giveUp(i int, e *history.Event, p *process) {
	lock := x.lockID(e.Lock)
	at := p.findOpen(lock)
	if at >= 0 && p.open[at].gaveUp < 0 {
		p.open[at].gaveUp = int32(i)
	}
}

// giveUpEvent returns the give-up or close event that abandoned the acquire ending with e, or -1.
func (x *Index) giveUpEvent(o *openAcquire, e *history.Event) int32 {
	closes := x.closes[e.Client]
	if o.gaveUp >= 0 || len(closes) == 0 {
		return o.gaveUp
	}
	switch last := closes[len(closes)-1]; {
	case last > o.at:
		return last
	case x.Events[last].Process == e.Process:
		return o.at // invoked after the client was closed
	}
	return -1
}

// inspectOrClose handles an event of an inspect or a close.
func (x *Index) inspectOrClose(i int, e *history.Event) error {
	k := slices.IndexFunc(x.open, func(at int32) bool {
		o := &x.Events[at]
		return o.Op == e.Op && o.Process == e.Process && o.Lock == e.Lock
	})
	if e.Phase != history.Invoke {
		if k < 0 {
			return malformed(i, e, "process %d has no open %v", e.Process, e.Op)
		}
		call := x.open[k]
		x.addCall(call, int32(i), -1)
		x.open = slices.Delete(x.open, k, k+1)
		if e.Holder != nil {
			// It reports a holder, like a refused acquire.
			l := &x.Locks[x.lockID(e.Lock)]
			l.Attempts = append(l.Attempts, Attempt{Call: x.Events[call].At, Ret: e.At, Finished: e.At, Client: int32(e.Client),
				Holder: holderOf(e), CallEvent: call, RetEvent: int32(i), Failed: true, Inspect: true})
		}
		return nil
	}
	if k >= 0 {
		return malformed(i, e, "process %d already has an open %v", e.Process, e.Op)
	}
	x.open = append(x.open, int32(i))
	if e.Lock != "" {
		x.lockID(e.Lock) // it may never be acquired
	}
	if e.Op == history.OpClose {
		x.closes[e.Client] = append(x.closes[e.Client], int32(i))
		x.closeUnnotified(e)
	}
	return nil
}

// closeUnnotified marks the client's expired leases whose loss has not been reported. No
// notification is required after a close.
func (x *Index) closeUnnotified(e *history.Event) {
	for _, at := range x.unnotified[e.Client] {
		if g := &x.Grants[at]; g.Closed == Unset {
			g.Closed = e.At
		}
	}
	delete(x.unnotified, e.Client)
}

// GrantsBefore returns the number of grants of a lock that returned before the given time.
func (x *Index) GrantsBefore(l *Lock, at int64) int {
	known, _ := slices.BinarySearchFunc(l.Grants, at, func(g int32, at int64) int { return cmp.Compare(x.Grants[g].OK, at) })
	return known
}

// GrantsIn returns the range of a lock's grants that returned in (from, to).
func (x *Index) GrantsIn(lock string, from, to int64) (lo, hi int) {
	grants := x.Locks[x.ByName[lock]].Grants
	lo = sort.Search(len(grants), func(i int) bool { return x.Grants[grants[i]].OK > from })
	hi = sort.Search(len(grants), func(i int) bool { return x.Grants[grants[i]].OK >= to })
	return lo, max(lo, hi)
}

// WritersAfter returns a function from a time to the earliest return of an exclusive grant
// requested after it. By then, every earlier holder has lost the lock. With patient, only grants of
// calls that wait without a limit count. Those cannot pass a queue, so every earlier waiter is gone too.
func (x *Index) WritersAfter(l *Lock, patient bool) func(int64) int64 {
	var writers []*Grant
	for _, at := range l.Grants {
		g := &x.Grants[at]
		limited := x.Events[g.InvokeEvent].Try || x.Events[g.InvokeEvent].HasLimit
		if g.Mode == history.Exclusive && (!patient || !limited) {
			writers = append(writers, g)
		}
	}
	slices.SortFunc(writers, func(a, b *Grant) int { return int(min(1, max(-1, a.Sent-b.Sent))) })
	first := make([]int64, len(writers)+1)
	first[len(writers)] = Never
	for k := len(writers) - 1; k >= 0; k-- {
		first[k] = min(first[k+1], writers[k].OK)
	}
	return func(at int64) int64 {
		return first[sort.Search(len(writers), func(k int) bool { return writers[k].Sent > at })]
	}
}

// EarlyLoss is a loss that was reported while the lease should still have been valid, both
// by its holder's clock and in the store.
type EarlyLoss struct {
	At, Grant int32
	// Extended is the send time of the last request known to have extended the lease.
	Extended int64
}

// recordLoss records a reported loss if it came while the lease was still valid.
func (x *Index) recordLoss(i int, e *history.Event, g *Grant) {
	over := Earliest(g.Lost, g.Expire, g.Release, g.Crash) != Unset
	if over || x.MinValidity == 0 || e.At-g.Extended >= x.MinValidity {
		return
	}
	at := x.ByGrant[g.ID]
	x.EarlyLosses = append(x.EarlyLosses, EarlyLoss{At: int32(i), Grant: at, Extended: g.Extended})
}
