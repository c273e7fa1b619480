package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects/reference"
)

// A replay uses only faults that a store and a network can have: the store rejects every
// write but the next one in the counterexample, and a response that names its client as a
// holder is withheld until the client's "learn" move. The lock decides what to write and
// when, so each move waits for it.
const (
	replayTTL  = 30 * time.Second // the longest that a waiter's entry has too
	tick       = replayTTL / 2    // TTL = 2 in Lock.cfg
	settleTime = replayTTL / 1000 // long enough for every client to read the record again
)

// confirm checks that a counterexample violates the same property in the lock's code with
// the bug enabled, and none without it.
func confirm(r *result) error {
	for rule, want := range map[string]string{r.Name: r.Broken, "": ""} {
		broken, done, err := replayMoves(r.Replayed, rule)
		if err != nil {
			return fmt.Errorf("%s: %w", r.Name, err)
		}
		if broken != want {
			return fmt.Errorf("%s: the code with the broken rule %q breaks %q, not %q, after %d of the moves %s: %w",
				r.Name, rule, broken, want, done, formatMoves(r.Replayed), errUnexpected)
		}
	}
	return nil
}

// A replay is the state of a counterexample being replayed.
type replay struct {
	w       *sim.World
	rule    string
	actors  map[string]*actor
	started int   // actors
	next    *move // the write that may be applied
	record  stored
	broken  string // a property
	err     error
}

// replayMoves returns the property that the moves break, if any, and how many of them the lock has made.
func replayMoves(moves []move, rule string) (broken string, done int, err error) {
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: runClients, Plan: worstClocks(moves)})
	if err != nil {
		return "", 0, err
	}
	defer w.Close()
	r := &replay{w: w, rule: rule, actors: map[string]*actor{}}
	w.OnWrite(r.wrote)
	for _, m := range moves { // in Lock.tla every client has already observed the heartbeat
		if m.Client != "" && r.actors[m.Client] == nil {
			r.start(m)
		}
	}
	for done < len(moves) && r.apply(moves[done]) {
		done++
	}
	return r.broken, done, r.err
}

// worstClocks makes the first writer's clock as slow as the lock allows, and the others as
// fast.
func worstClocks(moves []move) (plan fault.Plan) {
	for i := range runClients {
		plan = append(plan, fault.Fault{Kind: fault.ClockRate, Target: i, Duration: 100 * replayTTL, Amount: 10_000})
	}
	if i := slices.IndexFunc(moves, func(m move) bool { return m.What == "write" }); i >= 0 {
		plan[moves[i].Client[0]-'a'].Amount *= -1
	}
	return plan
}

// start makes a client begin to acquire.
func (r *replay) start(m move) {
	node := r.w.Node(int(m.Client[0] - 'a'))
	a := &actor{Store: node.Store(), r: r, node: node, name: m.Client}
	r.actors[m.Client] = a
	r.started++
	owner := fmt.Sprint(a.name, r.started)
	rt := node.Runtime()
	if r.rule != "" {
		rt = reference.Mutate(rt, r.rule)
	}
	node.Go(func() {
		c, err := lock.New(a, lock.Config{Runtime: rt, Owner: owner, TTL: replayTTL, RenewEvery: settleTime / 2, PollEvery: settleTime / 2})
		r.err = cmp.Or(r.err, err)
		if err == nil {
			a.lease, _ = c.Acquire(context.Background(), runLock, lock.WithMode(lock.Mode(m.What)))
		}
	})
}

// apply waits for the lock to make the move, and reports whether it did.
func (r *replay) apply(m move) bool {
	a := r.actors[m.Client]
	switch m.What {
	case "tick":
		r.advance(tick)
	case "write":
		r.next = &m
		if a.leaves != "" {
			a.node.Go(a.leave)
		}
		a.answer()
		return r.until(func() bool { return r.next == nil })
	case "learn":
		return r.learn(a)
	case "release", "downgrade":
		a.leaves = m.What
		return r.learn(a)
	default:
		if a.asked {
			r.start(m)
		}
		r.actors[m.Client].asked = true
	}
	return true
}

// learn delivers a client's withheld responses.
func (r *replay) learn(a *actor) bool {
	return r.until(func() bool {
		a.answer()
		return a.lease != nil
	})
}

