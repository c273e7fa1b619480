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

// A Limiter keeps the probes of an application, each with a server of its own, from overloading the host. It is safe
// for concurrent use.
type Limiter struct {
	// Busy, if set, reports whether the host has no CPU time to spare. It is called by one goroutine at a time.
	Busy func() bool

	admitting sync.Mutex
	// starting counts the probes whose processes start, which takes much CPU time, and running all.
	starting, running atomic.Int32
	memory            atomic.Uint64 // of one probe
}

// maxMemory is how many bytes the servers and replicas of all probes may use together.
const maxMemory = 6 << 30

// Workers returns how many probes of s may run side by side. That is 1 until one has run. On a server that is named by its address,
// they would take each other's work, unless each has a lock of its own.
func (l *Limiter) Workers(s scenario.Scenario) int {
	const perCPU = 16 // they mostly wait
	collide := strings.HasPrefix(s.Backend, backend.TCPPrefix) && !strings.Contains(strings.Join(s.Application.Command, " "), "{lock}")
	if collide || l.memory.Load() == 0 {
		return 1
	}
	return int(max(1, min(uint64(perCPU*runtime.GOMAXPROCS(0)), maxMemory/l.memory.Load())))
}

// admit waits until a further probe may start. That calls started once its replicas run, and done at its end. Two for
// each CPU run even on a busy host, since the load may not be theirs.
func (l *Limiter) admit(ctx context.Context) (started, done func()) {
	l.admitting.Lock()
	defer l.admitting.Unlock()
	few := 2 * int32(runtime.GOMAXPROCS(0))
	crowded := func() bool { return l.running.Load() >= few && l.Busy != nil && l.Busy() }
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

// weigh takes the memory of all child processes for that of one probe.
func (l *Limiter) weigh() { l.memory.Store(max(1, child.Memory(child.Tree(os.Getpid())[1:]))) }
