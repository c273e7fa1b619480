package index

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/oracle"
)

// A builder reads the events of a history in order. It checks that each event is possible after the
// earlier events, and adds the event to the index. In its methods, e is the current event, i is the
// position of e in the history, and g is the grant that e refers to, or nil.
type builder struct {
	*Index
	params *history.Params
	// processes has the processes seen so far, by history.Event.Process.
	processes map[int]*process
	open      openCalls
	// activeGrants has, for each client, the grants that have not ended by a release, a loss
	// signal or a crash. An expired grant stays active, because its holder still awaits a loss
	// signal.
	activeGrants map[int]map[*Grant]bool
	// ongoing[OpStall] is true while a stall of the server lasts, and ongoing[OpDrain] during a
	// drain.
	ongoing map[history.Op]bool
}

// A process is a sequence of operations of one client, and not a process of the operating system. A
// client continues under a new process number after a crash. It also does so after an acquire or a
// release with an unknown outcome, because that call may still take effect during later calls,
// which would then not be in sequence. The convention comes from the testing tool Jepsen.
type process struct {
	client int
	// crashes is how often the client had crashed before the first event of the process. Any
	// further crash ends the process.
	crashes int
	// retired is true if an acquire or a release had an unknown outcome. The process must not
	// acquire again after that.
	retired bool
}

// New validates h and returns its index. If h is malformed, New returns an error together with a
// partial index, which covers the events before the offending event. In a partial index, the field
// Bounds of each grant is not filled in.
func New(p *history.Params, h history.Events) (*Index, error) {
	x := &Index{
		Events:  h,
		ByGrant: map[int64]*Grant{},
		ByName:  map[string]*Lock{},
		crashes: map[int][]int{},
		closes:  map[int][]int{},
	}
	var err error
	if x.Oracle, err = oracle.Decode(p.Oracle); err != nil {
		return x, err
	}
	b := builder{
		Index:        x,
		params:       p,
		processes:    map[int]*process{},
		open:         newOpenCalls(),
		activeGrants: map[int]map[*Grant]bool{},
		ongoing:      map[history.Op]bool{},
	}
	for i := range h {
		e := &h[i]
		if err := b.add(i, e); err != nil {
			return x, fmt.Errorf("event %d (%s c%d %v %v): %w", i, humanize.Exact(e.At), e.Client, e.Op, e.Phase, err)
		}
		x.End = e.Time()
		x.HasRequestCounts = x.HasRequestCounts || e.Requests > 0
	}

	// Now that the end of the recording is known, account for the calls that never ended.
	x.End = max(x.End, p.End)
	for _, k := range x.Calls {
		k.Finished = min(k.To, x.End)
		if k.Ended < 0 {
			b.addAttempt(k)
		}
	}

	// Derive what depends on the whole history.
	x.collectPauses(p)
	x.addServerFaults()
	x.deriveExpiries(p)
	return x, nil
}

// add validates the event e and adds it to the index. While the index is being built, b.End is the
// time of the previous event.
func (b *builder) add(i int, e *history.Event) error {
	if err := cmp.Or(e.Validate(), checkKind(b.params.Kind, e.Op)); err != nil {
		return err
	}
	switch clients := b.params.Clients; {
	case e.Time() < b.End:
		return fmt.Errorf("time goes backwards: the previous event is at %s", humanize.Exact(int64(b.End)))
	case clients > 0 && max(e.Client, *cmp.Or(e.Holder, &e.Client)) >= clients:
		return fmt.Errorf("there are only %s", humanize.Counted(clients, "client"))
	case e.Op == history.OpTamper:
		l := b.lock(e.Lock)
		l.Tampered = append(l.Tampered, e.Time())
		l.Edited = append(l.Edited, e.Time())
		return nil
	case e.Op.OfProbe():
		return b.addOfProbe(i, e)
	}
	// All remaining events belong to a process, and may refer to a grant.
	g := b.ByGrant[e.Grant]
	if err := cmp.Or(b.checkProcess(e), checkGrant(e, g)); err != nil {
		return err
	}
	switch e.Op {
	case history.OpAcquire, history.OpRenew, history.OpRelease, history.OpInspect, history.OpClose:
		if e.Phase == history.Invoke {
			return b.invoke(i, e, g)
		}
		return b.complete(i, e, g)
	case history.OpCrash:
		b.crash(i, e)
	case history.OpGiveUp:
		// A give-up says that the caller has abandoned its acquire. Cancel the open calls of that
		// process on the lock. The calls that only probes make, such as a reentry, have no process
		// number to compare, so cancel all of those that the client has open on the lock.
		for _, k := range slices.Concat(b.open.byProcess[e.Process], b.open.ofProbe[e.Client]) {
			if k.Lock == e.Lock {
				b.cancel(i, e, k)
			}
		}
	default:
		return b.update(i, e, g)
	}
	return nil
}

