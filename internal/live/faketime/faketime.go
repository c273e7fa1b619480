// Package faketime changes the time that unmodified programs see, on Linux. It needs no privileges, no library and no
// rebuild. A [Clock] offsets the wall clock, on amd64 and arm64. A [Skipper] lets all clocks skip the time in which
// the programs sleep, on amd64; see skip.go.
//
// Programs in all languages read the time by calling the vDSO, a small library that the kernel maps into each process;
// see vdso(7). Whenever a traced process has loaded a program, and before that program runs, this package adds a few
// functions to its vDSO, and points the vDSO's symbols to them. They call the original, and add an offset.
//
// The kernel's own clocks do not change. So the times of files stay those of the host, and so does the processor's
// time-stamp counter.
package faketime

import (
	"cmp"
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/live/trace"
)

// A Clock is the wall clock of the programs that it starts, and of their descendants. The monotonic clock and the timers
// that use it are not affected. A Clock is safe for concurrent use.
//
// A wait until some time of the wall clock ends when the Clock reaches that time, unless the offset changes meanwhile.
// The wait then lasts as long as it would have without the change.
type Clock struct {
	// id is set if this process is Skipping. It names the Skipper's copy of the clock; see clockVariable.
	id int64

	mu     sync.Mutex
	offset time.Duration
	// skipped is the time that a Skipper has added to all clocks.
	skipped time.Duration
	// patched has the vDSO of each process that reads this clock.
	patched map[*vdso]bool
	// err is the result of Err.
	err error
}

// New returns a clock with the offset 0, or the error of [Available].
func New() (*Clock, error) {
	if err := Available(); err != nil {
		return nil, err
	}
	c := newClock()
	if Skipping() {
		c.id = lastClockID.Add(1)
	}
	return c, nil
}

var lastClockID atomic.Int64

func newClock() *Clock { return &Clock{patched: map[*vdso]bool{}} }

// Start starts cmd with this clock, and is otherwise like trace.Start. If c is nil, the program has the host's clock,
// and is traced only if there are hooks.
func (c *Clock) Start(cmd *exec.Cmd, ended func(error), hooks ...trace.Hook) error {
	switch {
	case c == nil:
	case c.id != 0:
		cmd.Env = append(cmd.Environ(), fmt.Sprintf("%s=%d", clockVariable, c.id))
	default:
		hooks = append(hooks, newTree(c).hook())
	}
	if len(hooks) == 0 {
		return child.Start(cmd, ended)
	}
	return trace.Start(cmd, ended, hooks...)
}

// Set sets the offset from the host's wall clock. Every reading that begins after Set returns has it, unless Set
// returns the error of Err.
func (c *Clock) Set(offset time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset = offset
	c.publish()
	return c.check()
}

// Err returns nil if all processes so far have read this clock. Otherwise it names one that has not, such as a 32-bit
// program, and wraps errors.ErrUnsupported.
func (c *Clock) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.check()
}

// check returns the result of Err. If a Skipper has the processes of c, check also tells it the offset. c.mu must be held.
func (c *Clock) check() error {
	if c.id == 0 {
		return c.err
	}
	r, err := ask(request{Op: opClock, Clock: c.id, Offset: c.offset})
	if r.Problem != "" {
		return unsupported(r.Problem)
	}
	return err
}

// fail records that a process does not read this clock. c.mu must be held.
func (c *Clock) fail(process int, why error) {
	c.err = cmp.Or(c.err, Unsupportedf("the clock of %s cannot be set: %v", programName(process), why))
}

// unsupported is an errors.ErrUnsupported with its own text.
type unsupported string

func (u unsupported) Error() string { return string(u) }
func (unsupported) Unwrap() error   { return errors.ErrUnsupported }

// Unsupportedf returns an error with the given reason that wraps errors.ErrUnsupported.
func Unsupportedf(format string, args ...any) error {
	return unsupported(fmt.Sprintf(format, args...))
}
