package index

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// A builder is the state of the one pass that validates a history and builds its index.
type builder struct {
	*Index
	params    *history.Params
	processes map[int]*process
	// By client: the calls in progress, and the grants that it has not released or been told that it lost.
	open   map[int][]*Call
	active map[int][]*Grant
}

type process struct {
	client  int
	crashes int  // of its client, before its first event
	ended   bool // an acquire or a release ended with info
}

// New indexes h. If h is malformed, it returns an error, and the index of the events before that.
func New(p *history.Params, h history.Events) (*Index, error) {
	x := &Index{Events: h, ByGrant: map[int64]*Grant{}, ByName: map[string]*Lock{}, crashes: map[int][]int{}, closes: map[int][]int{}}
	b := builder{Index: x, params: p, processes: map[int]*process{}, open: map[int][]*Call{}, active: map[int][]*Grant{}}
	for i := range h {
		e := &h[i]
		if err := b.add(i, e); err != nil {
			return x, fmt.Errorf("event %d (line %d of its file: %s c%d %v %v): %w", i, i+2, humanize.Exact(e.At), e.Client, e.Op, e.Phase, err)
		}
		x.End, x.HasRequestCounts = e.Time(), x.HasRequestCounts || e.Requests > 0
	}
	x.End = max(x.End, p.End)
	for _, k := range x.Calls {
		k.Finished = min(k.To, x.End)
		if k.Ended < 0 {
			b.addAttempt(k)
		}
	}
	x.collectPauses(p)
	if p.Profile != nil {
		x.addServerFaults()
	}
	x.deriveExpiries(p)
	return x, nil
}

func (b *builder) add(i int, e *history.Event) error {
	if err := e.Validate(); err != nil {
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
		return nil
	case e.Op.OfProbe():
		b.addOfProbe(i, e)
		return nil
	}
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
		b.cancel(i, e, func(k *Call) bool { return k.Lock == e.Lock && (k.process == e.Process || k.Op.OfProbe()) })
	default:
		return b.update(i, e, g)
	}
	return nil
}

// addOfProbe adds the calls that only probes make. They belong to no process.
func (b *builder) addOfProbe(i int, e *history.Event) {
	switch {
	case b.params.Profile == nil:
	case e.Op == history.OpCancel:
		b.cancel(i, e, func(k *Call) bool { return k.Grant == e.Grant })
	case callNames[e.Op] == "":
	case e.Phase == history.Invoke:
		b.begin(i, e)
	default:
		b.end(i, e, func(k *Call) bool { return k.Op == e.Op && k.Lock == e.Lock })
	}
}

func (b *builder) checkProcess(e *history.Event) error {
	p, crashes := b.processes[e.Process], len(b.crashes[e.Client])
	switch {
	case p == nil:
		b.processes[e.Process] = &process{client: e.Client, crashes: crashes}
	case p.client != e.Client:
		return fmt.Errorf("process %d belongs to c%d", e.Process, p.client)
	case p.crashes < crashes && e.Op != history.OpRead && e.Op != history.OpWrite:
		return fmt.Errorf("process %d has crashed", e.Process)
	}
	return nil
}

// checkGrant compares e with the grant that it names, which is nil if that is unknown.
func checkGrant(e *history.Event, g *Grant) error {
	switch {
	case e.Op == history.OpAcquire && g != nil:
		return fmt.Errorf("grant %d already exists", e.Grant)
	case e.Grant == 0, e.Op == history.OpAcquire, e.Op == history.OpCrash:
	case g == nil:
		return fmt.Errorf("grant %d is unknown", e.Grant)
	case g.Client != e.Client:
		return fmt.Errorf("grant %d belongs to c%d", e.Grant, g.Client)
	case g.Lock.Name != e.Lock:
		return fmt.Errorf("grant %d is of lock %s", e.Grant, g.Lock.Name)
	}
	return nil
}

// lock returns the lock with a name, adding it if it is new.
func (b *builder) lock(name string) *Lock {
	if b.ByName[name] == nil {
		b.ByName[name] = &Lock{Name: name}
		b.Locks = append(b.Locks, b.ByName[name])
	}
	return b.ByName[name]
}

// isOf reports whether e is an event of the open call k. A call is identified by its grant, or else by its process and lock.
func isOf(e *history.Event, k *Call) bool {
	if k.Grant != 0 {
		return k.Op == e.Op && k.Grant == e.Grant
	}
	return k.Op == e.Op && k.process == e.Process && k.Lock == e.Lock
}