// addOfProbe handles an event that belongs to no process (see history.Op.OfProbe). The event is
// indexed only if it begins, cancels or ends a call, such as a manual renewal or a reentry.
func (b *builder) addOfProbe(i int, e *history.Event) error {
	if err := checkGrant(e, b.ByGrant[e.Grant]); err != nil {
		return err
	}
	switch {
	case e.Op == history.OpStall, e.Op == history.OpDrain:
		return b.alternate(e)
	case e.Op == history.OpCancel:
		b.cancel(i, e, b.open.byGrant[e.Grant]...)
	case callNames[e.Op] == "": // not a call, but a fault, a request or the like
	case e.Phase == history.Invoke:
		b.begin(i, e)
	default:
		// The calls that only probes make have no process number. So find the call to which this result
		// belongs by its operation and lock.
		for _, k := range slices.Clone(b.open.ofProbe[e.Client]) {
			if k.Op == e.Op && k.Lock == e.Lock {
				b.endCall(i, e, k)
			}
		}
	}
	return nil
}

// alternate handles the beginning or the end of a stall or a drain. It returns an error unless
// beginnings and ends alternate, because nothing else says which of them belong together.
func (b *builder) alternate(e *history.Event) error {
	begins := e.Phase == history.Invoke
	switch {
	case begins && b.ongoing[e.Op]:
		return fmt.Errorf("the previous %v has not ended", e.Op)
	case !begins && !b.ongoing[e.Op]:
		return fmt.Errorf("no %v has begun", e.Op)
	}
	b.ongoing[e.Op] = begins
	return nil
}

// checkProcess returns an error if the process of e belongs to another client or has crashed. It
// registers the process if it is new.
func (b *builder) checkProcess(e *history.Event) error {
	p := b.processes[e.Process]
	crashes := len(b.crashes[e.Client])
	switch {
	case p == nil:
		b.processes[e.Process] = &process{client: e.Client, crashes: crashes}
	case p.client != e.Client:
		return fmt.Errorf("process %d belongs to c%d", e.Process, p.client)
	case p.crashes < crashes && e.Op != history.OpRead && e.Op != history.OpWrite:
		// A holder reads and writes a resource that the lock protects. Only such an access may follow
		// the crash of its process, because the access may have been in flight at the crash.
		return fmt.Errorf("process %d has crashed", e.Process)
	}
	return nil
}

// checkGrant returns an error if e does not fit the grant that it names. An acquire must not name an
// existing grant. Any other event that names a grant, except a crash, must name an existing grant of
// the same client and lock. g is the grant with the ID e.Grant, or nil if there is no such grant
// yet.
func checkGrant(e *history.Event, g *Grant) error {
	switch {
	case e.Op == history.OpAcquire && g != nil:
		return fmt.Errorf("grant %d already exists", e.Grant)
	case e.Grant == 0, e.Op == history.OpAcquire, e.Op == history.OpCrash: // nothing to compare
	case g == nil:
		return fmt.Errorf("grant %d is unknown", e.Grant)
	case g.Client != e.Client:
		return fmt.Errorf("grant %d belongs to c%d", e.Grant, g.Client)
	case g.Lock.Name != e.Lock:
		return fmt.Errorf("grant %d is of lock %+q, not of %+q", e.Grant, g.Lock.Name, e.Lock)
	}
	return nil
}

