package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/lock"
)

// options are what the command line says.
type options struct {
	kind      connect.Kind
	backend   string
	server    string
	container string
	lock      string
	owner     string
	shared    bool
	semaphore int
	try       bool
	wait      time.Duration
	ttl       time.Duration
	grace     time.Duration
	atLeast   time.Duration
	conflict  int
	command   []string
}

const (
	// defaultTTL is longer than that of a lock in a program: a job that is ended for an
	// outage of some seconds costs more than a wait after a crash, which is rare.
	defaultTTL = 30 * time.Second
	// leastTTL leaves 100 ms to kill a job in, on a busy machine too.
	leastTTL = time.Second
	// mostGrace and defaultGrace are parts of the ttl. Renewals are sent after a third of
	// it; what is left must be enough to try once more.
	mostGrace    = 3
	defaultGrace = 4
	// mostRenewEvery bounds how long --try takes to see that a holder is alive.
	mostRenewEvery = 5 * time.Second
	// mostPollEvery bounds how late a release is noticed on a store that cannot watch. One
	// read a second costs less than a job that begins late.
	mostPollEvery = time.Second
)

func (o *options) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&o.backend, "backend", "", "store that keeps the lock: "+strings.Join(backends(), ", "))
	fl.StringVar(&o.server, "server", "", "address of its server (default from the environment: NATS_URL, KUBECONFIG, MONGODB_URI, AWS_REGION...)")
	fl.StringVar(&o.container, "container", "", "bucket, table, collection, namespace or directory with the locks (default \"locks\")")
	fl.StringVar(&o.lock, "lock", "", "name of the lock")
	fl.BoolVar(&o.shared, "shared", false, "share the lock with others that do")
	fl.IntVar(&o.semaphore, "semaphore", 1, "number of commands that may hold the lock at a time; all must give the same")
	fl.BoolVar(&o.try, "try", false, "do not wait for a lock whose holder is alive")
	fl.DurationVar(&o.wait, "wait", 0, "wait for so long at most (default without end)")
	fl.IntVarP(&o.conflict, "conflict-exit-code", "E", exitNotGranted, "exit code if the lock was not granted")
	fl.DurationVar(&o.ttl, "ttl", defaultTTL, "length of the lease: how long others wait if this machine dies")
	fl.DurationVar(&o.grace, "grace", 0, "time between SIGTERM and SIGKILL, if the lease cannot be renewed or the command leaves processes behind (default ttl/4)")
	fl.DurationVar(&o.atLeast, "at-least", 0, "hold the lock for at least so long, even if the command is over sooner")
	fl.StringVar(&o.owner, "owner", "", "name to show to others (default HOST/PID)")
	_ = cmd.RegisterFlagCompletionFunc("backend", cobra.FixedCompletions(describedBackends(), cobra.ShellCompDirectiveNoFileComp))
	for _, name := range []string{"server", "lock", "owner"} { // fails only for flags that do not exist
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions)
	}
}

// mostPlaces bounds a semaphore: each command that waits watches all its places.
const mostPlaces = 100

// places are the locks of which one is acquired: "nightly", or "nightly.0" to "nightly.4".
func (o *options) places() []string {
	if o.semaphore == 1 {
		return []string{o.lock}
	}
	names := make([]string, o.semaphore)
	for i := range names {
		names[i] = fmt.Sprintf("%s.%d", o.lock, i)
	}
	return names
}

// storeOptions has a connection checked often enough to notice within a renewal that it is
// dead.
func (o *options) storeOptions() connect.Options {
	return connect.Options{Server: o.server, Namespace: o.container, PingEvery: o.ttl / 20}
}

func (o *options) config(hooks lock.Hooks) lock.Config {
	return lock.Config{
		Owner: o.owner, TTL: o.ttl, RenewEvery: min(o.ttl/3, mostRenewEvery), PollEvery: min(o.ttl/10, mostPollEvery), Hooks: hooks,
	}
}

func backends() []string {
	var names []string
	for _, k := range connect.All() {
		names = append(names, k.Name)
	}
	return names
}

// describedBackends are the backends with what a shell shows beside them.
func describedBackends() []cobra.Completion {
	var all []cobra.Completion
	for _, k := range connect.All() {
		all = append(all, cobra.CompletionWithDesc(k.Name, "--server: "+k.Server+"; --container: "+k.Namespace))
	}
	return all
}

// takeCommand takes what stands after the dashes. They are required, for without them a
// command called help would be ours.
func (o *options) takeCommand(before int, args []string) error {
	switch {
	case len(args) == 0:
		return errors.New("there is no command; put it last, after --")
	case before < 0:
		return fmt.Errorf("put -- before the command: -- %s", strings.Join(args, " "))
	case before > 0:
		return fmt.Errorf("%q stands before --, where only flags may be", args[0])
	}
	o.command = args
	return nil
}

// check refuses what makes no sense, and fills in the defaults.
func (o *options) check(given func(flag string) bool) (err error) {
	for _, f := range []struct{ name, value string }{{"backend", o.backend}, {"lock", o.lock}} {
		if f.value == "" {
			return fmt.Errorf("--%s is missing", f.name)
		}
	}
	if o.kind, err = connect.Find(o.backend); err != nil {
		return err
	}
	if !given("grace") {
		o.grace = o.ttl / defaultGrace
	}
	switch {
	case o.semaphore < 1 || o.semaphore > mostPlaces:
		return fmt.Errorf("--semaphore is %d and not between 1 and %d", o.semaphore, mostPlaces)
	case o.shared && o.semaphore > 1:
		return errors.New("--shared lets in everybody, and --semaphore a number; give only one of them")
	case o.try && given("wait"):
		return errors.New("--try does not wait, and --wait does; give only one of them")
	case given("wait") && o.wait <= 0:
		return fmt.Errorf("--wait is %s and must be more than 0; --try does not wait", o.wait)
	case o.ttl < leastTTL:
		return fmt.Errorf("--ttl is %s and must be at least %s", o.ttl, leastTTL)
	case o.atLeast < 0:
		return fmt.Errorf("--at-least is %s and must not be less than 0", o.atLeast)
	case o.grace < 0:
		return fmt.Errorf("--grace is %s and must not be less than 0", o.grace)
	case o.grace > o.ttl/mostGrace:
		return fmt.Errorf("--grace is %s and must be at most a third of --ttl, which is %s: the lease is renewed in the time before", o.grace, o.ttl)
	case o.conflict < 0 || o.conflict > 255:
		return fmt.Errorf("--conflict-exit-code is %d and not between 0 and 255", o.conflict)
	}
	if o.owner == "" {
		host, _ := os.Hostname() // an owner is for people, and may be without one
		o.owner = fmt.Sprintf("%s/%d", host, os.Getpid())
	}
	return nil
}
