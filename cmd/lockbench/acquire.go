package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/bench"
)

// acquireFlags are the flags of lockbench acquire.
type acquireFlags struct {
	lock     lockFlags
	clients  string
	locks    string
	rates    string
	held     int
	rounds   int
	samples  int
	duration time.Duration
	think    time.Duration
	hold     time.Duration
	output   outputFlags
}

func acquireCommand() *cobra.Command {
	f := acquireFlags{lock: lockFlags{usePublished: true}}
	cmd := &cobra.Command{
		Use:   "acquire",
		Short: "Measure acquire and hand-off latency",
		Long: `Acquire measures the latency of acquiring a free lock (new, last held by another
client, or last held by the same client), under contention (closed loop), and
at a fixed rate (open loop, timed from when the acquire was due). The baseline
is a raw compare-and-swap on the same connection.`,
		Example: `  lockbench acquire
  lockbench acquire --backend dynamodb --clients 8,64 --locks 1,16
  lockbench acquire --clients none --held 10000 --out held`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	f.lock.register(fl, 10*time.Second)
	fl.StringVar(&f.clients, "clients", "2,8", "numbers of contending clients, comma-separated, or none")
	fl.StringVar(&f.locks, "locks", "1,8", "numbers of locks they contend for, comma-separated")
	fl.StringVar(&f.rates, "rate", "100", "acquires per second of the open loop, comma-separated, or none")
	fl.IntVar(&f.held, "held", 0, "also measure what it costs one client to hold this many locks")
	fl.IntVar(&f.rounds, "rounds", 30, "rounds of each measurement without contention")
	fl.IntVar(&f.samples, "samples", 100, "maximum number of acquires per round")
	fl.DurationVar(&f.duration, "duration", 5*time.Second, "duration of each measurement")
	fl.DurationVar(&f.think, "think", 10*time.Millisecond, "mean time between a release and the next acquire")
	fl.DurationVar(&f.hold, "hold", 10*time.Millisecond, "mean time for which a lock is held")
	f.output.register(fl)
	return cmd
}

func (f *acquireFlags) run(cmd *cobra.Command) error {
	if err := f.lock.check(cmd); err != nil {
		return err
	}
	c := bench.AcquireConfig{Rounds: f.rounds, Samples: f.samples, Duration: f.duration, Think: f.think, Hold: f.hold, Held: f.held}
	var err error
	if c.Clients, err = numbers("--clients", f.clients, strconv.Atoi); err != nil {
		return err
	}
	if c.Locks, err = numbers("--locks", f.locks, strconv.Atoi); err != nil {
		return err
	}
	if c.Rates, err = numbers("--rate", f.rates, func(s string) (float64, error) { return strconv.ParseFloat(s, 64) }); err != nil {
		return err
	}
	for _, n := range []struct {
		flag string
		bad  bool
	}{{"rounds", f.rounds < 1}, {"samples", f.samples < 1}, {"duration", f.duration <= 0}} {
		if n.bad {
			return fmt.Errorf("--%s must be more than 0", n.flag)
		}
	}
	if len(c.Clients) > 0 && len(c.Locks) == 0 {
		return fmt.Errorf("--clients %s need at least one number of --locks", f.clients)
	}
	if len(c.Clients) == 0 {
		if cmd.Flags().Changed("rate") && len(c.Rates) > 0 {
			return fmt.Errorf("--rate %s needs --clients", f.rates)
		}
		c.Rates = nil
	}
	if err := c.Validate(); err != nil {
		return err
	}
	out, err := f.output.open(cmd)
	if err != nil {
		return err
	}
	defer out.close()
	closeAll, err := f.lock.open(cmd.Context(), &c.Candidate)
	if err != nil {
		return err
	}
	bar := out.progress("measuring on " + c.Candidate.Backend)
	c.Progress = bar.set
	r, err := bench.MeasureAcquire(cmd.Context(), c)
	bar.done()
	return out.finish(r, err, closeAll())
}

// numbers parses a comma-separated list, or "none" for an empty one.
func numbers[T any](flag, text string, parse func(string) (T, error)) ([]T, error) {
	var all []T
	if text == "none" {
		return nil, nil
	}
	for field := range strings.SplitSeq(text, ",") {
		n, err := parse(strings.TrimSpace(field))
		if err != nil {
			return nil, fmt.Errorf("%s: %q is not a number, in %q", flag, field, text)
		}
		all = append(all, n)
	}
	return all, nil
}
