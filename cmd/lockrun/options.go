package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/lock"
)

// options holds the parsed command line.
type options struct {
	address
	owner        string
	shared       bool
	fair         bool
	semaphore    int
	try          bool
	wait         time.Duration // after validate: 0 with --try, noLimit by default
	ttl          time.Duration
	grace        time.Duration
	atLeast      time.Duration
	maxClockSkew time.Duration // 0 if wall clocks are not used
	firstToken   uint64
	conflictCode int
	allowUnsafe  bool
	noWarnings   bool
	command      []string
}

const (
	// defaultTTL is the library's.
	defaultTTL = 30 * time.Second
	// minTTL leaves 100 ms to kill a job, even on a busy host.
	minTTL = time.Second
	// maxTTL is the library's limit for a lease and for the clock skew.
	maxTTL = 366 * 24 * time.Hour
	// maxFirstToken is the library's limit.
	maxFirstToken = 1 << 62
	// noLimit is the wait without --wait and --try. It leaves room for sums.
	noLimit time.Duration = math.MaxInt64 / 2
	// The defaults survive an outage of half the TTL that begins as a renewal is due, after
	// a seventh of it. The library sends a copy of the renewal three fifths of the TTL later, or a
	// fortieth after that if it has just repeated another request. SIGTERM comes only when a
	// fifth is left: the grace period and the schedule's margin.
	renewalsPerTTL      = 7
	defaultGraceDivisor = 10
	// maxGraceDivisor bounds --grace, so that a failed renewal can still be retried.
	maxGraceDivisor = 3
	// maxRenewEvery bounds how long a job runs on after a force-release, and how long --try
	// takes to see that a holder with a wrong clock is alive.
	maxRenewEvery = 5 * time.Second
	// maxPollEvery bounds how late a release is noticed on a store that cannot watch.
	// One read a second costs less than a job that starts late.
	maxPollEvery = time.Second
)

func (o *options) register(cmd *cobra.Command) {
	o.address.register(cmd, true)
	fl := cmd.Flags()
	fl.BoolVar(&o.shared, "shared", false, "acquire the lock in shared mode")
	fl.BoolVar(&o.fair, "fair", false, "wait in a queue, and let no job with this flag overtake another")
	fl.IntVar(&o.semaphore, "semaphore", 1, "number of commands that may run concurrently; if jobs differ, the greatest applies")
	fl.BoolVar(&o.try, "try", false, "fail instead of waiting if the holder is alive")
	fl.DurationVar(&o.wait, "wait", 0, "maximum time to wait for the lock; 0 is like --try (default no limit)")
	fl.DurationVar(&o.maxClockSkew, "max-clock-skew", 0, "how far this host's clock may be from true time; if all jobs pass it, a dead holder is replaced at once (default: do not rely on the clock)")
	fl.IntVarP(&o.conflictCode, "conflict-exit-code", "E", exitNotGranted, "exit code if the lock was not granted")
	fl.DurationVar(&o.ttl, "ttl", defaultTTL, "lease duration: how long others wait if this host dies")
	fl.DurationVar(&o.grace, "grace", 0, "time between SIGTERM and SIGKILL, if the lease cannot be renewed or the command leaves processes behind (default ttl/10)")
	fl.DurationVar(&o.atLeast, "at-least", 0, "minimum time to hold the lock, even if the command exits sooner")
	fl.Uint64Var(&o.firstToken, "first-token", 0, "least fencing token to grant, as after a restore or a move")
	fl.StringVar(&o.owner, "owner", "", "holder name shown to other clients (default HOST/PID)")
	fl.BoolVar(&o.allowUnsafe, "allow-unsafe", false, "use a store that can lose writes, and so give the lock to two jobs")
	fl.BoolVar(&o.noWarnings, "no-warnings", false, "do not warn about the server's settings, or of the risks of --allow-unsafe")
	_ = cmd.RegisterFlagCompletionFunc("owner", cobra.NoFileCompletions) // the flag exists
}

// maxPermits bounds --semaphore, because each waiter watches every permit.
const maxPermits = 100

// lockNames returns the locks of which one is acquired.
func (o *options) lockNames() []string { return permitNames(o.lock, o.semaphore) }

