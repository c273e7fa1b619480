//go:build linux

// Command firststory measures how soon locksim probe shows a bug. It probes the programs in programs/, a lock, a
// job queue and a leader, once with each of their planted bugs, and prints the results as Markdown tables:
//
//	go run ./tools/firststory -locksim old=/tmp/locksim -locksim new=bin/locksim
//	go run ./tools/firststory -locksim new=bin/locksim -busy 6 lock/ jobs/peek
//	go run ./tools/firststory                    measure nothing, and print the saved results
//
// The arguments are names of cases in cases.yaml, or groups: lock/, jobs/, redis-leader/ and kubernetes-leader/ have
// the bugs, and correct/ has whole runs of the correct variants. Without arguments, all cases are selected. The runs
// are sequential, and the binaries take turns. They need python3 and their servers, and the command works only on Linux.
//
// The columns, all in seconds but the last, are:
//
//	story  until the first story of a violation is printed, whether or not that violation is confirmed
//	exit   until locksim exits; a bug runs with --fail-fast, so status 1 marks its confirmation
//	CPU    the CPU time of locksim and of all its descendants, including servers and killed programs
//	load   the host's load average over the minute before the end of the run
//
// With -story, the run of a bug is interrupted at its first story, so "exit" is empty and "CPU" is what the story
// cost. That takes a fraction of the time, but does not show whether the finding would have been confirmed.
//
// A run that reaches -limit is interrupted, and is reported as "none". In a median, such a run counts as longer
// than all others, and so does a run that misses its bug.
//
// Each result is saved in the directory -out when its run ends. A case that has a result for the same label and
// number of busy loops is skipped, unless that run reached a shorter limit, so the benchmark can be resumed or run
// in pieces. The directory also has a folder for each run, in which output.txt gives the time of each line.
//
// Begin reading at benchmark.measure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// A binary is a build of locksim, with the label that it has in the results.
type binary struct {
	label, path string
}

// A benchmark has the settings of the command.
type benchmark struct {
	binaries []binary
	busy     int
	limit    time.Duration
	again    bool
	story    bool
	out      string
}

func main() {
	var b benchmark
	flag.Func("locksim", "a binary to measure, as `LABEL=PATH`; may be repeated", b.addBinary)
	flag.IntVar(&b.busy, "busy", 0, "the `number` of busy loops that run beside each case")
	flag.DurationVar(&b.limit, "limit", 3*time.Minute, "the time after which a run is interrupted")
	flag.BoolVar(&b.again, "again", false, "also run the cases that have a result, and replace that result")
	flag.BoolVar(&b.story, "story", false, "interrupt the run of a bug at its first story")
	flag.StringVar(&b.out, "out", "runs/firststory", "the `directory` of the results")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := b.run(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "firststory:", err)
		os.Exit(3)
	}
}

func (b *benchmark) addBinary(value string) error {
	label, path, ok := strings.Cut(value, "=")
	if !ok || !filepath.IsLocal(label) {
		return errors.New("want LABEL=PATH, such as new=bin/locksim")
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	b.binaries = append(b.binaries, binary{label, path})
	return nil
}

// run measures the cases with the given names, and prints their tables.
func (b *benchmark) run(ctx context.Context, names []string) error {
	cases, err := selectCases(names)
	if err != nil {
		return err
	}
	file := filepath.Join(b.out, "results.jsonl")
	saved, err := readResults(file)
	if err != nil {
		return err
	}
	for _, c := range cases {
		for _, locksim := range b.binaries {
			earlier, found := find(saved, key{locksim.label, b.busy, c.Name})
			cutShort := earlier.cutShort(b.limit) || earlier.endedAtStory() && !b.story
			if found && !b.again && !cutShort {
				continue
			}
			r, err := b.measure(ctx, locksim, c)
			if ctx.Err() != nil {
				return errors.New("interrupted; the finished runs are saved")
			}
			if err != nil {
				return fmt.Errorf("%s with %s: %w", c.Name, locksim.label, err)
			}
			if err := appendResult(file, r); err != nil {
				return err
			}
			saved = append(saved, r)
			fmt.Fprintf(os.Stderr, "%s with %s: story %s, exit %s\n", c.Name, locksim.label, seconds(r.story()), r.exitCell())
		}
	}
	fmt.Print(tables(cases, saved))
	return nil
}

// measure runs one case with one binary, in a new folder.
func (b *benchmark) measure(ctx context.Context, locksim binary, c benchCase) (result, error) {
	dir := filepath.Join(b.out, locksim.label, fmt.Sprintf("busy-%d", b.busy), c.Name)
	if err := prepare(ctx, dir, locksim, c); err != nil {
		return result{}, err
	}
	python, err := findPython(ctx)
	if err != nil {
		return result{}, err
	}
	log, err := os.Create(filepath.Join(dir, "output.txt"))
	if err != nil {
		return result{}, err
	}
	defer log.Close()

	arguments, env := c.command(python)
	cmd := exec.Command(locksim.path, arguments...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	until := ending{limit: b.limit, atStory: b.story && groupOf(c.Name) != correctGroup}
	m, err := observe(ctx, cmd, b.busy, until, log)
	return result{key{locksim.label, b.busy, c.Name}, m}, err
}

// findPython returns the path of the interpreter. The python3 in PATH may be the script of a version manager, which
// takes longer to start than the programs.
func findPython(ctx context.Context) (string, error) {
	python, err := exec.CommandContext(ctx, "python3", "-c", "import sys; print(sys.executable, end='')").Output()
	if err != nil {
		return "", fmt.Errorf("python3: %w", err)
	}
	return string(python), nil
}

// prepare empties dir, and puts the program of a case in it, with the adapter kit of the binary.
func prepare(ctx context.Context, dir string, locksim binary, c benchCase) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if text, err := exec.CommandContext(ctx, locksim.path, "init", "python", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("locksim init: %w\n%s", err, text)
	}
	return writeProgram(dir, c)
}

// writeProgram puts the program of a case in dir.
func writeProgram(dir string, c benchCase) error {
	source, err := programs.ReadFile("programs/" + c.Program)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, c.Program), source, 0o644)
}
