package replica

import (
	"context"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/child"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
)

// A Limiter keeps the probes of an application from overloading the host. Probes run side by side,
// and each has its own server and replicas. The zero value is ready to use, and a Limiter is safe for
// concurrent use.
type Limiter struct {
	// Busy, if set, reports whether the host has no CPU time to spare. It is called by one goroutine at a time.
	Busy func() bool

	// admitting is held by admit, so that probes are admitted one at a time.
	admitting sync.Mutex
	// starting counts the probes whose server and replicas are still starting, which takes much more
	// CPU time than the rest of a probe.
	starting atomic.Int32
	// running counts the probes that have been admitted and have not ended, including those that are
	// still starting.
	running atomic.Int32
	// memory is how many bytes the processes of one probe use. It is 0 until a probe has run.
	memory atomic.Uint64
}

// maxMemory is how many bytes the servers and replicas of all probes may use together.
const maxMemory = 6 << 30

// Workers returns how many probes of s may run side by side, given the host's CPUs and the memory
// that a probe needs. It returns 1 until a first probe has run, because the memory is not known until
// then.
func (l *Limiter) Workers(s scenario.Scenario) int {
	// Many probes can share a CPU, because a probe spends most of its time waiting.
	const perCPU = 16
	// If the backend is an address, such as tcp://db:5432, Lockproof starts no server, and all probes
	// use the one at that address. Replicas of different probes would then compete for the same lock
	// or tasks, so run one probe at a time. That is unnecessary if the command has the placeholder
	// {lock}, because it becomes a different name in each probe.
	collide := strings.HasPrefix(s.Backend, backend.TCPPrefix) &&
		!strings.Contains(strings.Join(s.Application.Command, " "), "{lock}")
	if collide || l.memory.Load() == 0 {
		return 1
	}
	return int(max(1, min(uint64(perCPU*runtime.GOMAXPROCS(0)), maxMemory/l.memory.Load())))
}

// admit waits until another probe may start, or until ctx ends. It returns two functions. The probe
// should call started() once its replicas are running, and must call done() when it ends.
func (l *Limiter) admit(ctx context.Context) (started, done func()) {
	l.admitting.Lock()
	defer l.admitting.Unlock()
	few := 2 * int32(runtime.GOMAXPROCS(0))
	// A busy host delays a new probe only if at least two probes for each CPU are running already.
	// Otherwise an unrelated process that keeps the host busy could keep all probes from starting.
	crowded := func() bool { return l.running.Load() >= few && l.Busy != nil && l.Busy() }
	// However idle the host is, at most two probes for each CPU may be starting at once.
	for ctx.Err() == nil && (l.starting.Load() >= few || crowded()) {
		time.Sleep(100 * time.Millisecond)
	}
	l.starting.Add(1)
	l.running.Add(1)
	started = sync.OnceFunc(func() { l.starting.Add(-1) })
	return started, func() {
		started()
		l.running.Add(-1)
	}
}

// weigh measures the memory of all descendants of this process, and stores it as the memory of one
// probe. It is called at the end of the first probe, which runs alone. It stores at least 1, because
// 0 means that nothing has been measured.
func (l *Limiter) weigh() { l.memory.Store(max(1, child.Memory(child.Tree(os.Getpid())[1:]))) }