// lock returns the lock with the given name, and adds it to the index if it is new.
func (b *builder) lock(name string) *Lock {
	if b.ByName[name] == nil {
		b.ByName[name] = &Lock{Name: name}
		b.Locks = append(b.Locks, b.ByName[name])
	}
	return b.ByName[name]
}

func acquiresOrReleases(op history.Op) bool {
	return op == history.OpAcquire || op == history.OpRelease
}

// invoke handles an event that invokes a call.
func (b *builder) invoke(i int, e *history.Event, g *Grant) error {
	// The same call must not be open twice, and a process must not acquire and release one lock at
	// the same time.
	open := b.open.find(e)
	for _, k := range b.open.byProcess[e.Process] {
		opposite := k.Op != e.Op && acquiresOrReleases(k.Op) && acquiresOrReleases(e.Op)
		if opposite && k.Lock == e.Lock && (open == nil || k.Began < open.Began) {
			open = k
		}
	}
	switch {
	case open != nil:
		return fmt.Errorf("process %d already has an open %v, since event %d", open.process, open.Op, open.Began)
	case e.Op == history.OpAcquire && b.processes[e.Process].retired:
		return fmt.Errorf("process %d ended with an info; the client must continue as a new process", e.Process)
	case e.Op == history.OpRelease && g.Release != &noCall:
		return fmt.Errorf("grant %d was already released", g.ID)
	case e.Op == history.OpClose:
		b.close(i, e)
	}
	k := b.begin(i, e)
	switch e.Op {
	case history.OpAcquire:
		l := b.lock(e.Lock)
		l.Acquires = append(l.Acquires, k)
	case history.OpInspect:
		b.lock(e.Lock) // add the lock now, in case nobody ever acquires it
	case history.OpRelease:
		// The hold ends at the invoke, because the client stops relying on the lock when it asks to
		// release it.
		g.Release = k
		b.endHold(i, e, g)
	}
	return nil
}

// begin adds the call that e invokes to the index and to the open calls, and returns the call.
func (b *builder) begin(i int, e *history.Event) *Call {
	k := &Call{
		Span:        Span{e.Time(), Never},
		Op:          e.Op,
		Mode:        e.Mode,
		Try:         e.Try,
		Client:      e.Client,
		Lock:        e.Lock,
		Grant:       e.Grant,
		Began:       i,
		Ended:       -1,
		Result:      &noResult,
		Canceled:    Never,
		GiveUpEvent: -1,
		process:     e.Process,
	}
	// A call that begins while its client is being closed is canceled from the start.
	if b.open.closing[e.Client] > 0 {
		k.Canceled = k.From
	}
	// An acquire with a closed client must not wait, so it counts as given up at its invoke. A client
	// that is opened again after a close continues under new process numbers. So if this process made
	// the latest close, the acquire is certainly using the closed client.
	closes := b.closes[e.Client]
	if e.Op == history.OpAcquire && len(closes) > 0 && b.Events[closes[len(closes)-1]].Process == e.Process {
		k.GiveUpEvent = i
	}
	if g := b.ByGrant[e.Grant]; g != nil {
		g.Calls = append(g.Calls, k)
	}
	b.Calls = append(b.Calls, k)
	b.open.add(k)
	return k
}

// endCall ends the open call k. e is either its result or a crash, which leaves it without a result.
func (b *builder) endCall(i int, e *history.Event, k *Call) {
	k.To = e.Time()
	k.Ended = i
	if e.Op == k.Op {
		k.Result = e
	}
	b.addAttempt(k)
	b.open.remove(k)
}

// addAttempt adds k to Lock.Attempts in two cases: k is an acquire that gave no grant, or the
// result of k says who holds the lock.
func (b *builder) addAttempt(k *Call) {
	// An acquire that the store never applied cannot have changed the lock, so it does not count.
	ungranted := k.Op == history.OpAcquire && !k.Succeeded() && !k.Result.NotApplied
	if ungranted || k.Result.Holder != nil {
		l := b.lock(k.Lock)
		l.Attempts = append(l.Attempts, k)
	}
}