// permitNames returns the locks of a semaphore with n permits: "nightly", "nightly.1", "nightly.2" and
// so on. Each list begins with all shorter ones, so jobs that disagree on n never exceed the greatest.
func permitNames(semaphore string, n int) []string {
	names := []string{semaphore}
	for i := 1; i < n; i++ {
		names = append(names, fmt.Sprintf("%s.%d", semaphore, i))
	}
	return names
}

func (o *options) mode() lock.Mode {
	if o.shared {
		return lock.Shared
	}
	return lock.Exclusive
}

// config returns the settings of the job's client, or an error if store cannot support them.
func (o *options) config(store lock.Store) (lock.Config, error) {
	if err := lock.CanScan(store); err != nil && o.fair {
		return lock.Config{}, fmt.Errorf("--fair does not work here, because the store cannot keep a queue: %w", err)
	}
	return lock.Config{
		Owner: o.owner, TTL: o.ttl, Fair: o.fair, MaxClockSkew: o.maxClockSkew, FirstToken: o.firstToken,
		RenewEvery: min(o.ttl/renewalsPerTTL, maxRenewEvery), PollEvery: min(o.ttl/10, maxPollEvery),
	}, nil
}

// setCommand stores the arguments after "--". The dashes are required, or cobra would
// intercept a command named help.
func (o *options) setCommand(before int, args []string) error {
	switch {
	case len(args) == 0:
		return errors.New("no command given; put it last, after --")
	case before < 0:
		return fmt.Errorf("put -- before the command: -- %s", strings.Join(args, " "))
	case before > 0:
		return fmt.Errorf("unexpected argument %q before --", args[0])
	}
	o.command = args
	return nil
}

// validate checks the flags and fills in defaults.
func (o *options) validate(given func(flag string) bool) error {
	if err := o.address.validate(true); err != nil {
		return err
	}
	if !given("grace") {
		o.grace = o.ttl / defaultGraceDivisor
	}
	if !given("wait") && !o.try {
		o.wait = noLimit
	}
	switch {
	case o.semaphore < 1 || o.semaphore > maxPermits:
		return fmt.Errorf("--semaphore is %d and must be between 1 and %d", o.semaphore, maxPermits)
	case o.shared && o.semaphore > 1:
		return errors.New("--shared and --semaphore are mutually exclusive")
	case o.try && given("wait"):
		return errors.New("--try and --wait are mutually exclusive")
	case o.wait < 0:
		return fmt.Errorf("--wait is %s and must not be negative; omit it to wait without limit", o.wait)
	case given("max-clock-skew") && (o.maxClockSkew <= 0 || o.maxClockSkew > maxTTL):
		return fmt.Errorf("--max-clock-skew is %s and must be positive and at most %s", o.maxClockSkew, maxTTL)
	case o.ttl < minTTL:
		return fmt.Errorf("--ttl is %s and must be at least %s", o.ttl, minTTL)
	case o.ttl > maxTTL, o.ttl%time.Millisecond != 0:
		return fmt.Errorf("--ttl is %s and must be whole milliseconds and at most %s", o.ttl, maxTTL)
	case o.atLeast < 0:
		return fmt.Errorf("--at-least is %s and must not be negative", o.atLeast)
	case o.grace < 0:
		return fmt.Errorf("--grace is %s and must not be negative", o.grace)
	case o.grace > o.ttl/maxGraceDivisor:
		return fmt.Errorf("--grace is %s and must be at most a third of --ttl, which is %s, to leave time for renewals", o.grace, o.ttl)
	case o.firstToken > maxFirstToken:
		return fmt.Errorf("--first-token is %d and must be at most 2^62", o.firstToken)
	case o.conflictCode < 0 || o.conflictCode > 255:
		return fmt.Errorf("--conflict-exit-code is %d and must be between 0 and 255", o.conflictCode)
	}
	for _, name := range o.lockNames() { // a later permit is tried only when the others are in use
		if err := lock.CheckName(name); err != nil {
			return fmt.Errorf("--lock: %w", err)
		}
	}
	if o.owner == "" {
		host, _ := os.Hostname() // the owner is informational, so an empty host is fine
		o.owner = fmt.Sprintf("%s/%d", host, os.Getpid())
	}
	return nil
}
