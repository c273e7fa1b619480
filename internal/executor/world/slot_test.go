package world

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
)

// gatedInstance blocks Connect until its gate is closed, as a partition would.
type gatedInstance struct {
	backend.Instance
	connecting chan struct{}
	gate       chan struct{}
}

func (g gatedInstance) Connect(ctx context.Context, client int, via string) (*backend.Connection, error) {
	g.connecting <- struct{}{}
	<-g.gate
	return g.Instance.Connect(ctx, client, via)
}

type idleClient struct{}

func (idleClient) Run(context.Context) {}
func (idleClient) Crash()              {}

// slotUnderTest returns a crashed slot and its backend.
func slotUnderTest(t *testing.T) (*slot, gatedInstance) {
	t.Helper()
	memory, err := backend.Memory().Open(t.Context(), backend.Options{Namespace: "slots"})
	if err != nil {
		t.Fatal(err)
	}
	g := gatedInstance{memory, make(chan struct{}, 8), make(chan struct{})}
	s := scenario.Scenario{Backend: "memory", TTL: scenario.Duration(time.Second)}.WithDefaults()
	boot := func(Machine) (Client, error) { return idleClient{}, nil }
	server := &Server{instance: g}
	l, err := server.NewLive(t.Context(), Config{Subject: reference.Subject(), Scenario: s, Boot: boot}, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l.slots[0], g
}

// Overlapping restarts must leave one process. They used to leave two, one of which renewed forever.
func TestSlotOverlappingRestarts(t *testing.T) {
	s, g := slotUnderTest(t)
	var restarts sync.WaitGroup
	restarts.Go(s.restart)
	<-g.connecting // the first restart is connecting
	s.crash(nil)
	restarts.Go(s.restart)
	<-g.connecting // and so is the second
	close(g.gate)
	restarts.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run.Failed() || s.current == nil || !s.current.running() {
		t.Fatalf("no process runs: %v", context.Cause(s.run.ctx))
	}
	if len(s.finished) != 1 || s.finished[0].running() {
		t.Errorf("%d processes were discarded, want one that is not running", len(s.finished))
	}
}

func (in *incarnation) running() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.client != nil && !in.ended
}

// A process that connects after the client has crashed again must not run.
func TestSlotDiscardsRestartWhileDown(t *testing.T) {
	s, g := slotUnderTest(t)
	var restarts sync.WaitGroup
	restarts.Go(s.restart)
	<-g.connecting
	s.crash(nil)
	close(g.gate)
	restarts.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil || len(s.finished) != 1 || s.finished[0].running() {
		t.Error("a process runs although the client is down")
	}
}

// A crash meant for an earlier process must not kill its successor.
func TestSlotIgnoresStaleCrash(t *testing.T) {
	s, g := slotUnderTest(t)
	close(g.gate)
	s.restart()
	first := s.current
	s.crash(nil)
	s.restart()
	if s.crash(first) {
		t.Error("an ended process crashed again")
	}
	if s.current == nil || !s.current.running() || s.current == first {
		t.Error("the second process does not run")
	}
}

// A client may crash during shutdown. Its restart must neither run nor race with wait; -race detects
// the latter.
func TestTaskGroupIgnoresGoAfterWait(t *testing.T) {
	var background taskGroup
	first := make(chan struct{})
	background.Go(func() { <-first })
	var started sync.WaitGroup
	for range 8 {
		started.Go(func() { background.Go(func() {}) })
	}
	close(first)
	background.wait()
	started.Wait()
	background.Go(func() { t.Error("a task was started after the wait") })
	background.wait()
}
