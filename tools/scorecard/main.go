// Command scorecard tests published lock libraries, the reference lock and the models of four protocols.
// It writes results/scorecard.{json,md,html} and the summary in the README. Run it in the repository:
//
//	go run ./tools/scorecard                  every row; about an hour on two idle cores
//	go run ./tools/scorecard redis-py kazoo   these rows; the others are kept
//	go run ./tools/scorecard -steps confirm   only this step of each row
//	go run ./tools/scorecard -steps ''        measure nothing, and write the pages again
//
// The steps are:
//
//	probe    locksim probe, with no flag that affects the probes
//	confirm  the scripts in confirm/, which show each bug with the library alone
//	bench    lockbench acquire and lockbench failover
//
// A row keeps its results when its adapter changes, and the pages name the commit that they are from. Its
// next run then has all steps.
//
// The libraries are installed from their registries into the user's cache directory, where the run
// folders are too. That needs pip, npm, a JDK 17 and Maven. The servers are those of locksim servers
// get.
//
// A script gets a new server in the environment: SERVER is its host:port, and SERVER_USER,
// SERVER_PASSWORD and SERVER_TOKEN are set if it needs them. If the bug shows, the script's last line
// of output begins with "reproduced:" and says what was seen.
//
// The rows are defined in locks_*.go. A new one needs an adapter in adapters/libraries, and a bug with a
// script for each cause of a violation.
//
// With -real-bugs it probes the cases of cases.go instead: bugs that people reported, each in a version
// that has it and in one that does not. It prints a page like results/real-bugs.md. That takes hours,
// or half an hour with -quick, and some cases need libfaketime.
//
//	go run ./tools/scorecard -real-bugs R1 R5
//	go run ./tools/scorecard -real-bugs -out results/real-bugs.md
//
// The exit status is 1 if a violation is not confirmed, or if a reported bug is not found in its broken
// version or is found in the fixed one. It is 3 if something could not be run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// errUnexpected means that the findings are not those that a row or a case declares.
var errUnexpected = errors.New("unexpected findings")

func main() {
	steps := flag.String("steps", strings.Join(allSteps, ","), "the `steps` to run for each row")
	realBugs := flag.Bool("real-bugs", false, "probe the reported bugs, and not the rows")
	out := flag.String("out", "", "the `file` to which -real-bugs also writes its page")
	quick := flag.Bool("quick", false, "with -real-bugs, run only the probes that show each bug")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	w, err := openWorkspace(ctx)
	if err == nil && *realBugs {
		err = w.runCases(ctx, flag.Args(), *out, *quick)
	} else if err == nil {
		err = w.runRows(ctx, flag.Args(), strings.FieldsFunc(*steps, func(r rune) bool { return r == ',' }))
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "scorecard:", err)
		if errors.Is(err, errUnexpected) {
			os.Exit(1)
		}
		os.Exit(3)
	}
}

func (w *workspace) runRows(ctx context.Context, ids, stepNames []string) error {
	for _, name := range stepNames {
		if steps[name] == nil {
			return fmt.Errorf("unknown step %q; the steps are probe, confirm and bench", name)
		}
	}
	selected, err := choose(locks, ids, func(l lock) string { return l.id })
	if err != nil {
		return err
	}
	card, err := load(w.root, locks)
	if err != nil {
		return err
	}
	var problems []error
	for _, l := range selected {
		r := card.row(l.id)
		for _, name := range r.begin(stepNames) {
			fmt.Fprintf(os.Stderr, "%s: %s\n", l.id, name)
			if err := steps[name](w, ctx, l, r); err != nil {
				problems = append(problems, fmt.Errorf("%s: %s: %w", l.id, name, err))
			}
			if ctx.Err() != nil {
				return errors.New("interrupted; the finished steps are saved")
			}
			if err := card.save(w.root); err != nil {
				return err
			}
		}
		fmt.Printf("%s: %s\n", l.id, r.Verdict())
		for _, f := range r.Unconfirmed() {
			problems = append(problems, fmt.Errorf("%s: %w: no script confirms %s", l.id, errUnexpected, f.ID))
		}
	}
	return errors.Join(append(problems, card.save(w.root))...)
}

// choose returns the elements of all that have the given IDs, or all if there are none.
func choose[T any](all []T, ids []string, idOf func(T) string) ([]T, error) {
	var selected []T
	var known []string
	for _, one := range all {
		known = append(known, idOf(one))
		if len(ids) == 0 || slices.Contains(ids, idOf(one)) {
			selected = append(selected, one)
		}
	}
	for _, id := range ids {
		if !slices.Contains(known, id) {
			return nil, fmt.Errorf("unknown name %q; flags come first, and the names are %s", id, strings.Join(known, ", "))
		}
	}
	return selected, nil
}
