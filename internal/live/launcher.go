package live

import (
	"os/exec"

	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/live/filecall"
	"github.com/lockproof/lockproof/internal/live/trace"
)

// A Launcher starts processes, and prepares them for the faults that need a tracer. The zero Launcher starts them
// without one.
type Launcher struct {
	// Files, if not nil, gets the calls that the processes make on its directory.
	Files *Files
	// Clock, if not nil, is the wall clock of the processes.
	Clock *faketime.Clock
	// Env is the environment of StartProcess. If it is nil, the program inherits that of this process.
	Env []string
}

// start is like child.Start.
func (l Launcher) start(cmd *exec.Cmd, ended func(error)) error {
	var hooks []trace.Hook
	if l.Files != nil {
		hook, err := filecall.Hook(l.Files.dir, l.Files.serve)
		if err != nil {
			return err
		}
		hooks = append(hooks, hook)
	}
	return l.Clock.Start(cmd, ended, hooks...)
}
