package explore

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
)

// An assignment says what a job plays, and beside how many others. It is all that a Worker is told.
type assignment struct {
	// Subject is the name of the victim's subject.
	Subject   string
	Probe     script.Probe
	Placement executor.Placement
	Lane      lane
	// Retries counts the earlier runs that decided nothing. Each halves the number of jobs that it may run beside.
	Retries int
	// Samples is 0, unless the job measures the lock. It is then the number of jobs in that measurement.
	Samples int
	// TriesSharing replaces the probe by labs.trySharing.
	TriesSharing bool
}

// A job is one run of a probe.
type job struct {
	assignment
	// order is its place in the queue, for slices.Compare.
	order []int
	// At most limit jobs of its lane run side by side.
	limit int
	// wanted, if set, is asked just before the job starts, and may drop it.
	wanted func() bool
	// play runs on a goroutine of its own. done gets its results on the queue's goroutine.
	play func(context.Context) report
	done func(*executor.Result, error) error
}

// A report has the results of a job. With an error, result is of what happened until then, or nil.
type report struct {
	result *executor.Result
	err    error
	// overloaded is set by a Worker whose host was overloaded.
	overloaded bool
}

// maxMemory is how many bytes the processes of clients that do not share one may use together.
const maxMemory = 1500 << 20

// workers returns how many probes like that of s run side by side on this host. Those without processes of their own are
// limited by the rate at which the Lab starts them.
func (l labs) workers(s scenario.Scenario, at executor.Placement) int {
	switch {
	case scenario.Simulated(s.Backend):
		return simulations
	case l.replicas != nil:
		return l.replicas.Workers(s)
	case at == executor.Shared || l.subject.Program == nil:
		return maxWorkers
	}
	n := workersPerCPU * runtime.GOMAXPROCS(0) * int(max(1, s.Probe.Profile.Takeover.D()/time.Second))
	return min(n, maxWorkers, int(max(1, maxMemory/max(1, l.lab.Memory()*script.Roles))))
}

// limit returns how many jobs run side by side in the lane of a, whose scenario is s.
func (l labs) limit(s scenario.Scenario, a assignment) int {
	switch {
	case a.Samples > 0:
		return max(1, min(a.Samples, l.workers(s, a.Placement)/2))
	case a.Lane == serverLane:
		return 1
	case a.Lane == processLane:
		return l.workers(s, executor.Reused)
	}
	return l.workers(s, a.Placement)
}

// errNoServer keeps clients from sharing processes: without a server, only the end of a process is a crash.
var errNoServer = errors.New("the backend has no server")

// trySharing returns nil if the clients of a program can share processes: each must still use its own proxy after the
// next one has connected. The error wraps executor.ErrSetup only if not even the first clients start.
func (l labs) trySharing(ctx context.Context, s scenario.Scenario) error {
	first := executor.RunSpec{Subject: l.subject, Scenario: s, Placement: executor.Shared}
	second, hasServer, started := first, false, false
	second.Play = func(*executor.Driver) error { return nil }
	first.Play = func(d *executor.Driver) error {
		started, hasServer = true, d.HasServer()
		return errors.Join(l.lab.Run(ctx, second), d.WarmUp(0, script.Victim, script.Contender, script.Observer))
	}
	err := l.lab.Run(ctx, first)
	switch {
	case err == nil && hasServer:
		return nil
	case err == nil:
		err = errNoServer
	case started:
		err = errors.New(err.Error())
	}
	l.lab.StopIdle()
	return err
}
