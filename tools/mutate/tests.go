package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/tools/mutate/mutant"
)

// A testBinary is the compiled tests of one package.
type testBinary struct {
	Pkg, Path string // Pkg is its directory
	Tests     []test // the fastest first
}

// A test is one test function, its cost, and the mutants that affect it.
type test struct {
	Name         string
	Elapsed, CPU time.Duration
	Reaches      map[int]bool
}

// firstBatch is the CPU time of the first tests that run against a mutant. Each further process
// gets twice as much: most mutants fail a fast test, and a process for each test costs more.
const firstBatch = 50 * time.Millisecond

// measure runs each test of the original alone. One that fails is an error.
func (u *testBinary) measure(ctx context.Context, skip *regexp.Regexp) error {
	cmd := exec.CommandContext(ctx, u.Path, "-test.list", ".")
	cmd.Dir = u.Pkg
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s -test.list: %w", u.Path, err)
	}
	u.Tests = nil
	for _, name := range strings.Fields(string(out)) {
		if strings.HasPrefix(name, "Benchmark") || golden.MatchString(name) || skip != nil && skip.MatchString(name) {
			continue
		}
		t := test{Name: name, Reaches: map[int]bool{}}
		file := u.Path + ".trace"
		if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := u.time(ctx, &t, file); err != nil {
			return err
		}
		if err := t.read(file); err != nil {
			return err
		}
		u.Tests = append(u.Tests, t)
	}
	slices.SortStableFunc(u.Tests, func(a, b test) int { return cmp.Compare(a.CPU, b.CPU) })
	return nil
}

// time measures a test against the original, with up to three attempts.
func (u *testBinary) time(ctx context.Context, t *test, trace string) error {
	env := append(mutantEnv(0), mutant.TraceVariable+"="+trace)
	for try := range 3 {
		started := time.Now()
		failed, cpu, err := u.exec(ctx, env, 10*time.Minute, t.Name)
		switch {
		case err != nil:
			return err
		case failed == "":
			t.Elapsed, t.CPU = time.Since(started), cpu
			return nil
		case try == 2:
			return fmt.Errorf("the original does not pass %s %s: %s", u.Pkg, t.Name, failed)
		}
		logf("%s %s failed, and is run again: %s", u.Pkg, t.Name, failed)
	}
	return nil
}

func (t *test) read(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the test reaches no mutant
	}
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		n, err := strconv.Atoi(lines.Text())
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		t.Reaches[n] = true
	}
	return lines.Err()
}

// check runs the tests that mutant id affects. It returns the name of one that failed, or
// "".
func (u *testBinary) check(ctx context.Context, id int) (string, error) {
	tests := slices.DeleteFunc(slices.Clone(u.Tests), func(t test) bool { return !t.Reaches[id] })
	for budget := firstBatch; len(tests) > 0; budget *= 2 {
		var batch []string
		var took, cpu time.Duration
		for ; len(tests) > 0 && cpu+tests[0].CPU <= budget; tests = tests[1:] {
			batch, took, cpu = append(batch, tests[0].Name), took+tests[0].Elapsed, cpu+tests[0].CPU
		}
		if failed, err := u.runConfirmed(ctx, id, took, cpu, batch); err != nil || failed != "" {
			return failed, err
		}
	}
	return "", nil
}

// runConfirmed runs tests against a mutant and confirms a failure by a second run, so that
// a flaky test catches nothing.
func (u *testBinary) runConfirmed(ctx context.Context, id int, took, cpu time.Duration, tests []string) (string, error) {
	timeout := 20*time.Second + 10*took
	env := append(mutantEnv(id), fmt.Sprintf("%s=%d", mutant.LimitVariable, 1+int(5*cpu.Seconds())))
	for len(tests) > 0 {
		failed, _, err := u.exec(ctx, env, timeout, tests...)
		name, _, _ := strings.Cut(failed, "/")
		if err != nil || !slices.Contains(tests, name) {
			return failed, err
		}
		if again, _, err := u.exec(ctx, env, timeout, name); err != nil || again != "" {
			return failed, err
		}
		tests = slices.DeleteFunc(tests, func(t string) bool { return t == name })
	}
	return "", nil
}

var failedTest = regexp.MustCompile(`--- FAIL: (\S+)`)

// exec runs tests in a new process. It returns the name of one that failed, or "".
func (u *testBinary) exec(ctx context.Context, env []string, timeout time.Duration, tests ...string) (failed string, cpu time.Duration, err error) {
	cmd := exec.CommandContext(ctx, u.Path, "-test.failfast", "-test.timeout", timeout.String(), "-test.run", "^("+strings.Join(tests, "|")+")$")
	cmd.Dir, cmd.Env = u.Pkg, env
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err = cmd.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return "", 0, context.Cause(ctx)
	case errors.As(err, &exit) && exit.ExitCode() < 0: // killed
		return "hang", 0, nil
	case errors.As(err, &exit):
		return failure(out.String()), 0, nil
	case err != nil:
		return "", 0, err
	}
	return "", cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// failure returns the first failure in the output of a test binary.
func failure(out string) string {
	if strings.Contains(out, "panic: test timed out") {
		return "hang"
	}
	if m := failedTest.FindStringSubmatch(out); m != nil {
		return m[1]
	}
	for _, l := range strings.Split(out, "\n") {
		if strings.HasPrefix(l, "panic:") || strings.HasPrefix(l, "fatal error:") {
			return firstLine(l)
		}
	}
	return firstLine(out)
}
