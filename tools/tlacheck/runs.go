package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects/reference"
)

// The simulated runs that are compared with docs/spec: three clients wait for, hold and release one
// lock for two minutes, under all faults that the lock's promises cover but refusals.
const (
	runClients = 3
	runTTL     = 9 * time.Second
	runFor     = 2 * time.Minute
	runLock    = "job"
)

// A write is a write that the store applied, in the form that docs/spec/Trace.tla reads.
type write struct {
	attempt
	wants          string // the mode of the heartbeat that it writes; empty if there is none
	sent, at       time.Duration
	token          uint64
	mode           string
	holders, queue []logged
	valid          []int // the clients whose lease was valid
}

// An attempt is a call of Acquire. The attempts of each client are numbered from 1.
type attempt struct{ client, serial int }

// logged is an entry of a write.
type logged struct {
	attempt
	mode  string
	fresh bool // its heartbeat was not in the record before
}

// stored is the part of a lock's record that matters here.
type stored struct {
	Token   uint64  `json:"token"`
	Mode    string  `json:"mode"`
	Holders []entry `json:"holders"`
	Queue   []entry `json:"queue"`
}

type entry struct {
	ID    string `json:"id"`
	Owner string `json:"owner"`
	Beat  uint64 `json:"beat"`
	Mode  string `json:"mode"`
}

// key identifies the call that wrote e. Its id changes while it waits, except for the serial
// number at the end.
func (e entry) key() string {
	_, serial, _ := strings.Cut(e.ID, "-")
	return e.Owner + " " + serial
}

func (s *stored) entries() []entry { return slices.Concat(s.Holders, s.Queue) }

// simulated is one run.
type simulated struct {
	w        *sim.World
	seed     uint64
	rule     string // of subjects/reference/rules.go that is broken, or empty
	leases   [runClients]*lock.Lease
	before   stored             // the record before the current write
	attempts map[string]attempt // by entry.key
	serials  [runClients]int    // of the last attempts
	writes   []write
	err      error
}

// simulate returns the writes of one run.
func simulate(seed uint64, rule string) ([]write, error) {
	kinds, err := fault.ParseKinds("all")
	if err != nil {
		return nil, err
	}
	// After a refusal the client gives up and goes on, while it still cleans up after itself. Lock.tla
	// has one attempt of a client at a time.
	kinds = slices.DeleteFunc(kinds, func(k fault.Kind) bool { return k == fault.Refuse })
	random := sim.NewRandom(seed)
	plan := fault.Generate(random, fault.GenerateConfig{
		Kinds: kinds, Clients: runClients, Until: runFor, TTL: runTTL, MaxClockDriftPPM: 10_000,
	})
	if seed%10 == 0 { // random faults rarely get a write applied after its timeout
		for i := range runClients {
			plan = slices.Insert(plan, i, fault.Fault{
				Kind: fault.Latency, Target: i, Duration: runTTL, Amount: int64(runTTL / 2), Selector: fault.Selector{Ops: fault.Writes},
			})
		}
	}
	watch := random.Choose("watch", 2) == 0
	w, err := sim.New(sim.Config{Chooser: random, Plan: plan, Clients: runClients, Store: sim.StoreConfig{Watch: watch}})
	if err != nil {
		return nil, err
	}
	defer w.Close()
	s := &simulated{w: w, seed: seed, rule: rule, attempts: map[string]attempt{}}
	w.OnWrite(s.wrote)
	for i := range runClients {
		w.Node(i).OnStart(func() { s.runClient(w.Node(i)) })
	}
	if err := w.Run(runFor); err != nil {
		return nil, fmt.Errorf("seed %d: %w", seed, err)
	}
	return s.writes, s.err
}

