package world

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/live/stall"
)

// liveRun is what the clients of a live world share.
type liveRun struct {
	Config
	instance  backend.Instance
	namespace string           // holds the run's data
	directory string           // is shared by the clients in place of a server, or empty
	secrets   *redact.Redactor // for messages from the server, its client library and the subject
	choices   *live.SyncChooser
	started   time.Time
	stalls    *stall.Monitor
	// background has the restarts in progress.
	background taskGroup
	// hosted counts the shared processes that know the address of a proxy.
	hosted sync.WaitGroup

	ctx  context.Context // ends with the run
	stop context.CancelCauseFunc
}

var errOver = errors.New("the run is over")

// Now implements World with the host's monotonic clock.
func (l *liveRun) Now() time.Duration { return time.Since(l.started) }

// Fail implements World.
func (l *liveRun) Fail(err error) { l.stop(err) }

// Failed reports whether the run has ended early.
func (l *liveRun) Failed() bool {
	return l.ctx.Err() != nil && !errors.Is(context.Cause(l.ctx), errOver)
}

// Stalled implements World.
func (l *liveRun) Stalled(since time.Duration) time.Duration { return l.stalls.Since(since) }

// Server implements World.
func (l *liveRun) Server() string { return l.Mask(l.instance.Describe()) }

// Mask implements World.
func (l *liveRun) Mask(text string) string { return l.secrets.String(text) }

// replicaFault returns the fault of an application's probe, or the zero Fault.
func (l *liveRun) replicaFault() fault.Fault {
	if l.Subject.Application == nil {
		return fault.Fault{}
	}
	return l.Scenario.Probe.Fault
}

// taskGroup is like a sync.WaitGroup, but Go may be called after wait, and then does nothing. A client
// may crash just as the run ends.
type taskGroup struct {
	mu     sync.Mutex
	closed bool
	group  sync.WaitGroup
}

// Go starts f, unless wait has been called.
func (t *taskGroup) Go(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.group.Go(f)
	}
}

// wait waits for all tasks and prevents new ones.
func (t *taskGroup) wait() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.group.Wait()
}
