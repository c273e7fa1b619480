package world

// This file defines the interfaces that the simulated world and the live world both implement.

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
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// A World runs clients and injects faults into them. All times in its methods are true times: they
// count from the creation of the world, and no fault of a client's clock affects them.
type World interface {
	// Run starts the clients, calls main(), and returns when main() has returned. A live world may
	// be run several times, and Run then starts only the clients that are not running. main()
	// directs the run, and no fault affects it. Its context ends when ctx ends or Fail is called.
	//
	// main() must block only through the lock.Runtime that it is given, because the simulator
	// cannot schedule any other kind of wait.
	Run(ctx context.Context, main func(context.Context, lock.Runtime)) error
	// Fail ends the run early. It is called when the test cannot go on, for example because a
	// client cannot start. It cancels the context that Run has passed to main(), with the given
	// error as the cause.
	Fail(error)
	// Now returns the current true time.
	Now() time.Duration
	// Inject starts the fault f, and returns a function that ends f. Some faults, such as a lost
	// reply, apply to one request, and take effect only when a client sends that request. If this
	// world cannot inject f, the error wraps errors.ErrUnsupported.
	//
	// When f takes effect, the world calls fired(), which must not block, but may call Inject.
	Inject(f fault.Fault, fired func()) (end func() error, err error)
	// Requests returns the log of the clients' requests, or nil if they are not logged.
	Requests() *wire.Log
	// Stalled returns the total length of the stalls since the given time. A stall is a period in
	// which the host failed to run the executor or a client.
	Stalled(since time.Duration) time.Duration
	// Server returns the name and version of the server.
	Server() string
	// Mask returns a copy of text that hides the secrets which the world knows, such as passwords.
	Mask(text string) string
	// Facts returns what the world has observed of the run so far.
	Facts() Facts
	// Close stops the clients.
	Close() error
}

// Config describes a world.
type Config struct {
	// Subject is the lock under test.
	Subject subjects.Subject
	// Scenario gives the number of clients, their lease settings, the seed and the planned faults.
	Scenario scenario.Scenario
	// Boot creates the Client that runs on a Machine. It is called when a client first starts, and
	// again after each crash. If Boot returns an error, the run fails.
	Boot func(Machine) (Client, error)
	// Classify sorts the requests of an application into classes, such as fault.LockRequests, so
	// that a fault can be aimed at one class. Classify may be nil, and must not block.
	Classify func(wire.Request) fault.Class
	// Log selects what the log of requests records.
	Log Log
	// OnRequest, if not nil, is called whenever a request is added to the log or its entry changes,
	// for example when the reply arrives. It must not block.
	OnRequest func()
	// Skewed lists the clients whose wall clock may be offset by a fault that is not in the
	// scenario's plan. The world must know these clients in advance, because a program's wall clock
	// can be offset only if the program was started with a clock of its own.
	Skewed []int
}

// Log selects what the log of requests records for a lock that uses a Store.
//
// An external subject has no Store whose calls could be logged, so Log does not apply to it. The
// world logs the requests that pass through that subject's proxies or, if the backend is a
// directory, the subject's file calls.
type Log int

// The kinds of logs.
const (
	// LogCalls logs each call of the Store, so that a fault can be aimed at a single call.
	LogCalls Log = iota
	// LogTraffic logs the requests that the Store sends over the network. If the backend has no
	// network, LogTraffic is the same as LogCalls. So it is if the backend encrypts its traffic, except
	// in a race.
	LogTraffic
	// LogOutline is like LogCalls, but the simulator leaves out values and replies, which saves time.
	LogOutline
)

// A Client is the code that runs on a Machine and uses the lock.
type Client interface {
	// Run is the client's main function. It is called on a goroutine of the machine's runtime. In
	// the live world, ctx ends when the machine does. In the simulator, ctx never ends, because a
	// crash stops the client's goroutines directly.
	Run(ctx context.Context)
	// Crash is called just before a fault ends the machine.
	Crash()
}

