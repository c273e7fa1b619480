package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/lockproof/lockproof/tools/mutate/mutant"
)

// A sweepResult is the oracle's output, or a description of how it crashed.
type sweepResult struct {
	Caught  string         `json:"caught,omitempty"`
	Seed    uint64         `json:"seed,omitempty"`
	Seeds   int            `json:"seeds"`
	Differs bool           `json:"differs,omitempty"`
	Budgets map[string]int `json:"budgets,omitempty"`
}

// oracleTimeout is a last resort. The oracle stops a spinning mutant itself, by CPU time.
const oracleTimeout = 20 * time.Minute

// runOracle runs the oracle as mutant id; 0 is the original.
func runOracle(ctx context.Context, oracle string, id int, args ...string) (sweepResult, error) {
	return runOracleEnv(ctx, mutantEnv(id), oracle, id, args...)
}

func runOracleEnv(ctx context.Context, env []string, oracle string, id int, args ...string) (sweepResult, error) {
	ctx, cancel := context.WithTimeout(ctx, oracleTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, oracle, args...)
	cmd.Env = env
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var s sweepResult
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit) && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return sweepResult{Caught: "hang: no answer"}, nil
	case ctx.Err() != nil:
		return s, context.Cause(ctx)
	case errors.As(err, &exit) && id != 0:
		return sweepResult{Caught: "panic: " + firstLine(errs.String())}, nil
	case err != nil:
		return s, fmt.Errorf("%s %v: %w\n%s", oracle, args, err, errs.Bytes())
	}
	return s, json.Unmarshal(out.Bytes(), &s)
}

// mutantEnv returns the environment of a process that is mutant id. Property-based tests get the
// same input for every mutant, and neither shrink a failure nor save it for the next one.
func mutantEnv(id int) []string {
	return append(os.Environ(), fmt.Sprintf("%s=%d", mutant.Variable, id),
		"RAPID_SEED=1", "RAPID_SHRINKTIME=0s", "RAPID_NOFAILFILE=true")
}

func firstLine(text string) string {
	for _, l := range strings.Split(text, "\n") {
		if l = strings.TrimSpace(l); l != "" {
			if len(l) > 120 {
				l = l[:120]
			}
			return l
		}
	}
	return "no output"
}

// trace runs the original and records which mutants affect which seeds, for the oracle's
// -plan flag.
func (r *runner) trace(ctx context.Context) error {
	env := append(mutantEnv(0), mutant.TraceVariable+"="+mutant.InMemory)
	switch a, err := runOracleEnv(ctx, env, r.bins.Oracle, 0, "-seeds", fmt.Sprint(r.p.seeds), "-trace", r.bins.Plan); {
	case err != nil:
		return err
	case a.Caught != "":
		return fmt.Errorf("the original does not pass: %s", a.Caught)
	}
	text, err := os.ReadFile(r.bins.Plan)
	if err != nil {
		return err
	}
	var plan struct {
		Mutants map[int]string `json:"mutants"`
	}
	if err := json.Unmarshal(text, &plan); err != nil {
		return err
	}
	r.bins.Reached = map[int]int{}
	for id, seeds := range plan.Mutants {
		b, err := hex.DecodeString(seeds)
		if err != nil {
			return err
		}
		for _, x := range b {
			r.bins.Reached[id] += bits.OnesCount8(x)
		}
	}
	return nil
}
