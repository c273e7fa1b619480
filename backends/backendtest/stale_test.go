package backendtest_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// A replicated store has a replica that lacks the last write of each key. Its reads use that if the function says so.
type replicated struct {
	usesReplica func(read) bool
	primary     *memory.Store

	mu          sync.Mutex
	replica     map[string]lastWrite
	connections int
	lastRequest time.Time
}

type lastWrite struct {
	at       time.Time
	replaced lock.Record
	deleted  bool
}

// A read describes a call of Get.
type read struct {
	lastWrite
	connection int
	first      bool          // it is the first request of its connection
	age, idle  time.Duration // since the last write of the key, and since the last request to the server
}

type replicatedConnection struct {
	*replicated
	number int
	used   bool
}

func newReplicated(usesReplica func(read) bool) *replicated {
	return &replicated{usesReplica: usesReplica, primary: memory.New(), replica: map[string]lastWrite{}}
}

func (r *replicated) connect() lock.Store {
	r.connections++
	return &replicatedConnection{replicated: r, number: r.connections}
}

func (c *replicatedConnection) Get(ctx context.Context, key string) (lock.Record, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w, written := c.replica[key]
	stale := written && c.usesReplica(read{w, c.number, !c.used, time.Since(w.at), time.Since(c.lastRequest)})
	c.used, c.lastRequest = true, time.Now()
	switch {
	case !stale:
		return c.primary.Get(ctx, key)
	case w.replaced.Revision == "":
		return lock.Record{}, lock.ErrNotFound
	}
	return w.replaced, nil
}

func (c *replicatedConnection) write(ctx context.Context, key string, deletes bool, apply func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used, c.lastRequest = true, time.Now()
	replaced, _ := c.primary.Get(ctx, key)
	err := apply()
	if err == nil {
		c.replica[key] = lastWrite{time.Now(), replaced, deletes}
	}
	return err
}

func (c *replicatedConnection) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (next lock.Revision, err error) {
	err = c.write(ctx, key, false, func() error {
		next, err = c.primary.CompareAndSwap(ctx, key, old, value)
		return err
	})
	return next, err
}

func (c *replicatedConnection) Delete(ctx context.Context, key string, old lock.Revision) error {
	return c.write(ctx, key, true, func() error { return c.primary.Delete(ctx, key, old) })
}

// firstFailure runs the cases in the order of locktest.Backend.
func (r *replicated) firstFailure(t *testing.T) error {
	store, options := r.connect(), backendtest.Options{Other: r.connect(), Rounds: 3}
	open := func(context.Context, string) (lock.Store, func(), error) { return r.connect(), func() {}, nil }
	for _, c := range append(backendtest.Cases(), backendtest.ExtendedCases("", open)...) {
		if err := c.Run(t.Context(), store, options); err != nil {
			return err
		}
	}
	return nil
}

// Whichever case meets a stale read first must blame the read.
func TestStaleReadsAreBlamed(t *testing.T) {
	for name, usesReplica := range map[string]func(read) bool{
		"always":                        func(read) bool { return true },
		"after an update":               func(r read) bool { return r.replaced.Revision != "" && !r.deleted },
		"after a delete":                func(r read) bool { return r.deleted },
		"on the second connection":      func(r read) bool { return r.connection == 2 },
		"on the seventh connection":     func(r read) bool { return r.connection == 7 },
		"at the start of a connection":  func(r read) bool { return r.first && r.connection > 2 },
		"20 ms after a write":           func(r read) bool { return r.age > 20*time.Millisecond },
		"30 s after a write":            func(r read) bool { return r.age > 30*time.Second },
		"from 1 to 2 s after a write":   func(r read) bool { return r.age > time.Second && r.age < 2*time.Second },
		"5 s after a delete":            func(r read) bool { return r.age > 5*time.Second && r.deleted },
		"5 s after a create":            func(r read) bool { return r.age > 5*time.Second && r.replaced.Revision == "" },
		"once the server was idle 15 s": func(r read) bool { return r.idle > 15*time.Second },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { wantQuote(t, newReplicated(usesReplica).firstFailure(t), "linearizable read") })
		})
	}
}

func TestCurrentReadsPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := newReplicated(func(read) bool { return false }).firstFailure(t); err != nil {
			t.Error(err)
		}
	})
}
