package linearizability

import (
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
)

// noOp is the open operation of a client that has none.
const noOp history.Op = 0

// simService is a small lock service with occasional bugs, and clients that call it at random. It
// generates well-formed histories near the boundary of linearizability.
type simService struct {
	t       *rapid.T
	p       history.Params
	bugRate int // per mille of the responses
	now     int64
	h       history.Events
	grants  int64
	tokens  uint64
	holders []held
	clients []genClient
	procs   int
	retakes bool // a client may be granted its own lease again
}

type held struct {
	client  int
	grant   int64
	token   uint64
	mode    history.Mode
	renewed int64
}

type genClient struct {
	client  int
	process int
	op      history.Op // open, or noOp
	mode    history.Mode
	invoked int64
	sent    int64
	// The effect of the open operation, once it has been applied.
	applied bool
	result  history.Phase
	holder  int
	token   uint64
	grant   int64
	has     bool
	hasMode history.Mode
}

// All times are multiples of genTick, so lease ends often coincide with events.
const (
	genTick = int64(500 * time.Millisecond)
	genTTL  = int64(5 * time.Second)
	// genDriftPPM makes a lease end a tick early, and a hold two.
	genDriftPPM = 100_000
)

func genHistory(t *rapid.T, events int) (history.Params, history.Events) {
	w := &simService{t: t}
	return w.history(events)
}

// genRetakes is like genHistory, for a lock that lets a client reacquire its own lease.
func genRetakes(t *rapid.T, events int) (history.Params, history.Events) {
	w := &simService{t: t, retakes: true}
	p, h := w.history(events)
	p.Promises.NoRetake = false
	return p, h
}

func (w *simService) history(events int) (history.Params, history.Events) {
	t := w.t
	w.bugRate = rapid.SampledFrom([]int{0, 30, 100, 300}).Draw(t, "lies")
	drift := rapid.SampledFrom([]int64{0, genDriftPPM}).Draw(t, "drift")
	w.p = history.Params{TTL: time.Duration(genTTL), Clients: 3, MaxClockDriftPPM: drift, Promises: history.LeasePromises(time.Duration(genTTL), drift)}
	w.p.Promises.Tokens = rapid.Bool().Draw(t, "tokens")
	// Sometimes the last client makes two calls at a time.
	callers := rapid.SampledFrom([]int{3, 3, 4}).Draw(t, "callers")
	for i := range callers {
		w.clients = append(w.clients, genClient{client: min(i, 2), process: i})
	}
	w.procs = callers
	shared := rapid.IntRange(0, 2).Draw(t, "shared")
	for len(w.h) < events {
		w.now += genTick * int64(rapid.SampledFrom([]int{0, 0, 1, 1, 2, 7}).Draw(t, "pass"))
		c := &w.clients[rapid.IntRange(0, callers-1).Draw(t, "caller")]
		w.act(c.client, c, shared)
	}
	return w.p, w.h
}

func (w *simService) chance(what string, permille int) bool {
	return permille > 0 && rapid.IntRange(0, 999).Draw(w.t, what) < permille
}

func (w *simService) buggy() bool { return w.chance("lie", w.bugRate) }

func (w *simService) event(i int, c *genClient, op history.Op, phase history.Phase) *history.Event {
	e := history.Event{At: w.now, Client: i, Process: c.process, Op: op, Phase: phase, Lock: "a"}
	if op != history.OpAcquire {
		e.Grant, e.Mode = c.grant, c.hasMode
	} else {
		e.Mode = c.mode
	}
	w.h = append(w.h, e)
	return &w.h[len(w.h)-1]
}

func (w *simService) act(i int, c *genClient, shared int) {
	switch {
	case c.op == noOp && !c.has:
		c.mode = history.Exclusive
		if shared > 0 && w.chance("reads", 300*shared) {
			c.mode = history.Shared
		}
		c.op, c.applied, c.invoked, c.sent = history.OpAcquire, false, w.now, w.now
		w.event(i, c, history.OpAcquire, history.Invoke)
	case c.op == noOp:
		w.actAsHolder(i, c)
	case !c.applied:
		w.apply(i, c)
	default:
		w.respond(i, c)
	}
}