// cancel marks open calls as canceled. e is a give-up, a cancellation or the invoke of a close.
func (b *builder) cancel(i int, e *history.Event, calls ...*Call) {
	for _, k := range calls {
		k.Canceled = min(k.Canceled, e.Time())
		// Record e as the event that tells an acquire to stop waiting. It replaces an event that is
		// recorded already, unless that is an OpGiveUp, which says best when and why the caller gave
		// up.
		if k.Op == history.OpAcquire && (k.GiveUpEvent < 0 || b.Events[k.GiveUpEvent].Op != history.OpGiveUp) {
			k.GiveUpEvent = i
		}
	}
}

// complete handles an event that is the result of a call. It ends the call, and records what the
// result means for the process or the grant.
func (b *builder) complete(i int, e *history.Event, g *Grant) error {
	k := b.open.find(e)
	if k != nil {
		b.endCall(i, e, k)
	}
	switch {
	case k == nil:
		for _, other := range b.open.byProcess[e.Process] {
			if other.Op == e.Op && other.Lock != e.Lock {
				return fmt.Errorf("process %d has no open %v of lock %+q, but one of %+q", e.Process, e.Op, e.Lock, other.Lock)
			}
		}
		return fmt.Errorf("process %d has no open %v", e.Process, e.Op)
	case e.Op == history.OpAcquire && k.Mode != e.Mode:
		return fmt.Errorf("mode %v, invoked as %v", e.Mode, k.Mode)
	case e.Earliest() < k.From:
		return errors.New("not_before is before its invoke")
	case e.NotAfter != 0 && k.NotAfter() < k.From:
		return errors.New("not_after is before its invoke")
	}
	// sent is the earliest time at which the call may have taken effect.
	sent := max(k.From, time.Duration(e.NotBefore))
	switch {
	case e.Phase == history.Info && acquiresOrReleases(e.Op):
		b.processes[e.Process].retired = true
	case e.Op == history.OpAcquire && e.Phase == history.OK:
		g = &Grant{
			ID:        e.Grant,
			Token:     e.Token,
			Client:    e.Client,
			Lock:      b.lock(e.Lock),
			Mode:      e.Mode,
			AutoRenew: e.AutoRenew,
			Acquire:   k,
			Release:   &noCall,
			Renewal:   &noCall,
			Refusal:   &noCall,
			Sent:      sent,
			Extended:  sent,
			Expire:    Never, Lost: Never, Crash: Never, Closed: Never,
			Retaken: Never,
		}
		b.ByGrant[g.ID] = g
		b.Grants = append(b.Grants, g)
		g.Lock.Grants = append(g.Lock.Grants, g)
		b.beginHold(i, e, g).Token = g.Token
	case e.Op == history.OpRenew && e.Phase == history.OK:
		g.Renewal = k
		g.Extended = max(g.Extended, sent)
	case e.Op == history.OpRenew && e.Phase == history.Fail:
		g.addLoss(i)
		// A failed renewal may prove that the store has dropped the lease, and g.Refusal keeps the
		// first such failure. There is one exception. A renewal that was invoked at the very instant of
		// the grant may have reached the store before the grant, and failed for that reason. So let a
		// later failure replace it.
		first := g.Refusal == &noCall || g.Refusal.From <= g.Acquire.To
		// A library may refuse to renew an expired lease without asking the store. So a failure proves
		// something only if the lease cannot have expired by the holder's clock. The lock promises that
		// no lease expires by that clock within ShortestHold of its last extension.
		if first && g.Expire == Never && k.To < g.Extended+OrForever(b.params.Promises.ShortestHold) {
			g.Refusal = k
		}
	}
	return nil
}