func acquiresOrReleases(op history.Op) bool {
	return op == history.OpAcquire || op == history.OpRelease
}

func (b *builder) invoke(i int, e *history.Event, g *Grant) error {
	for _, k := range b.open[e.Client] {
		opposite := k.Op != e.Op && acquiresOrReleases(k.Op) && acquiresOrReleases(e.Op)
		conflicts := opposite && k.process == e.Process && k.Lock == e.Lock
		if conflicts || isOf(e, k) {
			return fmt.Errorf("process %d already has an open %v, since event %d", k.process, k.Op, k.Began)
		}
	}
	switch {
	case e.Op == history.OpAcquire && b.processes[e.Process].ended:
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
		b.lock(e.Lock) // it may never be acquired
	case history.OpRelease:
		g.Release = k
		b.endHold(i, e, g)
	}
	return nil
}

// begin opens the call that e invokes.
func (b *builder) begin(i int, e *history.Event) *Call {
	k := &Call{
		Span: Span{e.Time(), Never}, Op: e.Op, Mode: e.Mode, Try: e.Try, Client: e.Client, Lock: e.Lock, Grant: e.Grant,
		Began: i, Ended: -1, Result: &noResult, Canceled: Never, GiveUpEvent: -1, process: e.Process,
	}
	if slices.ContainsFunc(b.open[e.Client], func(o *Call) bool { return o.Op == history.OpClose }) {
		k.Canceled = k.From
	}
	closes := b.closes[e.Client]
	if e.Op == history.OpAcquire && len(closes) > 0 && b.Events[closes[len(closes)-1]].Process == e.Process {
		k.GiveUpEvent = i // its process has closed the client
	}
	if g := b.ByGrant[e.Grant]; g != nil {
		g.Calls = append(g.Calls, k)
	}
	b.Calls, b.open[e.Client] = append(b.Calls, k), append(b.open[e.Client], k)
	return k
}

// end ends the matching open calls of a client with e, a result or a crash. It returns the last of them, or nil.
func (b *builder) end(i int, e *history.Event, matches func(*Call) bool) (last *Call) {
	for _, k := range b.open[e.Client] {
		if matches(k) {
			k.To, k.Ended, last = e.Time(), i, k
			if e.Op == k.Op {
				k.Result = e
			}
			b.addAttempt(k)
		}
	}
	b.open[e.Client] = slices.DeleteFunc(b.open[e.Client], matches)
	return last
}

func (b *builder) addAttempt(k *Call) {
	ungranted := k.Op == history.OpAcquire && !k.Succeeded() && !k.Result.NotApplied
	if ungranted || k.Result.Holder != nil {
		l := b.lock(k.Lock)
		l.Attempts = append(l.Attempts, k)
	}
}

// cancel records that e asks the matching open calls of its client to return.
func (b *builder) cancel(i int, e *history.Event, matches func(*Call) bool) {
	for _, k := range b.open[e.Client] {
		if !matches(k) {
			continue
		}
		k.Canceled = min(k.Canceled, e.Time())
		if k.Op == history.OpAcquire && (k.GiveUpEvent < 0 || b.Events[k.GiveUpEvent].Op != history.OpGiveUp) {
			k.GiveUpEvent = i
		}
	}
}