// actAsHolder takes the next step of a client that has a grant.
func (w *simService) actAsHolder(i int, c *genClient) {
	switch n := rapid.IntRange(0, 9).Draw(w.t, "holder"); {
	case n < 4:
		c.op = history.OpRenew
	case n < 8:
		c.op = history.OpRelease
	case n == 8:
		w.event(i, c, history.OpExpire, history.Info)
		c.has = false
		return
	default:
		w.event(i, c, history.OpCrash, history.Info)
		for k := range w.clients {
			if other := &w.clients[k]; other.client == i {
				w.newProcess(other)
				other.has, other.op = false, noOp
			}
		}
		return
	}
	c.applied, c.invoked, c.sent = false, w.now, w.now
	w.event(i, c, c.op, history.Invoke)
}

func (w *simService) newProcess(c *genClient) {
	c.process = w.procs
	w.procs++
}

// apply performs the open operation at the service, or loses its response.
func (w *simService) apply(i int, c *genClient) {
	if w.chance("vanishes", 100) {
		w.loseResponse(i, c)
		return
	}
	w.holders = slices.DeleteFunc(w.holders, func(h held) bool {
		return w.now >= h.renewed+int64(w.p.Promises.ShortestLease) && w.chance("expires", 500)
	})
	at := slices.IndexFunc(w.holders, func(h held) bool { return h.grant == c.grant })
	switch c.op {
	case history.OpAcquire:
		if !w.tryGrant(i, c) && w.chance("waits", 500) {
			c.sent = w.now
			return // and tries again
		}
	case history.OpRenew, history.OpRelease:
		c.result = history.Fail
		if at >= 0 != w.buggy() {
			c.result = history.OK
		}
		if at >= 0 && c.op == history.OpRenew {
			w.holders[at].renewed = c.invoked
		}
		if at >= 0 && c.op == history.OpRelease && !w.buggy() {
			w.holders = slices.Delete(w.holders, at, at+1)
		}
	}
	c.applied = true
}

func (w *simService) tryGrant(i int, c *genClient) bool {
	own := func(h held) bool { return w.retakes && h.client == i }
	kept := slices.ContainsFunc(w.holders, own)
	w.holders = slices.DeleteFunc(w.holders, own)
	free := !slices.ContainsFunc(w.holders, func(h held) bool { return h.mode == history.Exclusive || c.mode == history.Exclusive })
	c.result, c.holder = history.Fail, 0
	if free == w.buggy() {
		if len(w.holders) > 0 {
			c.holder = 1 + w.holders[0].client
		} else if w.bugRate > 0 {
			c.holder = rapid.IntRange(0, 3).Draw(w.t, "wrong holder")
		}
		return false
	}
	w.grants++
	if !kept || w.chance("new token", 500) {
		w.tokens++
	}
	if w.buggy() {
		w.tokens -= min(w.tokens, 2)
	}
	c.result = history.OK
	c.token, c.grant = max(w.tokens, 1), w.grants
	if w.chance("no token", 20) {
		c.token = 0
	}
	w.holders = append(w.holders, held{client: i, grant: w.grants, token: c.token, mode: c.mode, renewed: c.sent})
	return true
}

// loseResponse ends the open operation with an unknown outcome. It may have taken effect.
func (w *simService) loseResponse(i int, c *genClient) {
	op := c.op
	c.op = noOp
	var until int64
	switch {
	case op == history.OpAcquire && w.chance("lands", 500):
		w.tryGrant(i, c)
		if w.chance("known", 500) {
			until = max(w.now, 1)
		}
	case op == history.OpAcquire && w.chance("known never", 500):
		until = -1
	case op == history.OpRelease && w.chance("lands", 500):
		w.holders = slices.DeleteFunc(w.holders, func(h held) bool { return h.grant == c.grant })
		if w.chance("known", 500) {
			until = max(w.now, 1)
		}
	}
	grant := c.grant
	if op == history.OpAcquire {
		c.grant = 0
	}
	e := w.event(i, c, op, history.Info)
	e.NotAfter, e.NotApplied = max(0, until), until < 0
	c.grant = grant
	if op != history.OpRenew {
		c.has = false
		w.newProcess(c)
	}
}

