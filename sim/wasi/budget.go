package wasi

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tetratelabs/wazero/api"
)

// budget is the work that a program may do before it waits. Both limits are far above what a server
// needs to start, and both are counts, so that a program ends at the same point on every machine.
type budget struct {
	calls  int64 // system calls
	yields int   // in a row
}

const (
	// mostCalls is how many system calls a program may make without waiting, and callsPerSecond how
	// many it gets back with each second that it waits.
	mostCalls      = 2_000_000
	callsPerSecond = 1_000_000
	// mostTurns is how many turns of loops a program may make before it waits: half a second or a second.
	mostTurns = 1 << 28
)

// SpinError says that a program worked without end: it did not wait, so no time passed.
type SpinError struct {
	// Stack names the functions in which it was.
	Stack string
}

func (e *SpinError) Error() string {
	return fmt.Sprintf("worked without end and never waited, in\n%s", e.Stack)
}

var errSpins = errors.New("out of system calls")

// spend ends the program if it has made too many system calls.
func (b *budget) spend() {
	if b.calls--; b.calls < 0 {
		panic(errSpins)
	}
}

// earn is called after the program has waited for d.
func (b *budget) earn(p *Process, d time.Duration) {
	if d > 0 {
		b.calls = min(mostCalls, b.calls+int64(d/(time.Second/callsPerSecond)))
		p.fuel.Set(api.EncodeI64(mostTurns))
	}
}

// out reports whether the program has spent all that it had.
func (p *Process) out() bool { return p.budget.calls < 0 || int64(p.fuel.Get()) < 0 }

// stackOf returns the functions that an error of the runtime names, the innermost first, without
// their types.
func stackOf(err error) string {
	_, stack, _ := strings.Cut(err.Error(), "wasm stack trace:\n")
	var names []string
	for line := range strings.Lines(stack) {
		line = strings.TrimPrefix(strings.TrimSpace(line), ".")
		if i := strings.LastIndexByte(line, '('); i > 0 {
			line = line[:i]
		}
		names = append(names, "\t"+line)
	}
	return strings.Join(names, "\n")
}
