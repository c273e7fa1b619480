package lookup

import (
	"errors"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/live/faketime"
)

// CanFastForward returns nil if time can be skipped on the named backend, and on this host.
func CanFastForward(name string) error {
	const outside = "whose clock would not skip; name a backend from locksim list whose server locksim starts as a child process"
	switch {
	case scenario.Simulated(name):
		return errors.New("the simulator skips idle time already; name a real server with --backend")
	case name == "none" || name == "file":
		return errors.New("a lock in files may compare a file's time with the clock, and the times of files do not skip")
	case strings.HasPrefix(name, backend.TCPPrefix):
		return errors.New(name + " is a server of yours, " + outside)
	}
	k, err := backend.Find(Live(), name)
	if err != nil {
		return err
	}
	if k.Foreign() {
		return errors.New("backend " + name + " would use a server of yours or one in Docker, " + outside)
	}
	return faketime.CanSkip()
}
