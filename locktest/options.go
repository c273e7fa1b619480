package locktest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/locktest/subject"
)

// An Option configures a test. A value that is out of range fails the test. [Replay] and [ReplayProgram] take
// only [On], [OnServer] and [Settings].
type Option func(*config)

// config is the result of a test's options.
type config struct {
	seeds    int
	budget   time.Duration
	faults   []string // one subtest each
	baseline string

	// backendName is the argument of On, which run looks up and stores in backend.
	backendName string
	// backend is nil for the simulated store.
	backend *backend.Kind
	// backendOption is the option that has chosen the backend, as code, or "".
	backendOption string

	// edits change the scenario before it gets its defaults, because most defaults follow from the
	// ttl. workloadEdits then change single fields of the default workload.
	edits         []func(*scenario.Scenario)
	workloadEdits []func(*scenario.Workload)
	// holdGiven is set if an option has chosen the longest hold.
	holdGiven bool
	// planGiven is set by Plan.
	planGiven bool

	// failFast is set by FailFast, by Backend, and by go test -failfast.
	failFast bool
	// planned is about how long the random runs take, as far as that is known in advance.
	planned time.Duration

	// ofStore is set by Backend. Its test prints its progress even without -v.
	// It leaves shared mode to the random runs, because the scripts with readers test the lock more than the store.
	ofStore bool

	// ofRace is set by Replay and ReplayProgram.
	ofRace bool

	// err is the error of the first invalid option.
	err error
}

// edit returns an option that applies f to the scenario from which all runs start.
func edit(f func(*scenario.Scenario)) Option {
	return func(c *config) { c.edits = append(c.edits, f) }
}

// ofSearch returns option, which has the given name, as one that a race refuses.
func ofSearch(name string, option Option) Option {
	return func(c *config) {
		if c.ofRace {
			invalid("%s does not apply to a race, which takes only On, OnServer and Settings", name)(c)
		}
		option(c)
	}
}

// positive is like ofSearch, but returns an option that fails the test unless argument is positive.
func positive[T int | time.Duration](name string, argument T, option Option) Option {
	if argument <= 0 {
		return invalid("%s: %v is not positive", name, argument)
	}
	return ofSearch(name, option)
}

// invalid returns an option that fails the test with a message.
func invalid(format string, args ...any) Option {
	return func(c *config) { c.err = cmp.Or(c.err, fmt.Errorf("locktest: "+format, args...)) }
}

// Seeds sets the number of seeds per subtest. The default is 200, or 1 with [On]. With
// -short, a tenth of the seeds run, but no fewer than 20.
func Seeds(n int) Option {
	return positive("Seeds", n, func(c *config) {
		c.seeds = n
		c.budget = 0
	})
}

// Budget runs each subtest for d instead of for a number of seeds. The speed of the host
// then affects how many seeds run, but not the outcome of any seed. The probes are
// not limited: there is a fixed number of them, and all of them run.
func Budget(d time.Duration) Option {
	return positive("Budget", d, func(c *config) {
		c.seeds = 0
		c.budget = d
	})
}

// Faults selects the subtests, one per argument. Each is a list in the syntax of
// the flag --faults of locksim: "all", "none", groups such as "clock", or kinds such as
// "lose-reply", separated by commas. The argument "probe" selects the probes. The default is
// probe, none, all, and each group.
func Faults(lists ...string) Option { return ofSearch("Faults", func(c *config) { c.faults = lists }) }

// Baseline accepts the findings of probes that the file lists, one per line, so that only new ones
// fail the test. An ID alone accepts its whole finding. For each new finding, the test logs a line
// that accepts just the failures that were seen. The baseline does not affect the subtests with
// random faults.
func Baseline(path string) Option { return ofSearch("Baseline", func(c *config) { c.baseline = path }) }

// FailFast ends the test at its first failure: the probes stop once a violation is confirmed, and no further
// subtest starts. go test -failfast has the same effect.
func FailFast() Option { return ofSearch("FailFast", func(c *config) { c.failFast = true }) }

// On runs the lock in real time on a backend, instead of in the simulator. That is the only way to
// test an unmodified client library or a program.
//
// name is a value of the flag --backend of locksim, such as "nats" or "postgres"; "locksim list"
// prints them. The backends "memory", "file" and "none" are built in, and "sim" is the simulator.
// The others are servers, which a test gets by importing one of two packages:
//
//	import _ "github.com/lockproof/lockproof/testbed"     // for a lock with its own client library
//	import _ "github.com/lockproof/lockproof/testbed/sdk" // also for a lock that uses Env.Store
//
// Each run starts and stops its own server. If the server is not installed, the test fails
// with a message that says how to get it. With -short it is skipped instead, unless the environment
// variable LOCKPROOF_REQUIRE lists the backend or its server.
//
// The default subtests are "probe", "none" and "all", which means all faults that can be injected
// into this lock on this backend. Naming a fault that cannot be injected fails the test.
//
// Each seed takes about 40s. A failing run is not shrunk and is not reproducible: the command that
// is printed after a failure repeats the faults and the workload, but not the timing.
func On(name string) Option {
	return func(c *config) {
		c.backendName = name
		c.backend = nil
		c.backendOption = fmt.Sprintf("locktest.On(%q)", name)
	}
}