// A Machine is what a world provides to a client from one start until the next crash. A client that
// restarts gets a new Machine.
type Machine interface {
	// Env returns the environment in which the subject runs. The caller must still set the fields
	// through which the subject reports to the executor, such as Observe and Fail.
	Env() subject.Env
	// Open creates the subject's Locker for this client. If the subject is a program, Open starts a
	// process that ends with the machine, or joins a shared process (see pool.go).
	Open(subject.Env) (subject.Locker, error)
	// Choose returns a pseudo-random number in [0, n) that derives from the scenario's seed. The
	// stream argument names what is being chosen. Each stream is a separate sequence, so that one
	// kind of choice does not depend on how many choices of another kind were made.
	Choose(stream string, n uint64) uint64
	// Access imitates a request to a resource that the lock protects, such as a database. It calls
	// f when the request arrives at the resource, and returns when the reply is back.
	Access(ctx context.Context, f func()) error
	// Watch makes the world call poll() whenever the lease l may have expired or been lost. Each
	// such call is "a poll". poll() must record any change of the lease in the history. It must
	// return false once no more polls are needed, for example because the lease is lost.
	//
	// nextExpiry() must return the local time at which the lease will expire, or false if no expiry
	// lies ahead.
	Watch(l subject.Lease, poll func() bool, nextExpiry func() (time.Duration, bool)) Watch
	// ReachedAt returns the true time, rounded down, at which the client's clock first showed the
	// given local time. It returns false if the clock has not got that far by "now", the current
	// true time.
	//
	// The simulator just returns "now" as the time. That is exact for the deadline of a lease,
	// because the simulator polls the lease at that very instant.
	ReachedAt(local, now time.Duration) (at time.Duration, ok bool)
	// TrueAt converts a past reading of the client's clock, such as a timestamp that a program has
	// reported, to true time.
	TrueAt(local time.Duration) time.Duration
	// CertainUntil returns the latest true time at which a lease was certainly unchanged. The lease
	// was unchanged at a poll (see Watch) at the time "last", and had changed by the next poll, at
	// the time "now".
	//
	// The simulator polls at the very instant of a change, so it returns "now". The live world may
	// notice a change late, so it returns "last".
	CertainUntil(last, now time.Duration) time.Duration
	// Crash ends the machine, and starts the client again after the given downtime. Crash may
	// return before the machine has ended. A goroutine of the client that calls Crash must then
	// sleep until the machine ends, or it would act for a client that should be dead.
	Crash(downtime time.Duration)
}

// A Watch controls the polling that Machine.Watch has started for a lease. Each function is nil if
// the world does not need it.
type Watch struct {
	// Rearm must be called when a lease that had expired becomes valid again, for example because a
	// late renewal has succeeded. Its argument is the new expiry, in local time.
	Rearm func(until time.Duration)
	// Stop cancels the poll that is planned for the lease's deadline. It is called when the release
	// of the lease begins.
	Stop func()
}

// Facts are what a world has observed of a run, apart from the clients' calls and requests.
type Facts struct {
	// StoreOps is the number of calls that the clients have made to their Stores.
	StoreOps int64
	// Indefinite is the number of those calls that ended without a known outcome.
	Indefinite int64

	// Only the simulator sets the following fields.

	// TraceHash is a hash of every choice and event of the simulation. Equal hashes show that a run
	// was repeated exactly.
	TraceHash uint64
	// Events is the number of events that the simulator has processed.
	Events int64
	// Planned lists the faults of the scenario's plan that fired.
	Planned []sim.Firing
	// Writes lists the writes that the store has applied.
	Writes []sim.Write
	// Tampered lists the changes to records that were made by something other than a client.
	Tampered []sim.Tamper
	// AmbiguousWrites has the true times at which a client may have overwritten a record that it
	// never saw, through no fault of its own.
	//
	// A client writes on the condition that the record still has the revision (version number) that
	// the client last saw. But a store that has lost a write may use a revision twice. For example,
	// c0 writes revision 5, and the store loses that write. c1 then writes the record, which gets
	// revision 5 again. c0's next write expects revision 5, so it succeeds and overwrites c1's
	// record.
	AmbiguousWrites []time.Duration

	// Only the live world sets the following fields.

	// Stalls lists the periods in which the host failed to run the executor or a client.
	Stalls []history.Stall
	// Lateness is the longest time by which a timer fired late, among the delays that were too
	// short to count as stalls.
	Lateness time.Duration
	// BytesSent has, for each client, the number of bytes that the client has sent through its
	// proxies. It is nil if the backend has no network.
	BytesSent []uint64
	// Stray is a line on a program's standard output that was not a message of the subject
	// protocol, or "" if there was no such line.
	Stray string
	// Earlier names the probes that ran in the process of client 0 before the current probe. State
	// that those probes left in the process may explain a finding.
	Earlier []string
}

// Forever is a duration that is longer than any run, about 73 years.
const Forever = 1 << 61

// OwnerName returns the name by which a client is known to its lock, such as "c0".
func OwnerName(client int) string { return "c" + strconv.Itoa(client) }

// OwnerIndex returns the index of the client that owner names, or nil if owner is not the name of a
// client. It ignores a slash and any text after it, which a subject may append to the name: both
// "c2" and "c2/worker" give 2.
func OwnerIndex(owner string) *int {
	owner, _, _ = strings.Cut(owner, "/")
	digits, named := strings.CutPrefix(owner, "c")
	if i, err := strconv.Atoi(digits); named && err == nil && i >= 0 {
		return &i
	}
	return nil
}

// External reports whether a subject is a program, an application, or a Go library that opens its
// own connections. An external subject reaches the server by itself instead of through a Store, and
// the executor does not control its goroutines.
func External(s subjects.Subject) bool {
	return s.RealServer || s.Program != nil || s.Application != nil
}
