package wasi

import (
	"errors"
	"strings"
	"time"

	"github.com/tetratelabs/wazero/api"
)

// budget limits the work that a program may do without waiting. The limits are far above what a
// server needs to start. They are counts, not times, so a program is stopped at the same point on
// every host.
type budget struct {
	calls  int64 // system calls
	yields int   // in a row
}

const (
	// maxCalls is how many system calls a program may make without waiting. It regains
	// callsPerSecond for each second that it waits.
	maxCalls       = 2_000_000
	callsPerSecond = 1_000_000
	// maxIterations is how many loop iterations a program may run without waiting: up to a second
	// of CPU time.
	maxIterations = 1 << 28
)

// errSpins reports that a program used up its budget without waiting, so that no virtual time
// passed.
var errSpins = errors.New("is spinning without ever blocking")

// spend kills the program if it has made too many system calls.
func (b *budget) spend() {
	b.calls--
	if b.calls < 0 {
		panic(errSpins)
	}
}

// refill is called after the program has waited for d.
func (b *budget) refill(p *Process, d time.Duration) {
	if d > 0 {
		b.calls = min(maxCalls, b.calls+int64(d/(time.Second/callsPerSecond)))
		p.fuel.Set(api.EncodeI64(maxIterations))
	}
}

// exhausted reports whether the program has used up its budget.
func (p *Process) exhausted() bool { return p.budget.calls < 0 || int64(p.fuel.Get()) < 0 }

// stackOf extracts the function names from a runtime error's stack trace, innermost first.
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
