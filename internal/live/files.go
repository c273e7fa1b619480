package live

import (
	"github.com/lockproof/lockproof/internal/live/filecall"
	"github.com/lockproof/lockproof/internal/wire"
)

// Files takes the place of a Proxy for a client whose lock is in a directory. Each system call of its processes on
// that directory is a request, and its result the reply. A call can be delayed or fail with EIO, but is never lost,
// and one that is held ends with its process. See [Launcher].
type Files struct {
	dir string
	tap tap
}

// NewFiles returns the Files of a client, given the Name, Chooser, Log and Client that its proxy would have.
func NewFiles(dir string, c ProxyConfig) *Files {
	return &Files{dir: dir, tap: tap{name: c.Name, chooser: c.Chooser, log: c.Log, client: c.Client}}
}

// serve logs a call, and applies the faults to it.
func (f *Files) serve(c *filecall.Call) {
	log := f.tap.log
	id := log.Sent(wire.FileCall(f.tap.client, c.Op, c.Args, c.Data))
	switch f.intercept(c, id, Requests) {
	case muted:
		return
	case answered:
		c.Fail()
		log.Replied(id, wire.FileReply("EIO", nil))
	default:
		log.Delivered(id)
		result, ok := c.Run()
		if !ok {
			return
		}
		log.Replied(id, wire.FileReply(result.Errno, result.Data))
	}
	if f.intercept(c, id, Replies) != muted {
		log.Answered(id)
	}
}

// intercept fires the faults that wait for a call or for its result, and waits while they hold it. It returns its
// fate, which is muted if the process is killed.
func (f *Files) intercept(c *filecall.Call, id wire.ID, dir Direction) fate {
	outcome := passed
	for _, in := range f.tap.reach(id, dir, false, func(in *injection) bool { return in.fate != answered || !f.tap.log.Get(id).Infallible }) {
		waits := in.holds || in.fate == muted // the thread must not outrun the signal that kills it
		if waits && !c.Hold(in.ended) {
			return muted
		}
		outcome = max(outcome, in.fate)
	}
	return outcome
}