// reported returns a client as an Event.Holder, or nil for -1.
func reported(client int) *int {
	if client < 0 {
		return nil
	}
	return &client
}

// respond completes the open operation.
func (w *simService) respond(i int, c *genClient) {
	op := c.op
	c.op = noOp
	e := w.event(i, c, op, c.result)
	switch {
	case op == history.OpAcquire && c.result == history.OK:
		e.Grant, e.Token = c.grant, 0
		if w.p.Promises.Tokens {
			e.Token = c.token
		}
		if c.sent > c.invoked && w.chance("since", 500) {
			e.NotBefore = c.sent
		}
		c.has, c.hasMode = true, c.mode
	case op == history.OpAcquire:
		e.Grant, e.Holder = 0, reported(c.holder-1)
	case op == history.OpRelease:
		c.has = false
	case c.result == history.Fail:
		c.has = false
	}
}

func genProof(t *rapid.T) history.ReleaseProof {
	return rapid.SampledFrom([]history.ReleaseProof{history.ReleaseProvesHeld, history.ReleaseProvesGone, history.ReleaseProvesNothing}).Draw(t, "proof")
}

// addOtherOps inserts, at random positions, the operations that genHistory does not generate.
func addOtherOps(t *rapid.T, h history.Events) history.Events {
	var out history.Events
	type ended struct{ e history.Event }
	var expired []ended
	asked := map[int]bool{} // processes with an inspect open
	for _, e := range h {
		out = append(out, addOptionalFields(t, e))
		if e.Op == history.OpCrash {
			expired = slices.DeleteFunc(expired, func(x ended) bool { return x.e.Client == e.Client })
			continue
		}
		if e.Op == history.OpExpire {
			expired = append(expired, ended{e})
		}
		if rapid.IntRange(0, 2).Draw(t, "more") > 0 {
			continue
		}
		more := history.Event{At: e.At, Client: e.Client, Process: e.Process, Lock: e.Lock, Phase: history.Info}
		switch rapid.IntRange(0, 4).Draw(t, "which") {
		case 0:
			more.Op = history.OpGiveUp
		case 1:
			more.Op = history.OpTamper
		case 2:
			if e.Grant == 0 {
				continue
			}
			more.Op, more.Phase, more.Grant = history.OpAsk, history.OK, e.Grant
			more.TTL = time.Duration(rapid.Int64Range(-1, 2).Draw(t, "valid for"))
		case 3:
			more.Op, more.Phase = history.OpInspect, history.Invoke
			if asked[e.Process] {
				more.Phase, more.Holder = history.OK, reported(rapid.IntRange(-1, 2).Draw(t, "inspected"))
			}
			asked[e.Process] = !asked[e.Process]
		case 4:
			if len(expired) == 0 {
				continue
			}
			x := expired[0].e
			expired = expired[1:]
			more = x
			more.At, more.Op = e.At, history.OpResume
		}
		out = append(out, more)
	}
	return out
}

// addOptionalFields sets the optional fields of an event at random.
func addOptionalFields(t *rapid.T, e history.Event) history.Event {
	switch {
	case e.Op == history.OpAcquire && e.Phase == history.Invoke:
		e.Try = rapid.Bool().Draw(t, "try")
	case e.Op == history.OpAcquire && e.Phase == history.OK:
		e.AutoRenew = rapid.Bool().Draw(t, "renews")
	case e.Op == history.OpAcquire && e.Phase == history.Fail:
		e.Held = rapid.Bool().Draw(t, "held")
	}
	if (e.Op == history.OpAcquire || e.Op == history.OpRenew || e.Op == history.OpRelease) && e.Phase != history.Invoke {
		e.Requests = rapid.Int32Range(0, 9).Draw(t, "requests")
	}
	return e
}

