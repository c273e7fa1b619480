// Command scorecard tests published lock libraries, applications, queues, the reference lock and the models of four
// protocols. It writes results/scorecard.md, and the rows in results/scorecard/.
// Run it in the repository:
//
//	go run ./tools/scorecard                  all that has no result, or an outdated one
//	go run ./tools/scorecard redis-py kazoo   these rows again; the others are kept
//	go run ./tools/scorecard -steps confirm   only this step
//	go run ./tools/scorecard -steps ''        measure nothing, and write the page again
//	go run ./tools/scorecard -quick kazoo     check that the probes still show this row's bugs; save nothing
//
// Each step is saved when it ends, so an interrupted run can be resumed. To measure everything again, which
// takes about three hours on two idle cores without the queues, first remove results/scorecard/.
//
// The steps are:
//
//	probe    locksim probe, with no flag that affects the probes
//	confirm  the scripts in confirm/, which show each bug with the library alone
//	bench    lockbench acquire and lockbench failover
//
// A row keeps its results when its adapter changes, and the page names the commit that they are from. Its
// next run drops them.
//
// The libraries are installed from their registries into the user's cache directory, where the run
// folders are too. That needs pip, npm, a JDK 25 and Maven. The servers are those of locksim doctor.
//
// A script gets a new server in the environment: SERVER is its host:port, and SERVER_USER,
// SERVER_PASSWORD and SERVER_TOKEN are set if it needs them. It makes its calls twice: as a control,
// without what provokes the bug, and then with it. If only the second shows the bug, its last two lines begin
// with "control:" and "reproduced:", and say what was seen.
//
// The rows are defined in rows/*.yaml. A new one needs an adapter in adapters/libraries, and a bug with a
// script and a report for each cause of a violation. A bug lists only the kinds of findings that its script
// demonstrates. The page marks a finding that has none of those kinds with "No script".
//
// With -real-bugs it probes the cases of cases.yaml instead: bugs that people reported, each in a version
// that has it and in one that does not. It prints the findings of both. That takes over two
// hours on two cores, or half an hour with -quick. The probes in testdata/cases.tsv are copied from that output.
//
//	go run ./tools/scorecard -real-bugs R1 R5
//	go run ./tools/scorecard -real-bugs -out real-bugs.md
//
// The exit status is 1 if a violation has no script, if -quick no longer finds a row's bug, or if a reported bug
// is not found in its broken version or is found in the fixed one. It is 3 if something could not be run.
//
// Begin reading at runRows. measure.go has the steps, and pages.go writes the results.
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
	quick := flag.Bool("quick", false, "run only the probes that show each bug")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	w, err := openWorkspace(ctx)
	switch {
	case err != nil:
	case *realBugs:
		err = w.runCases(ctx, flag.Args(), *out, *quick)
	case *quick:
		err = w.recheckRows(ctx, flag.Args())
	default:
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
	selected, err := choose(allLocks(), ids, func(l lock) string { return l.ID })
	if err != nil {
		return err
	}
	var problems []error
	for _, l := range selected {
		for _, name := range stepNames {
			problems = append(problems, w.runStep(ctx, l, name, len(ids) > 0))
			if ctx.Err() != nil {
				return errors.New("interrupted; the same command goes on from here")
			}
		}
	}
	card, err := load(w.root, allLocks())
	if err != nil {
		return err
	}
	for _, l := range selected {
		r := card.row(l.ID)
		fmt.Printf("%s: %s\n", l.ID, r.Verdict())
		for _, f := range r.WithoutScript() {
			problems = append(problems, fmt.Errorf("%s: %w: no script confirms %s", l.ID, errUnexpected, f.ID))
		}
	}
	return errors.Join(append(problems, card.save(w.root))...)
}

// runStep runs a step of a row and saves its result. Unless again is set, it skips a step that has one.
func (w *workspace) runStep(ctx context.Context, l lock, name string, again bool) error {
	before, err := load(w.root, allLocks())
	if err != nil {
		return err
	}
	r := before.row(l.ID)
	r.begin()
	if r.has(name) && !again {
		return nil
	}
	fmt.Fprintf(os.Stderr, "%s: %s\n", l.ID, name)
	failure := steps[name](w, ctx, l, r)
	if failure != nil {
		failure = fmt.Errorf("%s: %s: %w", l.ID, name, failure)
	}
	after, err := load(w.root, allLocks()) // another run may have saved other rows meanwhile
	if err != nil || ctx.Err() != nil {
		return err
	}
	*after.row(l.ID) = *r
	return errors.Join(failure, after.save(w.root))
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
