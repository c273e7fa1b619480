package lockbench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// targetFlags select the lock, its backend and the output.
type targetFlags struct {
	subject, backend string
	processes        bool
	defaults         bool // a lib: subject keeps its library's default settings
	ttl, renew       time.Duration
	peers            []string // the names of the other subjects
	application      lookup.ApplicationFlags
	output           outputFlags
}

const subjectUsage = "a name from locksim list, or exec:COMMAND"

func (f *targetFlags) register(fl *pflag.FlagSet) {
	lookup.BackendVar(fl, &f.backend, "nats", "store to measure on: a name from locksim list, or "+lookup.TCPBackend)
	f.output.register(fl)
}

func (f *targetFlags) registerSubject(fl *pflag.FlagSet) {
	fl.StringVar(&f.subject, "subject", reference.Name, "lock to measure: "+subjectUsage)
	fl.BoolVar(&f.processes, "processes", false, "run each client of a built-in lock in its own process")
}

func (f *targetFlags) registerLease(fl *pflag.FlagSet) {
	fl.DurationVar(&f.ttl, "ttl", bench.DefaultTTL, "lease duration to request")
	f.registerRenewal(fl)
}

func (f *targetFlags) registerRenewal(fl *pflag.FlagSet) {
	fl.DurationVar(&f.renew, "renew", 0, "renewal interval (default ttl/3)")
}

// registerApplication registers the flags that describe a program, apart from those that the command cannot use.
func (f *targetFlags) registerApplication(fl *pflag.FlagSet, unusable ...string) {
	var all pflag.FlagSet
	f.application.Register(&all)
	all.VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains(unusable, flag.Name) {
			fl.AddFlag(flag)
		}
	})
}

// canRunProcesses reports whether the clients of a built-in lock can be processes on the backend.
func (f *targetFlags) canRunProcesses() bool {
	kind, err := backend.Find(lookup.Live(), f.backend)
	return err == nil && kind.Attach != nil
}

// hasStore reports whether a built-in lock can run on the backend.
func (f *targetFlags) hasStore() bool {
	kind, err := backend.Find(lookup.Live(), f.backend)
	return err != nil || !kind.NoStore || kind.NeedsSDK // the simulator is not among the kinds
}

// find returns a subject on the backend. It starts a program once, to ask for its name.
func (f *targetFlags) find(ctx context.Context, name string) (subjects.Subject, error) {
	if err := lookup.CheckBackend(f.backend); err != nil {
		return subjects.Subject{}, err
	}
	if f.application.Given() {
		return f.application.Subject(ctx, f.backend)
	}
	if f.processes && scenario.Simulated(f.backend) {
		return subjects.Subject{}, errors.New("--processes needs a real server: select one with --backend")
	}
	if f.defaults && strings.HasPrefix(name, scenario.LibraryPrefix) {
		return lookup.LibraryWithDefaults(ctx, name, f.backend)
	}
	return lookup.Subject(ctx, name, f.backend, f.processes, lookup.Trusted)
}

// files returns the paths that may make up the subjects.
func (f *targetFlags) files() []string {
	paths := f.application.Files()
	for _, name := range append([]string{f.subject}, f.peers...) {
		paths = append(paths, lookup.SubjectFiles(name)...)
	}
	return paths
}

// config is the configuration of a benchmark.
type config interface{ Validate() error }

// target returns the lock that the flags select.
func (f *targetFlags) target(ctx context.Context) (bench.Target, error) {
	subject, err := f.find(ctx, f.subject)
	return bench.Target{Subject: subject, Backend: f.backend, Backends: lookup.Live(), TTL: f.ttl, RenewEvery: f.renew}, err
}

// measure sets *target, which is part of c, and runs the benchmark.
func measure[C config](cmd *cobra.Command, f *targetFlags, c *C, target *bench.Target, run func(context.Context, C) (*result.Result, error)) (err error) {
	if *target, err = f.target(cmd.Context()); err != nil {
		return err
	}
	subject := target.Subject
	if err := (*c).Validate(); err != nil {
		return err
	}
	out, err := f.output.open(cmd, f.backend, f.files()...)
	if err != nil {
		return err
	}
	defer out.close()
	if subject.Application != nil {
		out.command += replica.WithoutSecrets(subject.Application).Arguments()
	}
	stage := cli.StatusOf(cmd.Context()).Begin("measuring", cli.Progress{What: subject.Name})
	var shown cli.Progress
	target.Progress = func(s bench.Step) {
		shown = progressOf(s, f.backend, shown.End)
		stage.Update(shown)
	}
	r, err := run(cmd.Context(), *c)
	stage.End()
	return out.finish(r, err)
}

// progressOf returns the progress of a benchmark whose step s begins now. The benchmark was last expected
// to finish at end, which is zero if there has been no estimate.
func progressOf(s bench.Step, backend string, end time.Time) cli.Progress {
	p := cli.Progress{What: s.Text, Done: s.Done, Total: s.Total, More: s.More, End: end}
	if scenario.Simulated(backend) { // its time is not the user's
		return p
	}
	if s.Limit > 0 {
		p.Deadline = time.Now().Add(s.Limit)
	}
	if s.Left > 0 {
		p.End = time.Now().Add(s.Left)
	}
	return p
}