// claims are what a lock is checked against, besides the five rules.
type claims struct {
	history.Promises
	oracle.Guarantees
}

// genPromises returns p with promises and guarantees that it draws, and p with a second set that is no stronger.
func genPromises(t *rapid.T, p history.Params) (history.Params, history.Params) {
	var strong, weak claims
	flag := func(name string) (bool, bool) {
		n := rapid.IntRange(0, 2).Draw(t, name)
		return n > 0, n > 1
	}
	bound := func(name string, limit int64) (int64, int64) {
		tight := rapid.Int64Range(0, limit).Draw(t, name)
		loose := tight + rapid.Int64Range(0, limit).Draw(t, name+" slack")
		if tight == 0 || rapid.IntRange(0, 3).Draw(t, name+" none") == 0 {
			loose = 0
		}
		return tight, loose
	}
	strong.Promises, weak.Promises = p.Promises, p.Promises
	strong.Holders = rapid.IntRange(0, 3).Draw(t, "holders")
	weak.Holders = strong.Holders // more holders is not weaker: each permit must be granted
	strong.ShortestLease = time.Duration(rapid.Int64Range(0, 2*genTTL).Draw(t, "lease"))
	weak.ShortestLease = time.Duration(rapid.Int64Range(0, int64(strong.ShortestLease)).Draw(t, "less lease"))
	strong.ShortestHold = time.Duration(rapid.Int64Range(0, 2*genTTL).Draw(t, "hold"))
	weak.ShortestHold = time.Duration(rapid.Int64Range(0, int64(strong.ShortestHold)).Draw(t, "less hold"))
	strong.Release = genProof(t)
	weak.Release = history.ReleaseProof(rapid.IntRange(0, int(strong.Release)).Draw(t, "less proof"))
	strong.NoRetake, weak.NoRetake = flag("no retake")
	strong.EndIsFinal, weak.EndIsFinal = flag("end is final")
	strong.LossNotice, weak.LossNotice = flag("loss notice")
	strong.Tokens, weak.Tokens = flag("has tokens")
	strong.KeepsTrying, weak.KeepsTrying = flag("keeps trying")
	strong.GrantsFree, weak.GrantsFree = flag("grants free")
	limit, slack := bound("call limit", genTTL)
	strong.CallLimit, weak.CallLimit = time.Duration(limit), time.Duration(slack)
	limit, slack = bound("renew every", genTTL)
	strong.RenewEvery, weak.RenewEvery = time.Duration(limit), time.Duration(slack)
	limit, slack = bound("wait grants", 4)
	strong.WaitGrants, weak.WaitGrants = int(limit), int(slack)
	limit, slack = bound("fair after", genTTL)
	strong.FairAfter, weak.FairAfter = time.Duration(limit), time.Duration(slack)
	strong.StrictOrder, weak.StrictOrder = flag("strict order")
	strong.StrictOrder = strong.StrictOrder && strong.FairAfter > 0
	weak.StrictOrder = weak.StrictOrder && weak.FairAfter > 0
	strong.WaitRoundTrips, weak.WaitRoundTrips = 1, 1 // StrictOrder requires it
	limit, slack = bound("hand-off", genTTL)
	strong.HandOff, weak.HandOff = time.Duration(limit), time.Duration(slack)
	strong.Withdraws = time.Duration(rapid.Int64Range(0, 4*genTTL).Draw(t, "withdraws"))
	weak.Withdraws = time.Duration(rapid.Int64Range(0, int64(strong.Withdraws)).Draw(t, "withdraws less"))
	weak.RevivesWriters, strong.RevivesWriters = flag("revives writers") // this one weakens the others
	limit, slack = bound("recovery", genTTL)
	strong.Recovery, weak.Recovery = time.Duration(limit), time.Duration(slack)
	q := p
	p.Promises, p.Oracle = strong.Promises, strong.Encode()
	q.Promises, q.Oracle = weak.Promises, weak.Encode()
	return p, q
}
