package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/lock"
)

// ErrKilled is the default cause of the errors of a killed client's calls.
var ErrKilled = errors.New("live: the client was killed")

var _ lock.Runtime = (*Runtime)(nil)

// Runtime is the lock.Runtime of one incarnation of a client. It ends with a crash, whereas the
// Clock belongs to the host and keeps running.
type Runtime struct {
	clock *Clock
	ctx   context.Context
	kill  context.CancelCauseFunc

	mu      sync.Mutex
	running map[chan struct{}]func() // by the channel that is closed when it returns
}

// NewRuntime returns the runtime of a client that has just started.
func NewRuntime(clock *Clock) *Runtime {
	ctx, kill := context.WithCancelCause(context.Background())
	return &Runtime{clock: clock, ctx: ctx, kill: kill, running: make(map[chan struct{}]func())}
}

// Now implements lock.Runtime with the client's clock.
func (r *Runtime) Now() time.Duration { return r.clock.Now() }

// sleepSlice bounds how late a Sleep is after a host suspend, during which timers stop.
const sleepSlice = 250 * time.Millisecond

// Sleep implements lock.Runtime. It returns nil once Now has advanced by d, even if the
// clock's rate changes meanwhile. If ctx ends first it returns its cause, and if the
// client is killed it returns the cause of Kill at once.
func (r *Runtime) Sleep(ctx context.Context, d time.Duration) error {
	wake := saturatingAdd(r.Now(), max(0, d))
	if d <= 0 {
		runtime.Gosched() // Sleep(0) lets others run
	}
	for {
		if r.ctx.Err() != nil {
			return context.Cause(r.ctx)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		left, changed := r.clock.until(wake)
		if left <= 0 {
			return nil
		}
		if !faketime.Skipping() { // where each slice would cost a jump
			left = min(left, sleepSlice)
		}
		select {
		case <-time.After(left):
		case <-changed:
		case <-ctx.Done():
		case <-r.ctx.Done():
		}
	}
}

// Go implements lock.Runtime. A killed client can still start goroutines; their calls
// fail like those of the others.
func (r *Runtime) Go(f func()) (join func()) {
	done := make(chan struct{})
	r.mu.Lock()
	r.running[done] = f
	r.mu.Unlock()
	go func() {
		defer func() {
			r.mu.Lock()
			delete(r.running, done)
			r.mu.Unlock()
			close(done)
		}()
		f()
	}()
	return func() { <-done }
}

// Uint64 implements lock.Runtime.
func (r *Runtime) Uint64() uint64 { return rand.Uint64() }

// WithTimeoutCause returns a context that ends with cause after d on the client's clock,
// at its current rate. It saves the lock a goroutine for each request. A later change of
// rate does not affect the timeout.
func (r *Runtime) WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, r.clock.trueDuration(d), cause)
}

// Context returns a context that ends when the client is killed. The client's main
// function should use it.
func (r *Runtime) Context() context.Context { return r.ctx }

// Kill makes every current and future Sleep return cause (ErrKilled if it is nil), and
// ends Context. Only the first call has an effect. It does not wait.
func (r *Runtime) Kill(cause error) { r.kill(cmp.Or(cause, ErrKilled)) }

// Wait waits for all goroutines started by Go. If ctx ends first, the error names the
// functions that are still running.
func (r *Runtime) Wait(ctx context.Context) error {
	for {
		r.mu.Lock()
		running := maps.Clone(r.running)
		r.mu.Unlock()
		if len(running) == 0 {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("live: %d goroutines are still running (%s): %w", len(running), functionNames(running), context.Cause(ctx))
		}
		for done := range running {
			select {
			case <-done:
			case <-ctx.Done():
			}
		}
	}
}

// functionNames lists the distinct names of the functions, sorted.
func functionNames(running map[chan struct{}]func()) string {
	var names []string
	for _, f := range running {
		names = append(names, runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name())
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}