// list is a flag with comma-separated values.
type list[T any] struct {
	values *[]T
	parse  func(string) (T, error)
	text   string
	// single is set if the command refuses more than one value.
	single bool
}

func listVar[T any](fl *pflag.FlagSet, values *[]T, parse func(string) (T, error), name, usage string) {
	fl.Var(&list[T]{values: values, parse: parse}, name, usage)
}

func (l *list[T]) Type() string {
	if l.single {
		return "value"
	}
	return "list"
}

func (l *list[T]) String() string { return l.text }

func (l *list[T]) Set(text string) error {
	for field := range strings.SplitSeq(text, ",") {
		if field != text && strings.TrimSpace(field) == "" {
			return errors.New("a value is missing before or after a comma")
		}
		v, err := l.parse(strings.TrimSpace(field))
		if errors.Is(err, errNoDuration) && !l.single {
			return fmt.Errorf("%w; put commas between several", err)
		}
		if numErr := (*strconv.NumError)(nil); errors.As(err, &numErr) {
			return fmt.Errorf("%q is not a number", field)
		}
		if err != nil {
			return err
		}
		*l.values = append(*l.values, v)
	}
	l.text = strings.TrimPrefix(l.text+","+text, ",")
	return nil
}

func word[T ~string](s string) (T, error) { return T(s), nil }

var errNoDuration = errors.New("is not a duration with its unit, such as 5s or 300ms")

// parseDuration is like time.ParseDuration, with an error in a user's words.
func parseDuration(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil {
		return 0, fmt.Errorf("%q %w", s, errNoDuration)
	}
	return d, nil
}

// parseTTL parses one of a list of ttls.
func parseTTL(s string) (time.Duration, error) {
	ttl, err := parseDuration(s)
	if err == nil && ttl <= 0 {
		err = fmt.Errorf("--ttl is %s and must be more than 0", ttl)
	}
	return ttl, err
}

// parseFailure returns the named effect, or the first that a term such as "partitions" stands for.
func parseFailure(s string) (fault.Effect, error) {
	return append(fault.Term(s), fault.Effect(s))[0], nil
}

// faultFlags has a flag for each effect under which a command measures, with the sizes that were given.
type faultFlags [][]fault.Fault

const faultHelp = `

The faults apply to every client. Give a fault several values to get a curve.`

var faultUsage = map[fault.Effect]string{
	fault.Latency:     "delay of every message, each way, such as 20ms",
	fault.Jitter:      "maximum extra random delay, each way",
	fault.PacketLoss:  "share of packets that TCP must retransmit, each way, such as 1%",
	fault.Partition:   fmt.Sprintf("length of the partitions that cut each client off for 1/%d of the time", bench.PartitionPeriod),
	fault.ClockOffset: "difference between the clients' wall clocks; holders are behind",
}

func (f *faultFlags) register(fl *pflag.FlagSet, effects ...fault.Effect) {
	// The table of locksim run calls an offset between clocks their skew.
	fl.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.Replace(name, "clock-skew", string(fault.ClockOffset), 1))
	})
	*f = make(faultFlags, len(effects))
	for i, e := range effects {
		listVar(fl, &(*f)[i], func(text string) (fault.Fault, error) {
			switch unit := e.Info().Unit; unit {
			case fault.NoUnit:
				d, err := parseDuration(text)
				return fault.Fault{Effect: e, Duration: d}, err
			case fault.Nanoseconds:
				d, err := parseDuration(text)
				return fault.Fault{Effect: e, Amount: int64(d)}, err
			default:
				size, err := unit.Parse(text)
				return fault.Fault{Effect: e, Amount: size}, err
			}
		}, string(e), faultUsage[e])
	}
}

// registerSingle is like register, for a command that calls [faultFlags.one].
func (f *faultFlags) registerSingle(fl *pflag.FlagSet, effects ...fault.Effect) {
	f.register(fl, effects...)
	for _, e := range effects {
		if l, ok := fl.Lookup(string(e)).Value.(*list[fault.Fault]); ok {
			l.single = true
		}
	}
}

// all returns every combination of the sizes. A size of 0 stands for no fault.
func (f *faultFlags) all() []fault.Plan {
	all := []fault.Plan{nil}
	for _, sizes := range *f {
		var combined []fault.Plan
		for _, p := range all {
			for _, one := range sizes {
				if one.Amount == 0 && one.Duration == 0 {
					combined = append(combined, p)
				} else {
					combined = append(combined, append(slices.Clip(p), one))
				}
			}
		}
		if len(sizes) > 0 {
			all = combined
		}
	}
	return all
}

// one returns the conditions of a command that draws no curve.
func (f *faultFlags) one(cmd *cobra.Command) (fault.Plan, error) {
	all := f.all()
	if len(all) > 1 {
		return all[0], fmt.Errorf("%s takes one value for each fault, not a list", cmd.CommandPath())
	}
	return all[0], nil
}
