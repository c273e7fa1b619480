package explore_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A pool makes each call of a simulated lock on the connection that was returned last. A lease belongs to the connection
// of its acquire, and a release on another does nothing.
type pool struct {
	subject.Locker
	env  subject.Env
	idle []int
	pins bool // a lease keeps its connection
}

func pooled(size int, pins bool) subjects.Subject {
	s := toy{renews: true}.subject()
	open := s.New
	s.New = func(env subject.Env) (subject.Locker, error) {
		l, err := open(env)
		return &pool{l, env, []int{1, 2, 3, 4}[:size], pins}, err
	}
	return s
}

func (p *pool) take() int {
	for len(p.idle) == 0 {
		_ = p.env.Runtime.Sleep(context.Background(), time.Millisecond)
	}
	last := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return last
}

func (p *pool) put(connection int) { p.idle = append(p.idle, connection) }

func (p *pool) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	connection := p.take()
	l, err := p.Locker.Acquire(ctx, name, o)
	if err != nil || !p.pins {
		p.put(connection)
	}
	if err != nil {
		return nil, err
	}
	return &pooledLease{l, p, connection}, nil
}

type pooledLease struct {
	subject.Lease
	pool  *pool
	owner int
}

func (l *pooledLease) Release(ctx context.Context) error {
	connection := l.owner
	if !l.pool.pins {
		connection = l.pool.take()
	}
	defer l.pool.put(connection)
	if connection != l.owner {
		return nil
	}
	return l.Lease.Release(ctx)
}

func TestBusyClientGetsAnotherConnection(t *testing.T) {
	for _, name := range []string{"A.busy+A.acquire", "A.acquire+A.busy+A.release"} {
		c := explore.Config{Only: []string{name}}
		s := run(t, pooled(4, false), watchable, c)
		if !slices.Contains(ids(s, false), name+"/no-fault/stuck") || !strings.Contains(s.Findings[0].Title, "in flight on another lock") {
			t.Errorf("%s: found %q", name, ids(s, false))
		}
		for _, correct := range []subjects.Subject{pooled(4, true), pooled(1, false)} {
			wantVerdict(t, run(t, correct, watchable, c), verdict.OK)
		}
	}
}

// By itself, A.busy would make no call, and pass.
func TestBusyAloneSelectsByPrefix(t *testing.T) {
	wantVerdict(t, run(t, pooled(4, false), watchable, explore.Config{Only: []string{"A.busy"}}), verdict.Violation)
}
