package lockbench

// This file has lockbench failover --fast-forward, and the hidden command that its workers run. Each worker has the
// same flags and a clock of its own, and measures one part of the benchmark at a time.

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/explore/fastforward"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

const failoverWorkerName = "failover-worker"

// skipThrough is like bench.Failover, but skips idle time. The arguments must give a worker the configuration c.
func skipThrough(ctx context.Context, c bench.FailoverConfig, arguments []string) (*result.Result, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	command := []string{self}
	if lookup.IsFull() {
		command = append(command, "lockbench")
	}
	pool, err := fastforward.Start(slices.Concat(command, []string{failoverWorkerName}, arguments))
	if err != nil {
		return nil, fmt.Errorf("--fast-forward: %w", err)
	}
	defer pool.Close()
	c.Remote = skippingPool{pool}
	began := time.Now()
	r, err := bench.Failover(ctx, c)
	if r != nil {
		r.Notef("Time was skipped whenever all programs slept: %s for them took %s. "+
			"The figures do not hold for a lease that is timed by the processor's counter.",
			humanize.Duration(pool.Played().Round(time.Second)), humanize.Duration(time.Since(began).Round(time.Second)))
	}
	return r, err
}

// A skippingPool is a bench.Remote. A job is the number of a part, and its result is in gob, because JSON leaves the samples out.
type skippingPool struct{ *fastforward.Pool }

// Measure implements bench.Remote.
func (p skippingPool) Measure(ctx context.Context, part int) (*result.Result, error) {
	encoded, err := p.Do(ctx, "", []byte(strconv.Itoa(part)))
	if err != nil {
		return nil, err
	}
	r := new(result.Result)
	return r, gob.NewDecoder(bytes.NewReader(encoded)).Decode(r)
}

func failoverWorkerCommand() *cobra.Command {
	var f failoverFlags
	cmd := &cobra.Command{
		Use: failoverWorkerName, Hidden: true, Args: f.application.Args,
		Short: "Measure for lockbench failover --fast-forward (internal)",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := f.prepare(cmd); err != nil {
				return err
			}
			if f.c.Target, err = f.target(cmd.Context()); err != nil {
				return err
			}
			return fastforward.Serve(cmd.Context(), f.playPart, os.Stdin, os.Stdout)
		},
	}
	f.register(cmd.Flags())
	return cmd
}

// playPart is the fastforward.PlayFunc for the jobs of a skippingPool.
func (f *failoverFlags) playPart(ctx context.Context, job []byte) ([]byte, error) {
	part, err := strconv.Atoi(string(job))
	if err != nil {
		return nil, err
	}
	var r *result.Result
	var skipErr error
	for range workload.Attempts {
		skipErr = faketime.FastForward(func() { r, err = bench.FailoverPart(ctx, f.c, part) })
		if !errors.Is(skipErr, faketime.ErrOvertaken) {
			break
		}
	}
	if skipErr != nil {
		return nil, fmt.Errorf("%w; run without --fast-forward", skipErr)
	}
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = gob.NewEncoder(&b).Encode(r)
	return b.Bytes(), err
}