// update handles an event that is about the grant g and is not part of a call: an expiry, a loss
// signal, a lease that becomes valid again, or an answer about the validity of the lease. Accesses
// to the protected resource and to the lock's data need no indexing, and are ignored.
func (b *builder) update(i int, e *history.Event, g *Grant) error {
	switch h := g.LastHold(); e.Op {
	case history.OpExpire:
		g.Expire = min(g.Expire, e.Time())
		// A renewal that failed at this very instant may have failed because of this expiry, so it
		// proves nothing about the store.
		if g.Refusal.To == e.Time() {
			g.Refusal = &noCall
		}
		b.endHold(i, e, g)
	case history.OpLost:
		g.addLoss(i)
		if g.Lost == Never {
			g.Lost = e.Earliest()
			g.LostEvent = i
		}
		b.endHold(i, e, g)
		// The history may give only an interval for the loss signal, from e.Earliest() to e.Time(). A
		// hold is a time in which the client certainly knew of no loss, so end it at the start of that
		// interval.
		h.To = min(h.To, max(h.From, e.Earliest()))
	case history.OpResume:
		if h.Ended < 0 || g.GivenUp() != Never {
			return fmt.Errorf("grant %d did not end by an expiry or a loss", g.ID)
		}
		g.Expire = Never
		g.Lost = Never
		// h is the hold that has ended. The holder may have asked whether its lease is valid (OpAsk),
		// and the answer "valid" may have been recorded just before this event. That answer has set
		// h.Confirmed, but was really about the new hold. So reset the field.
		h.Confirmed = 0
		// The new hold gets no token, because the library may have taken a new lease.
		b.beginHold(i, e, g)
	case history.OpAsk:
		if e.TTL > 0 && e.Earliest() <= h.To { // the answer is that the lease is valid
			h.Confirmed = e.Earliest()
			h.Confirmation = i
		}
	}
	return nil
}

// addLoss adds a loss signal or a failed renewal to g.Losses, unless the grant has already ended
// for its holder.
func (g *Grant) addLoss(event int) {
	if min(g.Lost, g.Expire, g.GivenUp()) == Never {
		g.Losses = append(g.Losses, Loss{event, g.Extended})
	}
}

// beginHold adds a hold of g that begins with the event e, and returns the hold.
func (b *builder) beginHold(i int, e *history.Event, g *Grant) *Hold {
	h := &Hold{
		Span:     Span{e.Time(), Never},
		Acquire:  g.Acquire.Span,
		Client:   g.Client,
		Lock:     e.Lock,
		Mode:     g.Mode,
		Grant:    g,
		Began:    i,
		Ended:    -1,
		Known:    Never,
		position: len(g.Lock.Holds),
	}
	g.Holds = append(g.Holds, h)
	g.Lock.Holds = append(g.Lock.Holds, h)
	if b.activeGrants[g.Client] == nil {
		b.activeGrants[g.Client] = map[*Grant]bool{}
	}
	b.activeGrants[g.Client][g] = true
	return h
}

// endHold ends the current hold of g with the event e, unless the hold has already ended. It also
// removes g from the active grants, unless e is an expiry.
func (b *builder) endHold(i int, e *history.Event, g *Grant) {
	if h := g.LastHold(); h.Ended < 0 {
		h.To = e.Time()
		h.Known = e.Time()
		h.Ended = i
		h.EndOp = e.Op
	}
	// After an expiry, the holder must still get a loss signal, unless its client crashes or is
	// closed first. Keep g active, so that such a crash or close is recorded in g.
	if e.Op != history.OpExpire {
		delete(b.activeGrants[g.Client], g)
	}
}

// crash handles the crash of a client, which ends all of the client's calls, holds and processes.
func (b *builder) crash(i int, e *history.Event) {
	b.crashes[e.Client] = append(b.crashes[e.Client], i)
	for _, k := range b.open.ofClient(e.Client) {
		b.endCall(i, e, k)
	}
	for g := range b.activeGrants[e.Client] { // grants do not affect each other, so any order will do
		g.Crash = e.Time()
		b.endHold(i, e, g)
	}
}

// close handles the invoke of a close, which cancels all open calls of the client. It also sets
// Closed in the client's expired grants, because a closed client need not signal their loss.
func (b *builder) close(i int, e *history.Event) {
	b.closes[e.Client] = append(b.closes[e.Client], i)
	b.cancel(i, e, b.open.ofClient(e.Client)...)
	for g := range b.activeGrants[e.Client] {
		if g.Expire != Never {
			g.Closed = min(g.Closed, e.Time())
		}
	}
}
