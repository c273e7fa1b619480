package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// stepKind is what an operation does to a lock in the model.
type stepKind uint8

const (
	// stepTake requires the lock to be free for the mode, and makes the grant a holder.
	stepTake stepKind = iota
	// stepMaybeTake is stepTake or a no-op.
	stepMaybeTake
	// stepRelease requires the grant to hold the lock, and removes it.
	stepRelease
	// stepEnd removes the grant if it holds the lock. It models an expiry, or a release that may
	// have had no effect.
	stepEnd
	// stepMaybeEnd is stepEnd or a no-op. It models a release that is applied by then or never.
	stepMaybeEnd
	// stepHeld requires the grant to hold the lock.
	stepHeld
	// stepGone requires the grant not to hold the lock.
	stepGone
	// stepObserved requires the client to hold the lock.
	stepObserved
)

// step is one operation of the model, with the interval in which it took effect.
type step struct {
	kind       stepKind
	mode       history.Mode
	client     int32
	holder     holderID
	token      uint64
	call, ret  int64
	reacquired bool // of a take: the client may have held this lease already
}

// holderID identifies a grant or an indeterminate acquire within one subhistory.
type holderID int32

// lockState is the state of the model. It must be comparable with ==, so the set of
// readers is a string.
type lockState struct {
	writer       holderID // -1: none
	writerClient int32
	tokens       tokenState
	readers      string // 8 bytes each, sorted: holder, client
}

// lockModel is porcupine's model of one lock. An indeterminate operation has two
// outcomes and needs a nondeterministic model. Without one, the plain model is faster.
func lockModel(sub *subhistory, steps []step) porcupine.Model {
	indeterminate := slices.ContainsFunc(steps, func(s step) bool { return s.kind == stepMaybeTake || s.kind == stepMaybeEnd })
	initial := lockState{writer: -1, tokens: sub.before}
	checked := sub.tokens
	if !indeterminate {
		return porcupine.Model{
			Init: func() any { return initial },
			Step: func(state, input, _ any) (bool, any) {
				next, ok := state.(lockState).apply(input.(*step), checked)
				return ok, next
			},
			DescribeOperation: func(input, _ any) string { return input.(*step).String() },
			DescribeState:     func(state any) string { return state.(lockState).String() },
		}
	}
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{initial} },
		Step: func(state, input, _ any) []any {
			s, in := state.(lockState), input.(*step)
			next, ok := s.apply(in, checked)
			switch {
			case (in.kind == stepMaybeTake || in.kind == stepMaybeEnd) && ok && next != s:
				return []any{s, next}
			case in.kind == stepMaybeTake:
				return []any{s}
			case ok:
				return []any{next}
			}
			return nil
		},
		DescribeOperation: func(input, _ any) string { return input.(*step).String() },
		DescribeState:     func(state any) string { return state.(lockState).String() },
	}
	return model.ToModel()
}

// apply performs one step. ok is false if the step is illegal in this state.
func (s lockState) apply(in *step, checkTokens bool) (next lockState, ok bool) {
	switch in.kind {
	case stepTake, stepMaybeTake:
		return s.take(in, checkTokens)
	case stepRelease:
		return s.without(in.holder), s.heldBy(in.holder)
	case stepEnd, stepMaybeEnd:
		return s.without(in.holder), true
	case stepHeld:
		return s, s.heldBy(in.holder)
	case stepGone:
		return s, !s.heldBy(in.holder)
	case stepObserved:
		return s, s.heldByClient(in.client)
	}
	return s, false
}

func (s lockState) take(in *step, checkTokens bool) (lockState, bool) {
	if s.writer >= 0 || in.mode == history.Exclusive && s.readers != "" {
		return s, false
	}
	if checkTokens {
		var ok bool
		if s.tokens, ok = s.tokens.next(in.client, in.token, in.mode, in.reacquired); !ok {
			return s, false
		}
	}
	if in.mode == history.Exclusive {
		s.writer, s.writerClient = in.holder, in.client
		return s, true
	}
	all := append(splitReaders(s.readers), readerKey(in.holder, in.client))
	slices.Sort(all)
	s.readers = strings.Join(all, "")
	return s, true
}

func (s lockState) heldBy(h holderID) bool {
	return s.writer == h || s.reader(h) >= 0
}

func (s lockState) heldByClient(client int32) bool {
	if s.writer >= 0 && s.writerClient == client {
		return true
	}
	for i := 0; i < len(s.readers); i += 8 {
		if decode32(s.readers[i+4:]) == client {
			return true
		}
	}
	return false
}