// until advances time until done returns true, for at most two ttl.
func (r *replay) until(done func() bool) bool {
	for end := r.w.Now() + 2*replayTTL; !done(); r.advance(settleTime) {
		if r.w.Now() > end || r.err != nil {
			return false
		}
	}
	r.advance(settleTime)
	return true
}

// advance advances time and then checks MutualExclusion.
func (r *replay) advance(d time.Duration) {
	r.err = cmp.Or(r.err, r.w.Run(r.w.Now()+d))
	var modes []lock.Mode
	for _, a := range r.actors {
		if a.lease != nil && a.lease.Valid() {
			modes = append(modes, a.lease.Mode())
		}
	}
	if len(modes) > 1 && slices.Contains(modes, lock.Exclusive) {
		r.broken = "MutualExclusion"
	}
}

// wrote checks TokensIncrease and FIFO.
func (r *replay) wrote(sim.Write) {
	rec, _ := r.w.Peek(runLock)
	before := r.record
	r.record = r.decode(rec.Value)
	switch {
	case tokenRepeated(&before, &r.record):
		r.broken = cmp.Or(r.broken, "TokensIncrease")
	case overtaken(&before, &r.record):
		r.broken = cmp.Or(r.broken, "FIFO")
	}
}

// tokenRepeated reports whether a write granted the lock without increasing the token, other
// than to readers that join others.
func tokenRepeated(before, after *stored) bool {
	stayed := 0
	for _, h := range after.Holders {
		if index(before.Holders, h) >= 0 {
			stayed++
		}
	}
	joined := stayed > 0 && before.Mode == string(lock.Shared) && after.Mode == before.Mode
	return stayed < len(after.Holders) && after.Token <= before.Token && !joined
}

// overtaken reports whether a write put more entries ahead of a waiter.
func overtaken(before, after *stored) bool {
	for i, w := range before.Queue {
		if j := index(after.Queue, w); j >= 0 && len(after.Holders)+j > len(before.Holders)+i {
			return true
		}
	}
	return false
}

func index(entries []entry, e entry) int {
	return slices.IndexFunc(entries, func(other entry) bool { return other.key() == e.key() })
}

func (r *replay) decode(value []byte) (s stored) {
	r.err = cmp.Or(r.err, json.Unmarshal(value, &s))
	return s
}

// An actor is one acquire attempt, and the store wrapper that it uses.
type actor struct {
	lock.Store
	r     *replay
	node  *sim.Node
	name  string
	lease *lock.Lease
	// leaves is the move that ends the lease. It is made with the next write, which the lock sends at once.
	leaves string

	asked    bool // its move that asks for the lock has come
	named    bool // an answer has named it as a holder
	withheld bool // a response is being withheld
}

func (a *actor) leave() {
	held, how := a.lease, a.leaves
	a.lease, a.leaves = nil, ""
	if how == "downgrade" {
		a.lease, _ = held.Downgrade(context.Background())
	} else {
		_ = held.Release(context.Background())
	}
}

func (a *actor) answer() { a.withheld = false }

// withhold blocks the first response that tells a client that it holds the lock.
func (a *actor) withhold(value []byte) {
	if a.named || !strings.Contains(owners(a.r.decode(value).Holders), a.name) {
		return
	}
	for a.named, a.withheld = true, true; a.withheld; {
		_ = a.node.Runtime().Sleep(context.Background(), settleTime/2)
	}
}

// Get implements lock.Store.
func (a *actor) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := a.Store.Get(ctx, key)
	if err == nil {
		a.withhold(rec.Value)
	}
	return rec, err
}

// CompareAndSwap implements lock.Store.
func (a *actor) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	r := a.r
	s := r.decode(value)
	write := move{"write", a.name, sorted(owners(s.Holders)), owners(s.Queue)}
	isNext := r.next != nil && *r.next == write && r.actors[a.name] == a
	cutOff := a.lease != nil && (r.next == nil || r.next.Client != a.name) // or it would learn of a loss
	if current, _ := r.w.Peek(key); current.Revision != old && !cutOff {
		return "", lock.ErrConflict
	}
	if !isNext {
		return "", lock.ErrUnavailable
	}
	rev, err := a.Store.CompareAndSwap(ctx, key, old, value)
	if err == nil {
		r.next = nil
		a.withhold(value)
	}
	return rev, err
}