// complete handles the result of a call.
func (b *builder) complete(i int, e *history.Event, g *Grant) error {
	k := b.end(i, e, func(k *Call) bool { return isOf(e, k) })
	switch {
	case k == nil:
		return fmt.Errorf("process %d has no open %v", e.Process, e.Op)
	case e.Op == history.OpAcquire && k.Mode != e.Mode:
		return fmt.Errorf("mode %v, invoked as %v", e.Mode, k.Mode)
	case e.Earliest() < k.From:
		return errors.New("not_before is before its invoke")
	case e.NotAfter != 0 && k.NotAfter() < k.From:
		return errors.New("not_after is before its invoke")
	}
	sent := max(k.From, time.Duration(e.NotBefore))
	switch {
	case e.Phase == history.Info && acquiresOrReleases(e.Op):
		b.processes[e.Process].ended = true
	case e.Op == history.OpAcquire && e.Phase == history.OK:
		g = &Grant{
			ID: e.Grant, Token: e.Token, Client: e.Client, Lock: b.lock(e.Lock), Mode: e.Mode, AutoRenew: e.AutoRenew,
			Acquire: k, Release: &noCall, Renewal: &noCall, Refusal: &noCall, Sent: sent, Extended: sent,
			Ending: Ending{Expire: Never, Lost: Never, Crash: Never, Closed: Never}, Bounds: Bounds{Retaken: Never},
		}
		b.ByGrant[g.ID], b.Grants, g.Lock.Grants = g, append(b.Grants, g), append(g.Lock.Grants, g)
		b.beginHold(i, e, g).Token = g.Token
	case e.Op == history.OpRenew && e.Phase == history.OK:
		g.Renewal, g.Extended = k, max(g.Extended, sent)
	case e.Op == history.OpRenew && e.Phase == history.Fail:
		g.addLoss(i)
		// If the lease may have expired locally, the failure need not come from the store. A
		// failure invoked no later than the grant proves less, so a later one replaces it.
		first := g.Refusal == &noCall || g.Refusal.From <= g.Acquire.To
		if first && g.Expire == Never && k.To < g.Extended+OrForever(b.params.Promises.ShortestHold) {
			g.Refusal = k
		}
	}
	return nil
}

// update handles an event about g that is not part of a call.
func (b *builder) update(i int, e *history.Event, g *Grant) error {
	switch h := g.LastHold(); e.Op {
	case history.OpExpire:
		g.Expire = min(g.Expire, e.Time())
		if g.Refusal.To == e.Time() { // it may have failed because of this expiry, and so proves nothing
			g.Refusal = &noCall
		}
		b.endHold(i, e, g)
	case history.OpLost:
		g.addLoss(i)
		if g.Lost == Never {
			g.Lost, g.LostEvent = e.Earliest(), i
		}
		b.endHold(i, e, g)
		h.To = min(h.To, max(h.From, e.Earliest()))
	case history.OpResume:
		if h.Ended < 0 || g.GivenUp() != Never {
			return fmt.Errorf("grant %d did not end by an expiry or a loss", g.ID)
		}
		g.Expire, g.Lost, h.Confirmed = Never, Never, 0
		b.beginHold(i, e, g) // it may be a new lease, whose token is unknown
	case history.OpAsk:
		if e.TTL > 0 {
			h.Confirmed, h.Confirmation = e.Earliest(), i
		}
	}
	return nil
}

func (g *Grant) addLoss(event int) {
	if min(g.Lost, g.Expire, g.GivenUp()) == Never {
		g.Losses = append(g.Losses, Loss{event, g.Extended})
	}
}

func (b *builder) beginHold(i int, e *history.Event, g *Grant) *Hold {
	h := &Hold{
		Span: Span{e.Time(), Never}, Acquire: g.Acquire.Span, Client: g.Client, Lock: e.Lock, Mode: g.Mode, Grant: g,
		Began: i, Ended: -1, Known: Never, position: len(g.Lock.Holds),
	}
	g.Holds, g.Lock.Holds = append(g.Holds, h), append(g.Lock.Holds, h)
	b.active[g.Client] = append(b.active[g.Client], g)
	return h
}

// endHold ends the hold of g with e, unless it has ended before. After an expiry, its loss signal is still due.
func (b *builder) endHold(i int, e *history.Event, g *Grant) {
	if h := g.LastHold(); h.Ended < 0 {
		h.To, h.Known, h.Ended, h.EndOp = e.Time(), e.Time(), i, e.Op
	}
	if e.Op != history.OpExpire {
		b.active[g.Client] = slices.DeleteFunc(b.active[g.Client], func(o *Grant) bool { return o == g })
	}
}

// crash ends every hold, call and process of a client.
func (b *builder) crash(i int, e *history.Event) {
	b.crashes[e.Client] = append(b.crashes[e.Client], i)
	b.end(i, e, func(*Call) bool { return true })
	for _, g := range slices.Clone(b.active[e.Client]) {
		g.Crash = e.Time()
		b.endHold(i, e, g)
	}
}

// close cancels every call of a client. The loss of its expired leases need no longer be reported.
func (b *builder) close(i int, e *history.Event) {
	b.closes[e.Client] = append(b.closes[e.Client], i)
	b.cancel(i, e, func(*Call) bool { return true })
	for _, g := range b.active[e.Client] {
		if g.Expire != Never {
			g.Closed = min(g.Closed, e.Time())
		}
	}
}