// runClient runs a client's workload until its node crashes.
func (s *simulated) runClient(n *sim.Node) {
	i, ctx := n.Index(), context.Background()
	s.leases[i] = nil
	rt := n.Runtime()
	if s.rule != "" {
		rt = reference.Mutate(rt, s.rule)
	}
	c, err := lock.New(n.Store(), lock.Config{Runtime: rt, Owner: fmt.Sprintf("%d.%d", i, n.Incarnation()), TTL: runTTL})
	if err != nil {
		s.err = err
		return
	}
	pause := func(most time.Duration) {
		_ = rt.Sleep(ctx, time.Duration(s.w.Choose("pause", uint64(most))))
	}
	// Short holds exercise hand-off; long ones exercise expiry.
	between, held := 5*time.Second, 2*runTTL
	if s.seed%2 == 0 {
		between, held = 2*time.Second, runTTL/8
	}
	for {
		pause(between)
		mode := lock.Exclusive
		if s.w.Choose("mode", 3) == 0 {
			mode = lock.Shared
		}
		opts := []lock.Option{lock.WithMode(mode)}
		if s.w.Choose("limit", 4) == 0 {
			opts = append(opts, lock.WithWaitLimit(held/4))
		}
		l, err := c.Acquire(ctx, runLock, opts...)
		if errors.Is(err, lock.ErrWaitLimit) {
			if !errors.Is(err, lock.ErrHeld) {
				_ = rt.Sleep(ctx, 2*runTTL) // outlast the cleanup, which takes at most a TTL
			}
			continue
		}
		if err != nil {
			s.err = fmt.Errorf("seed %d: %w", s.seed, err)
			return
		}
		s.leases[i] = l
		pause(held)
		_ = l.Release(ctx) // a lease that was lost, or whose release has no answer, is part of the run
	}
}

// wrote records a write that the store has just applied.
func (s *simulated) wrote(w sim.Write) {
	rec, _ := s.w.Peek(runLock)
	var after stored
	if err := json.Unmarshal(rec.Value, &after); err != nil {
		s.err = fmt.Errorf("seed %d: %w", s.seed, err)
		return
	}
	before := s.before
	if reflect.DeepEqual(before, after) {
		return // it only keeps a write in doubt from being applied
	}
	s.before = after
	x := write{
		sent: w.Sent, at: w.At, token: after.Token, mode: after.Mode,
		holders: s.log(after.Holders, after.Mode, &before), queue: s.log(after.Queue, string(lock.Exclusive), &before),
	}
	x.attempt = attempt{w.Client, s.serials[w.Client]}
	for _, e := range slices.Concat(x.holders, x.queue) {
		if e.fresh && e.attempt == x.attempt {
			x.wants = e.mode
		}
	}
	for i, l := range s.leases {
		if l != nil && l.Valid() {
			x.valid = append(x.valid, i)
		}
	}
	if x.wants == "" {
		x.attempt = s.leaver(x.attempt, &before, &after)
	}
	s.writes = append(s.writes, x)
}

// leaver returns the attempt that made a write without a heartbeat, given the last one of its
// client that has had an entry.
func (s *simulated) leaver(last attempt, before, after *stored) attempt {
	in := func(entries []entry) bool {
		return slices.ContainsFunc(entries, func(e entry) bool { return s.attempts[e.key()] == last })
	}
	held, had, has := in(before.Holders), in(before.entries()), in(after.entries())
	if !held && !has {
		// A call that has left the queue still acquires the lock if it then finds it free. In
		// Lock.tla that is another attempt.
		maps.DeleteFunc(s.attempts, func(_ string, a attempt) bool { return a == last })
	}
	if had && !has {
		return last
	}
	s.serials[last.client]++ // one without an entry, which only removes expired ones
	return attempt{last.client, s.serials[last.client]}
}

// log converts entries, which have the given mode unless they state another, and numbers the
// new attempts among them.
func (s *simulated) log(entries []entry, mode string, before *stored) []logged {
	var all []logged
	for _, e := range entries {
		a, ok := s.attempts[e.key()]
		if !ok {
			node, _, _ := strings.Cut(e.Owner, ".")
			client, _ := strconv.Atoi(node)
			s.serials[client]++
			a = attempt{client, s.serials[client]}
			s.attempts[e.key()] = a
		}
		known := slices.ContainsFunc(before.entries(), func(b entry) bool { return b.ID == e.ID && b.Beat == e.Beat })
		all = append(all, logged{a, cmp.Or(e.Mode, mode), !known})
	}
	return all
}
