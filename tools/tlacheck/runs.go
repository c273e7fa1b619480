package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// The simulated runs that are compared with docs/spec: three clients acquire, hold and release one
// lock for two minutes, under all faults that the lock's promises cover but refusals.
const (
	runClients = 3
	runTTL     = 9 * time.Second
	runFor     = 2 * time.Minute
	runLock    = "job"
)

// A write is a write that the store applied, in the form that docs/spec/Trace.tla reads.
type write struct {
	client, attempt int
	wants           string // the mode of the attempt
	leaves          bool   // the write removes it from the record
	sent, at        time.Duration
	token           uint64
	mode            string
	holders         []heartbeat
	queue           []id
	valid           []int // clients that considered their lease valid
}

type id struct{ client, attempt int }

type heartbeat struct {
	id
	known bool // it was in the record before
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

func (n entry) mode() string {
	if n.Mode == "" {
		return string(lock.Exclusive)
	}
	return n.Mode
}

// attempts numbers the attempts of each client from 1. An attempt has several ids in the store,
// and the same serial number at their end.
type attempts struct {
	known map[string]id
	last  [runClients]int
	wants map[id]string
}

func (a *attempts) of(n entry) id {
	_, serial, _ := strings.Cut(n.ID, "-")
	key := n.Owner + " " + serial
	if known, ok := a.known[key]; ok {
		return known
	}
	node, _, _ := strings.Cut(n.Owner, ".")
	client, _ := strconv.Atoi(node)
	a.last[client]++
	a.known[key] = id{client, a.last[client]}
	return a.known[key]
}

// simulated is one run.
type simulated struct {
	w      *sim.World
	seed   uint64
	rule   string // of lock/mutant.go that is broken, or empty
	leases [runClients]*lock.Lease
	before stored
	names  attempts
	writes []write
	err    error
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
	watch := random.Choose("watch", 2) == 0
	w, err := sim.New(sim.Config{Chooser: random, Plan: plan, Clients: runClients, Store: sim.StoreConfig{Watch: watch}})
	if err != nil {
		return nil, err
	}
	defer w.Close()
	s := &simulated{w: w, seed: seed, rule: rule, names: attempts{known: map[string]id{}, wants: map[id]string{}}}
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
		rt = brokenRuntime{rt, s.rule}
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
		l, err := c.Acquire(ctx, runLock, lock.WithMode(mode))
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
	var now stored
	if err := json.Unmarshal(rec.Value, &now); err != nil {
		s.err = fmt.Errorf("seed %d: %w", s.seed, err)
		return
	}
	before := s.before
	s.before = now
	x := write{client: w.Client, sent: w.Sent, at: w.At, token: now.Token, mode: now.Mode}
	for i, l := range s.leases {
		if l != nil && l.Valid() {
			x.valid = append(x.valid, i)
		}
	}
	own := id{client: -1} // of the client that wrote, new or gone
	for _, h := range now.Holders {
		name := s.names.of(h)
		known := slices.ContainsFunc(before.Holders, func(b entry) bool { return b.ID == h.ID && b.Beat == h.Beat })
		x.holders = append(x.holders, heartbeat{name, known})
		if !known && name.client == w.Client {
			own, s.names.wants[name] = name, now.Mode
		}
	}
	for _, q := range now.Queue {
		name := s.names.of(q)
		x.queue = append(x.queue, name)
		if name.client == w.Client && !slices.Contains(before.Queue, q) {
			own, s.names.wants[name] = name, q.mode()
		}
	}
	if own.client < 0 {
		for _, b := range slices.Concat(before.Holders, before.Queue) {
			// An older attempt is a queue entry left by a crashed process.
			if name := s.names.of(b); name == (id{w.Client, s.names.last[w.Client]}) && !x.names(name) {
				own, x.leaves = name, true
			}
		}
	}
	if own.client < 0 { // it dropped a waiter that had died, or wrote the same again
		if n := len(s.writes); n > 0 {
			s.writes[n-1].queue = x.queue
		}
		return
	}
	x.attempt, x.wants = own.attempt, s.names.wants[own]
	s.writes = append(s.writes, x)
}

func (x *write) names(name id) bool {
	return slices.Contains(x.queue, name) || slices.ContainsFunc(x.holders, func(h heartbeat) bool { return h.id == name })
}

// brokenRuntime makes package lock break a rule (lock/mutant.go).
type brokenRuntime struct {
	lock.Runtime
	rule string
}

func (r brokenRuntime) LockMutation() string { return r.rule }