// OnServer is like [On], for a server that is already running, for example because the test has
// started it. name stands for the server in reports. address is the server's host:port, and more has the
// addresses of further servers, for a lock that uses several.
//
// The lock must make its own connections (see [subject.Server]). The server is never stopped, and
// the keys that the lock writes are not removed.
func OnServer(name, address string, more ...string) Option {
	if name != "" && scenario.Simulated(name) {
		return invalid("OnServer: %q is the name of the simulator", name)
	}
	return func(c *config) {
		c.backendName = name
		c.backend = new(backend.Server(name, address, more...))
		c.backendOption = fmt.Sprintf("locktest.OnServer(%q, address%s)", name, strings.Repeat(", address", len(more)))
	}
}

// Settings sets the lease settings with which the clients configure the lock. A field that is zero
// gets its default. The default TTL is that of package lock in the simulator, and 2s with [On]; the
// default intervals are fractions of the TTL. Some simulated runs give some clients shorter settings.
//
// The TTL must be whole milliseconds between 30ms and 24h. RenewEvery must be at most a third of
// the TTL, and PollEvery and RequestTimeout at most the TTL.
func Settings(settings subject.Settings) Option {
	return edit(func(s *scenario.Scenario) {
		s.TTL = cmp.Or(scenario.Duration(settings.TTL), s.TTL)
		s.RenewEvery = scenario.Duration(settings.RenewEvery)
		s.PollEvery = scenario.Duration(settings.PollEvery)
		s.RequestTimeout = scenario.Duration(settings.RequestTimeout)
		s.MaxClockDriftPPM = settings.MaxClockDriftPPM
	})
}

// The remaining options shape the random runs. They do not affect the probes.

// Clients sets the number of clients of a random run, from 1 to 256. The default is 5, or 3 with
// [On].
func Clients(n int) Option {
	return positive("Clients", n, edit(func(s *scenario.Scenario) { s.Clients = n }))
}

// Locks sets the number of distinct locks that the clients of a random run use, from 1 to 1024. The
// default is 1.
func Locks(n int) Option {
	return positive("Locks", n, edit(func(s *scenario.Scenario) { s.Locks = n }))
}

// Duration sets for how long a random run injects faults. The default is two minutes of simulated
// time, or 12s with [On].
func Duration(d time.Duration) Option {
	return positive("Duration", d, edit(func(s *scenario.Scenario) { s.Duration = scenario.Duration(d) }))
}

// Liveness sets for how long a random run goes on after its faults have ended, as a multiple of the
// TTL, from 3 to 1000. The lock must make progress in that time. The default is 6.
func Liveness(ttls int) Option {
	return positive("Liveness", ttls, edit(func(s *scenario.Scenario) { s.LivenessTTLs = ttls }))
}

// Turns sets the longest time for which a client of a random run holds the lock, and the longest
// time for which it waits ("thinks") before its next acquire. The actual times are drawn for each
// turn. An argument that is zero keeps its default, which follows from the TTL.
func Turns(hold, think time.Duration) Option {
	return ofSearch("Turns", func(c *config) {
		c.holdGiven = c.holdGiven || hold != 0
		c.workloadEdits = append(c.workloadEdits, func(w *scenario.Workload) {
			w.HoldMax = cmp.Or(scenario.Duration(hold), w.HoldMax)
			w.ThinkMax = cmp.Or(scenario.Duration(think), w.ThinkMax)
		})
	})
}

// Workload changes one setting of what the clients of a random run do. It takes the names and
// values of the flag --workload of locksim, which "locksim list workload" describes. For example,
// Workload("parallel", "0%") keeps a client from using its Locker from several goroutines.
func Workload(name, value string) Option {
	settings := scenario.WorkloadSettings()
	i := slices.IndexFunc(settings, func(s scenario.WorkloadSetting) bool { return s.Name == name })
	if i < 0 {
		return invalid("Workload: unknown setting %q; see locksim list workload", name)
	}
	if err := settings[i].Set(new(scenario.Workload), value); err != nil {
		return invalid("Workload %s: %w", name, err)
	}
	return ofSearch("Workload", func(c *config) {
		c.holdGiven = c.holdGiven || name == "hold"
		c.workloadEdits = append(c.workloadEdits, func(w *scenario.Workload) {
			_ = settings[i].Set(w, value) // the value was accepted above
		})
	})
}

// Plan gives every random run these faults, instead of faults that are drawn from its seed. The
// target of a fault is the index of a client, and every fault must end within [Duration]. With a
// plan, the probes run only if [Faults] selects them.
//
// Each fault must fire in at least one seed of each subtest. If it does not, the test fails, and
// lists the requests that the fault's target sent.
func Plan(plan fault.Plan) Option {
	if len(plan) == 0 {
		return invalid(`Plan: the plan is empty; for runs without faults, use Faults("none")`)
	}
	return ofSearch("Plan", func(c *config) {
		if c.planGiven {
			invalid("Plan is given twice, so the faults of the first would never fire; join the plans")(c)
		}
		c.planGiven = true
		edit(func(s *scenario.Scenario) { s.Plan = plan })(c)
	})
}
