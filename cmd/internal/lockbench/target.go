package lockbench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// targetFlags select the lock, its backend and the output.
type targetFlags struct {
	subject, backend string
	processes        bool
	ttl, renew       time.Duration
	application      lookup.ApplicationFlags
	output           outputFlags
}

const subjectUsage = "a name from locksim list, or exec:COMMAND"

func (f *targetFlags) register(fl *pflag.FlagSet) {
	fl.StringVar(&f.backend, "backend", "nats", "store to measure on: a name from locksim list, or "+lookup.TCPBackend)
	f.output.register(fl)
}

func (f *targetFlags) registerSubject(fl *pflag.FlagSet) {
	fl.StringVar(&f.subject, "subject", reference.Name, "lock to measure: "+subjectUsage)
	fl.BoolVar(&f.processes, "processes", false, "run each client of a built-in lock in its own process")
}

func (f *targetFlags) registerLease(fl *pflag.FlagSet) {
	fl.DurationVar(&f.ttl, "ttl", bench.DefaultTTL, "lease duration to request")
	fl.DurationVar(&f.renew, "renew", 0, "renewal interval (default ttl/3)")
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
	return lookup.Subject(ctx, name, f.backend, f.processes, lookup.Trusted)
}

// config is the configuration of a benchmark.
type config interface{ Validate() error }

// measure sets *target, which is part of c, and runs the benchmark.
func measure[C config](cmd *cobra.Command, f *targetFlags, c *C, target *bench.Target, run func(context.Context, C) (*result.Result, error)) error {
	subject, err := f.find(cmd.Context(), f.subject)
	if err != nil {
		return err
	}
	*target = bench.Target{Subject: subject, Backend: f.backend, Backends: lookup.Live(), TTL: f.ttl, RenewEvery: f.renew}
	if err := (*c).Validate(); err != nil {
		return err
	}
	out, err := f.output.open(cmd, f.backend, append(lookup.SubjectFiles(f.subject), f.application.Command...)...)
	if err != nil {
		return err
	}
	defer out.close()
	if subject.Application != nil {
		out.command += applicationLine(subject.Application)
	}
	target.Progress = out.showStep
	r, err := run(cmd.Context(), *c)
	out.showStep("")
	return out.finish(r, err)
}

// list is a flag with comma-separated values.
type list[T any] struct {
	values *[]T
	parse  func(string) (T, error)
	text   string
}

func listVar[T any](fl *pflag.FlagSet, values *[]T, parse func(string) (T, error), name, usage string) {
	fl.Var(&list[T]{values: values, parse: parse}, name, usage)
}

func (l *list[T]) Type() string   { return "list" }
func (l *list[T]) String() string { return l.text }

func (l *list[T]) Set(text string) error {
	for field := range strings.SplitSeq(text, ",") {
		v, err := l.parse(strings.TrimSpace(field))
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

// faultFlags are the conditions of a measurement.
type faultFlags struct {
	latency, jitter, partition, skew []time.Duration
	loss                             []int64
}

const faultHelp = `

The faults apply to every client. Give a fault several values to get a curve.`

func (f *faultFlags) registerNetwork(fl *pflag.FlagSet) {
	listVar(fl, &f.latency, time.ParseDuration, "latency", "delay of every message, each way, such as 20ms")
	listVar(fl, &f.jitter, time.ParseDuration, "jitter", "maximum extra random delay, each way")
	listVar(fl, &f.loss, perMille, "loss", "share of packets that TCP must retransmit, each way, such as 1%")
}

func (f *faultFlags) register(fl *pflag.FlagSet) {
	f.registerNetwork(fl)
	listVar(fl, &f.partition, time.ParseDuration, "partition",
		fmt.Sprintf("length of the partitions that cut each client off for 1/%d of the time", bench.PartitionPeriod))
	listVar(fl, &f.skew, time.ParseDuration, "clock-skew", "difference between the clients' wall clocks; holders are behind")
}

// all returns every combination of the values.
func (f *faultFlags) all() []bench.Faults {
	all := []bench.Faults{{}}
	all = combine(all, f.latency, func(x *bench.Faults) *time.Duration { return &x.Latency })
	all = combine(all, f.jitter, func(x *bench.Faults) *time.Duration { return &x.Jitter })
	all = combine(all, f.loss, func(x *bench.Faults) *int64 { return &x.LossPerMille })
	all = combine(all, f.partition, func(x *bench.Faults) *time.Duration { return &x.Partition })
	return combine(all, f.skew, func(x *bench.Faults) *time.Duration { return &x.ClockSkew })
}

func combine[T any](all []bench.Faults, values []T, field func(*bench.Faults) *T) (combined []bench.Faults) {
	if len(values) == 0 {
		return all
	}
	for _, f := range all {
		for _, *field(&f) = range values {
			combined = append(combined, f)
		}
	}
	return combined
}

// one returns the conditions of a command that draws no curve.
func (f *faultFlags) one(cmd *cobra.Command) (bench.Faults, error) {
	all := f.all()
	if len(all) > 1 {
		return all[0], fmt.Errorf("%s takes one value for each fault, not a list", cmd.CommandPath())
	}
	return all[0], nil
}

// perMille parses a percentage such as "0.5%".
func perMille(text string) (int64, error) {
	percent, err := strconv.ParseFloat(strings.TrimSuffix(text, "%"), 64)
	if percent != 0 && !strings.HasSuffix(text, "%") || err != nil || !(percent >= 0 && percent <= 100) {
		return 0, fmt.Errorf("%q is not a percentage such as 1%%", text)
	}
	m := math.Round(10 * percent)
	if math.Abs(m-10*percent) > 1e-6 {
		return 0, fmt.Errorf("%s is finer than a tenth of a percent", text)
	}
	return int64(m), nil
}