func (s lockState) without(h holderID) lockState {
	if s.writer == h {
		s.writer, s.writerClient = -1, 0
	} else if i := s.reader(h); i >= 0 {
		s.readers = s.readers[:i] + s.readers[i+8:]
	}
	return s
}

// reader returns the offset of h in readers, or -1.
func (s lockState) reader(h holderID) int {
	for i := 0; i < len(s.readers); i += 8 {
		if decode32(s.readers[i:]) == int32(h) {
			return i
		}
	}
	return -1
}

func readerKey(h holderID, client int32) string {
	var b [8]byte
	for i := range 4 {
		b[i] = byte(uint32(h) >> (24 - 8*i))
		b[4+i] = byte(uint32(client) >> (24 - 8*i))
	}
	return string(b[:])
}

func decode32(s string) int32 {
	return int32(uint32(s[0])<<24 | uint32(s[1])<<16 | uint32(s[2])<<8 | uint32(s[3]))
}

func splitReaders(s string) []string {
	all := make([]string, 0, len(s)/8+1)
	for i := 0; i < len(s); i += 8 {
		all = append(all, s[i:i+8])
	}
	return all
}

func (s lockState) String() string {
	switch {
	case s.writer >= 0:
		return fmt.Sprintf("held by c%d, token %d", s.writerClient, s.tokens.any)
	case s.readers == "":
		return fmt.Sprintf("free, token %d", s.tokens.any)
	}
	var names []string
	for i := 0; i < len(s.readers); i += 8 {
		names = append(names, fmt.Sprintf("c%d", decode32(s.readers[i+4:])))
	}
	return fmt.Sprintf("read by %s, token %d", strings.Join(names, " "), s.tokens.any)
}

func (s *step) String() string {
	verb := [...]string{"acquire", "acquire?", "release", "may end", "may end", "renew", "is gone", "is reported as holder"}[s.kind]
	if s.kind == stepTake && s.token != 0 {
		verb = fmt.Sprintf("%s -> token %d", verb, s.token)
	}
	return fmt.Sprintf("c%d%s %s", s.client, modeNote(s.mode), verb)
}

// selection is a subset of a subhistory that porcupine searches.
//
// Any subset of the grants can prove a violation: removing a grant keeps a linearization valid,
// since the lock is merely free for longer. An observation is included only together with every
// grant that may explain it.
type selection struct {
	holds         []int // positions, ascending
	indeterminate []int
	observed      []int
}

// selectAll selects the whole subhistory.
func (sub *subhistory) selectAll() selection {
	count := func(n int) []int {
		all := make([]int, n)
		for i := range all {
			all[i] = i
		}
		return all
	}
	return selection{holds: count(len(sub.holds)), indeterminate: count(len(sub.indeterminate)), observed: count(len(sub.observed))}
}

// selectAround selects holds[lo:hi] and the blocker, the observations that only they can explain,
// and the indeterminate acquires that those observations may refer to.
func (sub *subhistory) selectAround(lo, hi int, found conflict) selection {
	var c selection
	in := make([]bool, len(sub.holds))
	for i := range sub.holds {
		in[i] = i >= lo && i < hi || i == found.blocker
		if in[i] {
			c.holds = append(c.holds, i)
		}
	}
	from, to := never, unset
	for _, i := range c.holds {
		from, to = min(from, sub.holds[i].takeLo), max(to, sub.holds[i].takeHi)
	}
	candidates := map[int32][]int{}
	for i := range sub.holds {
		client := sub.holds[i].client
		candidates[client] = append(candidates[client], i)
	}
	clients := map[int32]bool{}
	for i := range sub.observed {
		n := &sub.observed[i]
		targeted := found.kind == wrongHolder && i == found.observation
		if !targeted && (n.hi < from || n.lo > to) {
			continue
		}
		explained := !slices.ContainsFunc(candidates[n.client], func(k int) bool {
			s := &sub.holds[k]
			return !in[k] && s.takeLo <= n.hi && s.latestEnd() >= n.lo
		})
		if explained {
			c.observed = append(c.observed, i)
			clients[n.client] = true
		}
	}
	for i := range sub.indeterminate {
		if clients[sub.indeterminate[i].client] {
			c.indeterminate = append(c.indeterminate, i)
		}
	}
	return c
}

// latestEnd is an upper bound on the end, even if a later operation on the grant
// contradicts its release.
func (h *hold) latestEnd() int64 { return max(h.endHi, h.endLo) }

