package lockbench

import (
	"fmt"
	"io"
	"sync"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/humanize"
)

// status shows the current step on one line of standard error, if that is a terminal.
type status struct {
	mu  sync.Mutex
	out io.Writer
}

func (o *output) status() *status {
	if _, ok := cli.Terminal(o.stderr); !ok || cli.Dumb() {
		return &status{out: io.Discard}
	}
	return &status{out: o.stderr}
}

func (s *status) set(step string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(s.out, "\r\x1b[K%.79s", humanize.Line(step))
}

func (s *status) done() { s.set("") }
