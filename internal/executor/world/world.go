// Package world provides the two places in which a run can happen: the simulator ([Sim]), and a real server with a
// proxy for each client ([Live]). A world gives each client a [Machine], starts it again after a crash, and
// injects faults. It does not know what the clients do.
package world

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// A World runs clients under faults. All its times are true times since its creation, regardless of any client's clock.
type World interface {
	// Run starts the clients that are not running, and returns when main has. No fault affects main, which must
	// block only in its runtime. Its context ends with ctx, or with Fail.
	Run(ctx context.Context, main func(context.Context, lock.Runtime)) error
	// Fail ends the run early, because the subject cannot be tested.
	Fail(error)
	Now() time.Duration
	// Inject starts or arms a fault, which lasts until end is called. fired is called when it begins, and must
	// not block. If the world has no such fault, the error wraps errors.ErrUnsupported.
	Inject(f fault.Fault, fired func()) (end func() error, err error)
	// Requests returns the log of the clients' requests, or nil if they are not logged.
	Requests() *wire.Log
	// Stalled returns for how long the host has failed to run the harness or a client since a time.
	Stalled(since time.Duration) time.Duration
	// Server returns the name and version of the server.
	Server() string
	// Mask returns text without the secrets that the world knows.
	Mask(text string) string
	Facts() Facts
	// Close stops the clients.
	Close() error
}

// Config describes a world.
type Config struct {
	Subject  subjects.Subject
	Scenario scenario.Scenario
	// Boot is called whenever a client starts. If it fails, so does the run.
	Boot func(Machine) (Client, error)
	// Classify is as in live.Targets.
	Classify func(wire.Request) fault.Class
	Log      Log
	// OnRequest, if set, is called after each change of a logged request. It must not block.
	OnRequest func()
	// Skewed lists the clients whose wall clock may be offset, besides those of the scenario's plan. A program must
	// be started for that.
	Skewed []int
}

// Log selects what counts as a request of a lock that uses a Store. Any other lock is always logged at its proxies.
type Log int

// The kinds of logs.
const (
	// LogCalls logs the calls of the Store, at which faults can then be aimed.
	LogCalls Log = iota
	// LogTraffic logs what goes over the network, if there is one.
	LogTraffic
	// LogNothing saves time in the simulator.
	LogNothing
)

// A Client is what runs on a Machine.
type Client interface {
	// Run is called on a goroutine of the machine's runtime. ctx ends with the machine.
	Run(ctx context.Context)
	// Crash is called just before a fault ends the machine.
	Crash()
}

// A Machine is what a world provides to a client, from its start until it crashes.
type Machine interface {
	// Env returns the subject's environment, without the parts that record its calls.
	Env() subjects.Env
	// Open opens the subject's lock. If that is a program, it ends with the machine.
	Open(subjects.Env) (subjects.Locker, error)
	// Choose draws a number in [0, n) from a named stream.
	Choose(stream string, n uint64) uint64
	// Access makes a round trip to the protected resource, where f runs.
	Access(ctx context.Context, f func()) error
	// Watch calls poll whenever a lease may have expired or been lost, until that returns false. nextExpiry returns
	// the end of its validity, if that is in the future.
	Watch(l subjects.Lease, poll func() bool, nextExpiry func() (time.Duration, bool)) Watch
	// ReachedAt returns the true time, rounded down, at which the runtime's clock reached local. ok is
	// false if it had not by the true time now.
	ReachedAt(local, now time.Duration) (at time.Duration, ok bool)
	// TrueAt returns the true time of a past reading of the runtime's clock that a program reports.
	TrueAt(local time.Duration) time.Duration
	// CertainUntil returns the latest time at which a state certainly still held, if it was seen at
	// last and had changed by now.
	CertainUntil(last, now time.Duration) time.Duration
	// Crash ends the machine, and starts the client again after downtime. The caller must then block.
	Crash(downtime time.Duration)
}

// A Watch controls the polling of a lease. A world that has no use for a function leaves it nil.
type Watch struct {
	// Rearm is called with the new end of a validity that had ended, and Stop after the release.
	Rearm func(until time.Duration)
	Stop  func()
}

// Facts are what a world has seen of a run, beyond the clients' calls and requests.
type Facts struct {
	// StoreOps counts the calls of a Store, and Indefinite those of them whose outcome was unknown.
	StoreOps, Indefinite int64

	// Only the simulator has these.
	TraceHash       uint64
	Events          int64
	Planned         []sim.Firing // the faults of the scenario's plan that fired
	Writes          []sim.Write
	Tampered        []sim.Tamper
	AmbiguousWrites []time.Duration

	// Only the live world has these.
	Stalls    []history.Stall
	Lateness  time.Duration // the longest delay of a timer that was no stall
	BytesSent []uint64      // by each client through its proxies; nil without any
	Stray     string        // a line that a program wrote among the messages of the protocol
	Earlier   []string      // the probes that the process of client 0 had served before
}

// Forever is longer than any run.
const Forever = 1 << 61

// OwnerName returns the name by which a client is known to its lock.
func OwnerName(client int) string { return "c" + strconv.Itoa(client) }

// OwnerIndex is the inverse of OwnerName, or nil. A subject may append a slash and any text to the name.
func OwnerIndex(owner string) *int {
	owner, _, _ = strings.Cut(owner, "/")
	digits, named := strings.CutPrefix(owner, "c")
	if i, err := strconv.Atoi(digits); named && err == nil && i >= 0 {
		return &i
	}
	return nil
}

// External reports whether a subject is a client library or a program. It then reaches the server by itself, and the
// harness does not see its goroutines.
func External(s subjects.Subject) bool {
	return s.RealServer || s.Program != nil || s.Application != nil
}