// steps converts a selection to operations of the model. It uses the recorded times, not the
// derived intervals of holds, so that porcupine's result does not depend on that derivation.
func (x *index) steps(sub *subhistory, c selection, p *history.Params) []step {
	steps := make([]step, 0, 3*len(c.holds)+2*len(c.indeterminate)+len(c.observed))
	for _, i := range c.holds {
		steps = x.grantSteps(steps, &x.grants[sub.holds[i].grant], holderID(i), p)
	}
	for _, i := range c.indeterminate {
		m := &sub.indeterminate[i]
		id := holderID(len(sub.holds) + i)
		steps = append(steps, step{kind: stepMaybeTake, mode: m.mode, client: m.client, holder: id, call: m.takeLo, ret: m.takeHi})
		if m.endLo < never {
			steps = append(steps, step{kind: stepEnd, mode: m.mode, client: m.client, holder: id, call: m.endLo, ret: never})
		}
	}
	for _, i := range c.observed {
		n := &sub.observed[i]
		steps = append(steps, step{kind: stepObserved, client: n.client, call: n.lo, ret: n.hi})
	}
	return boundEnds(steps)
}

func (x *index) grantSteps(steps []step, g *grant, id holderID, p *history.Params) []step {
	base := step{mode: g.mode, client: g.client, holder: id, token: g.token}
	add := func(kind stepKind, call, ret int64) {
		s := base
		s.kind, s.call, s.ret = kind, call, ret
		steps = append(steps, s)
	}
	base.reacquired = g.reacquired
	add(stepTake, g.sent, g.ok)
	if g.merged {
		add(stepEnd, max(g.sent, min(g.expiry, g.retaken, orNever(g.release))), never)
		return steps
	}
	if g.renewedEvent >= 0 {
		add(stepHeld, g.extended, x.h[g.renewedEvent].At)
	}
	if g.renewFail != unset {
		add(stepGone, g.renewFailCall, g.renewFail)
	}
	expiry := g.expiry
	switch g.releasePhase {
	case history.OK:
		switch g.proof(&p.Promises) {
		case history.ReleaseProvesHeld:
			add(stepRelease, g.release, g.released)
			return steps
		case history.ReleaseProvesGone:
			add(stepEnd, min(expiry, g.release), g.released)
			return steps
		}
		expiry = min(expiry, g.release)
	case history.Fail:
		if g.releaseFailedInStore(&p.Promises) {
			add(stepEnd, g.release, g.released)
		} else {
			expiry = min(expiry, g.release)
		}
	case history.Info, history.Invoke:
		switch {
		case g.releaseUntil > 0:
			add(stepMaybeEnd, g.release, g.releaseUntil)
		case g.releaseUntil == 0:
			expiry = min(expiry, g.release)
		}
	}
	if expiry < never {
		add(stepEnd, expiry, never)
	}
	return steps
}

// boundEnds narrows the ends that may occur at any time, each of which doubles the search space.
// A grant has ended once a conflicting grant requested after it returns, or a response reports it
// gone. A later end has no effect and can be moved to that time. An end that cannot occur so
// early is dropped.
func boundEnds(steps []step) []step {
	var takes []int
	for i := range steps {
		if steps[i].kind == stepTake {
			takes = append(takes, i)
		}
	}
	slices.SortFunc(takes, func(a, b int) int { return cmp.Compare(steps[a].call, steps[b].call) })
	// firstRet[k] is the earliest return among takes[k:], for all and for writers.
	all, writers := make([]int64, len(takes)+1), make([]int64, len(takes)+1)
	all[len(takes)], writers[len(takes)] = never, never
	for k := len(takes) - 1; k >= 0; k-- {
		s := &steps[takes[k]]
		all[k], writers[k] = min(all[k+1], s.ret), writers[k+1]
		if s.mode == history.Exclusive {
			writers[k] = min(writers[k], s.ret)
		}
	}
	calls := make([]int64, len(takes))
	for k, i := range takes {
		calls[k] = steps[i].call
	}
	taken, gone := map[holderID]int64{}, map[holderID]int64{}
	for i := range steps {
		switch s := &steps[i]; s.kind {
		case stepTake, stepMaybeTake:
			taken[s.holder] = s.ret
		case stepGone:
			// A call invoked at the instant of the take may be linearized first, and then proves
			// nothing.
			if s.call > taken[s.holder] {
				gone[s.holder] = s.ret
			}
		}
	}
	kept := steps[:0]
	for _, s := range steps {
		if s.kind == stepEnd || s.kind == stepMaybeEnd {
			k := sort.Search(len(takes), func(k int) bool { return calls[k] > taken[s.holder] })
			if s.mode == history.Exclusive {
				s.ret = min(s.ret, all[k])
			} else {
				s.ret = min(s.ret, writers[k])
			}
			if at, ok := gone[s.holder]; ok {
				s.ret = min(s.ret, at)
			}
			if s.ret < s.call {
				continue
			}
		}
		kept = append(kept, s)
	}
	return kept
}

