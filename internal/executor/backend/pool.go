package backend

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// A Pool keeps servers between runs, because some take more CPU time to start than a run takes. A server has
// one run at a time, and is kept only if [Servers.Clear] shows that nothing is left of that run. So runs never
// see each other, and a run that cannot be cleared away costs the next one a start, but no verdict.
//
// A Pool serves one backend, and never has more servers than it had runs at one time. The zero value is empty.
// It is safe for concurrent use.
type Pool struct {
	mu   sync.Mutex
	idle []pooled
}

// A pooled is a server of a Pool.
type pooled struct {
	*Servers
	// runs counts the runs that the server has had.
	runs int
}

// maxRuns is how many runs a server has at most. It bounds what grows although no run can see it, such as a log of
// changes. By then, the start is a small part of what the server has cost.
const maxRuns = 25

// Reusing returns a copy of kinds whose Open prefers an idle server of p to a new one. Closing the Instance then
// leaves its server to p, if the server can be cleared before the context of Open ends.
func (p *Pool) Reusing(kinds []Kind) []Kind {
	kinds = slices.Clone(kinds)
	for i, k := range kinds {
		if k.Open != nil {
			kinds[i].Open = func(ctx context.Context, o Options) (Instance, error) { return p.open(ctx, k, o) }
		}
	}
	return kinds
}

// open implements Kind.Open for the backend k.
func (p *Pool) open(ctx context.Context, k Kind, o Options) (Instance, error) {
	if o.ClockFaults { // a server gets its clock when it starts
		return k.Open(ctx, o)
	}
	for s, ok := p.take(); ok; s, ok = p.take() {
		if reopened, err := s.reopen(ctx, o); err == nil {
			return p.lend(ctx, pooled{reopened, s.runs}), nil
		}
		if err := s.Close(); err != nil {
			return nil, err
		}
	}
	instance, err := k.Open(ctx, o)
	if s, ok := instance.(*Servers); ok && err == nil && s.Clear != nil {
		return p.lend(ctx, pooled{Servers: s}), nil
	}
	return instance, err
}

// take removes an idle server from p.
func (p *Pool) take() (s pooled, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return s, false
	}
	s, p.idle = p.idle[0], p.idle[1:]
	return s, true
}

// reopen opens the idle server s for another run. It first clears s again, because s may have died meanwhile, or
// have finished a request of its last run.
func (s pooled) reopen(ctx context.Context, o Options) (*Servers, error) {
	if err := s.Clear(ctx); err != nil {
		return nil, err
	}
	return s.Reopen(ctx, o)
}

// lend returns an Instance for one run on s, whose Close returns s to p or stops it.
func (p *Pool) lend(ctx context.Context, s pooled) Instance {
	s.runs++
	lent := *s.Servers
	lent.Stop = sync.OnceValue(func() error {
		if s.runs >= maxRuns || s.Clear(ctx) != nil {
			return s.Close()
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.idle = append(p.idle, s)
		return nil
	})
	return &lent
}

// Close stops the idle servers. All Instances from p must have been closed.
func (p *Pool) Close() (err error) {
	for s, ok := p.take(); ok; s, ok = p.take() {
		err = errors.Join(err, s.Close())
	}
	return err
}
