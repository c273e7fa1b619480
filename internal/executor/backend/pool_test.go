package backend_test

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
)

// fakeServers is a backend whose servers are numbered from 1, and have their numbers as addresses.
type fakeServers struct {
	pool    backend.Pool
	started int
	running map[string]bool
	// dirty has the servers that cannot be cleared.
	dirty map[string]bool
	// cleared is the namespace that was last removed.
	cleared string
}

func newFakeServers(t *testing.T) *fakeServers {
	f := &fakeServers{running: map[string]bool{}, dirty: map[string]bool{}}
	t.Cleanup(func() {
		if err := f.pool.Close(); err != nil || len(f.running) > 0 {
			t.Errorf("after Close, %v are running; error: %v", f.running, err)
		}
	})
	return f
}

func (f *fakeServers) on(address string, o backend.Options) *backend.Servers {
	return &backend.Servers{
		HostPorts: []string{address},
		Stop:      func() error { delete(f.running, address); return nil },
		Reopen:    func(_ context.Context, o backend.Options) (*backend.Servers, error) { return f.on(address, o), nil },
		Clear: func(context.Context) error {
			if f.dirty[address] {
				return errors.New("dirty")
			}
			f.cleared = o.Namespace
			return nil
		},
	}
}

// open opens the backend, and checks which server it gets. It returns a function that closes the Instance.
func (f *fakeServers) open(t *testing.T, o backend.Options, want string) (end func()) {
	t.Helper()
	kind := backend.Kind{Open: func(_ context.Context, o backend.Options) (backend.Instance, error) {
		f.started++
		f.running[strconv.Itoa(f.started)] = true
		return f.on(strconv.Itoa(f.started), o), nil
	}}
	instance, err := f.pool.Reusing([]backend.Kind{kind})[0].Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if got := instance.Address(0); got != want || !f.running[got] {
		t.Fatalf("got server %s, want %s; running: %v", got, want, f.running)
	}
	return func() {
		if err := instance.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestPoolGivesAServerToOneRunAtATime(t *testing.T) {
	f := newFakeServers(t)
	end := f.open(t, backend.Options{Namespace: "a"}, "1")
	defer f.open(t, backend.Options{}, "2")()
	end()
	end() // must not make it idle twice
	end = f.open(t, backend.Options{Namespace: "b"}, "1")
	defer f.open(t, backend.Options{}, "3")()
	if end(); f.cleared != "b" {
		t.Errorf("the run in b has cleared %q", f.cleared)
	}
}

func TestPoolStopsAServerThatCannotBeCleared(t *testing.T) {
	f := newFakeServers(t)
	f.dirty["1"] = true
	if f.open(t, backend.Options{}, "1")(); f.running["1"] {
		t.Error("the server still runs")
	}
	f.open(t, backend.Options{}, "2")()
	f.dirty["2"] = true // while it is idle
	f.open(t, backend.Options{}, "3")()
}

func TestPoolLeavesOutAServerWithAClock(t *testing.T) {
	f := newFakeServers(t)
	f.open(t, backend.Options{}, "1")()
	if f.open(t, backend.Options{ClockFaults: true}, "2")(); f.running["2"] {
		t.Error("the server still runs")
	}
}

func TestPoolRetiresAnOldServer(t *testing.T) {
	f := newFakeServers(t)
	for range 25 {
		f.open(t, backend.Options{}, "1")()
	}
	f.open(t, backend.Options{}, "2")()
}