// operations converts steps for porcupine.
func operations(steps []step) []porcupine.Operation {
	ops := make([]porcupine.Operation, len(steps))
	for i := range steps {
		s := &steps[i]
		ops[i] = porcupine.Operation{ClientId: int(s.client), Input: s, Call: s.call, Return: s.ret}
	}
	return ops
}

// The limits of porcupine's search in one history. They are the same on every machine.
const (
	// searchSteps is the maximum number of model steps in total.
	searchSteps = 4_000_000
	// callSteps is the maximum for one call to porcupine.
	callSteps = 1_000_000
	// callBytes is the memory limit for one call. Each step costs porcupine one bit per
	// operation, plus stateBytes per state.
	callBytes  = 128 << 20
	stateBytes = 256
	// callOperations is the maximum number of operations in one call.
	callOperations = 30_000
)

// budget is what remains of those limits. It has no timeout, which would make the verdict depend
// on the machine. To stop earlier, cancel the context.
type budget struct {
	ctx   context.Context
	steps int
	// bytes applies to each call.
	bytes int64
	// exceeded names the limit that was reached, if any.
	exceeded string
}

func newBudget(ctx context.Context) *budget {
	return &budget{ctx: ctx, steps: searchSteps, bytes: callBytes}
}

// check runs porcupine on steps within the budget.
func (b *budget) check(sub *subhistory, steps []step) porcupine.CheckResult {
	b.exceeded = ""
	switch {
	case len(steps) > callOperations:
		b.exceeded = fmt.Sprintf("too many operations for one search: %d", len(steps))
	case b.ctx.Err() != nil:
		b.exceeded = "the checker was stopped"
	case b.steps <= 0:
		b.exceeded = "the search took too many steps"
	}
	if b.exceeded != "" {
		return porcupine.Unknown
	}
	result := porcupine.CheckOperationsTimeout(b.limited(lockModel(sub, steps), len(steps)), operations(steps), 0)
	if b.exceeded != "" {
		// The model rejected every step after the limit, so Illegal means nothing.
		return porcupine.Unknown
	}
	return result
}

// limited returns a model that rejects every step once the budget is exhausted, so that porcupine
// stops promptly. porcupine calls the model from a single goroutine and waits for it.
func (b *budget) limited(m porcupine.Model, operations int) porcupine.Model {
	steps, bytes := min(b.steps, callSteps), b.bytes
	m.StepContext = nil
	inner := m.Step
	m.Step = func(state, input, output any) (bool, any) {
		if b.exceeded != "" {
			return false, state
		}
		states, before := statesIn(state), b.steps
		steps, b.steps = steps-states, b.steps-states
		switch {
		case steps < 0:
			b.exceeded = "the search took too many steps"
		case bytes < 0:
			b.exceeded = "the search took too much memory"
		case before>>10 != b.steps>>10 && b.ctx.Err() != nil:
			b.exceeded = "the checker was stopped"
		}
		if b.exceeded != "" {
			return false, state
		}
		ok, next := inner(state, input, output)
		if ok {
			bytes -= int64(operations/8 + stateBytes*statesIn(next))
		}
		return ok, next
	}
	return m
}

// statesIn returns the number of lock states in one of porcupine's states.
func statesIn(state any) int {
	if all, ok := state.([]any); ok {
		return len(all)
	}
	return 1
}

// runPorcupine runs porcupine on a growing window around the conflict. A window that is not
// linearizable proves that the subhistory is not. Only the whole subhistory can prove that it is.
func (x *index) runPorcupine(sub *subhistory, found conflict, p *history.Params, limit *budget) (verdict.Status, selection) {
	for width := 4; ; width *= 4 {
		lo, hi := found.at-width, found.at+width/2+1
		whole := lo <= 0 && hi >= len(sub.holds)
		c := sub.selectAll()
		if !whole {
			c = sub.selectAround(lo, hi, found)
		}
		switch limit.check(sub, x.steps(sub, c, p)) {
		case porcupine.Illegal:
			return verdict.Violation, c
		case porcupine.Unknown:
			return verdict.Unknown, c
		}
		if whole {
			return verdict.OK, c
		}
	}
}
