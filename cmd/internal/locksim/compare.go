package locksim

// This file has locksim run with several backends, which compares one lock on those stores. On each store,
// the lock gets a run and two benchmarks under each of three groups of faults.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	benchreport "github.com/lockproof/lockproof/cmd/internal/lockbench/report"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A faultGroup has the faults of one row of the table.
type faultGroup struct {
	name string
	// kinds are the faults that the run draws from.
	kinds []fault.Effect
	// acquires is the fault that every client has while acquires are timed.
	acquires fault.Plan
	// failure is how the holders fail, and failovers the fault that every client has meanwhile.
	failure   fault.Effect
	failovers fault.Plan
	// condition describes those three.
	condition string
}

// The sizes of the faults during the benchmarks. They do not affect the random runs, which draw their own.
const (
	// skewTTLs is the difference between the clients' wall clocks, in multiples of the ttl. It is so large that a lock
	// which compares wall clocks finds even a new lease expired.
	skewTTLs = 10
	// partitionDivisor gives the length of a partition, as a fraction of the ttl. It is one that a holder survives.
	partitionDivisor = 4
	// latency is the delay of each message, about that between two regions of one continent.
	latency = 20 * time.Millisecond
)

// faultGroups returns the rows of each store, for a lock with the given ttl.
func faultGroups(ttl time.Duration) []faultGroup {
	skew := skewTTLs * ttl
	partition := ttl / partitionDivisor
	skewed := fault.Plan{{Effect: fault.ClockOffset, Amount: int64(skew)}}
	delayed := fault.Plan{{Effect: fault.Latency, Amount: int64(latency)}}
	return []faultGroup{{
		name: "clock skew", kinds: fault.Term("clock skew"),
		acquires: skewed, failure: fault.Crash, failovers: skewed,
		condition: "the clients' wall clocks are " + humanize.Duration(skew) + " apart, and holders crash",
	}, {
		name: "partitions", kinds: fault.Term("partitions"),
		acquires: fault.Plan{{Effect: fault.Partition, Duration: partition}}, failure: fault.Partition,
		condition: fmt.Sprintf("a client that acquires is cut off for %s in every %s, and a holder until it is replaced",
			humanize.Duration(partition), humanize.Duration(bench.PartitionPeriod*partition)),
	}, {
		name: "latency", kinds: []fault.Effect{fault.Latency, fault.Jitter},
		acquires: delayed, failure: fault.Crash, failovers: delayed,
		condition: "every message is delayed by " + humanize.Duration(latency) + " each way, and holders crash",
	}}
}

// The table has only medians and maximums, so it needs fewer samples than lockbench takes for its percentiles.
const (
	comparedAcquires  = 100
	comparedFailovers = 3 * bench.DefaultParallel
)

// backends returns the names in --backend. A value that begins with tcp:// is one backend, which may have several servers.
func (f *runFlags) backends() []string {
	if strings.HasPrefix(f.backend, backend.TCPPrefix) {
		return []string{f.backend}
	}
	return strings.Split(f.backend, ",")
}

// validateComparison rejects what a run with several backends cannot do.
func (f *runFlags) validateComparison(changed func(flag string) bool) error {
	names := f.backends()
	for i, name := range names {
		switch {
		case name != "" && scenario.Simulated(name), strings.HasPrefix(name, backend.TCPPrefix):
			return errors.New("a list in --backend takes only the names of real stores; run sim or tcp:// by itself")
		case slices.Contains(names[:i], name):
			return fmt.Errorf("--backend has %s twice", name)
		}
		if err := lookup.CheckBackend(name); err != nil {
			return err
		}
	}
	for _, flag := range []string{"faults", "clock-rate", "seeds", "budget"} {
		if changed(flag) {
			return fmt.Errorf("--%s needs a single --backend; with several, each gets one run under each group of faults", flag)
		}
	}
	return nil
}

// compare runs the lock on each of the backends, and reports one table. A store that cannot be run does not stop the others.
func (f *runFlags) compare(cmd *cobra.Command) error {
	ctx := cmd.Context()
	var stores []*comparedStore
	for _, name := range f.backends() {
		store := &comparedStore{name: name}
		store.err = f.prepareStore(ctx, store)
		if _, handOver := errors.AsType[*cli.HandOverError](store.err); handOver || ctx.Err() != nil {
			return cmp.Or(store.err, ctx.Err())
		}
		stores = append(stores, store)
	}
	// If every store fails in the same way, a flag is wrong.
	if !slices.ContainsFunc(stores, func(s *comparedStore) bool { return s.err == nil || s.err.Error() != stores[0].err.Error() }) {
		return stores[0].err
	}
	out, err := f.output.open(cmd, subjectFiles(f.subject, f.other)...)
	if err != nil {
		return err
	}
	defer out.close()
	f.seed.announce(cmd, out)
	for _, store := range stores { // at once, so that the user can install what is missing without waiting
		store.progress = func(text string) { fmt.Fprintf(out.stderr, "%s: %s\n", store.name, text) }
		if store.err != nil {
			store.progress("skipped: " + cli.ErrorLine(store.err))
		}
	}
	var sections []report.Section
	for _, store := range stores {
		store.err = cmp.Or(store.err, context.Cause(ctx)) // after an interrupt, the remaining stores are not run
		if store.err == nil {
			out.addError(store.play(ctx))
		}
		sections = append(sections, store.sections...)
		if store.err != nil {
			notRun := &report.NotRun{Subject: f.subject, Backend: store.name, Err: store.err, Interrupted: cli.Interrupted(ctx, store.err)}
			sections = append(sections, report.Section{NotRun: notRun})
		}
	}
	fmt.Fprintln(out.stderr)
	name := safeName(strings.Join(slices.Concat([]string{f.subject, f.other}, f.backends()), "-"))
	return out.finishComparison(fmt.Sprintf("%s-%d", name, f.seed.first), sections)
}

// A comparedStore is one backend of a comparison.
type comparedStore struct {
	name    string
	subject subjects.Subject
	// groups has the faults that can be injected on this store, and scenarios the run for each group.
	groups    []faultGroup
	scenarios []scenario.Scenario
	notTested []string
	progress  func(text string)

	// sections has the rows that were run.
	sections []report.Section
	// err is why the store, or one of its rows, could not be run.
	err error
}

// prepareStore finds the subject and the server of a store, and draws its runs. It starts no server.
func (f *runFlags) prepareStore(ctx context.Context, store *comparedStore) error {
	subject, base, _, err := f.liveBase(ctx, store.name, "all")
	if err != nil {
		return err
	}
	injectable, _, err := liveKinds("all", store.name, subject)
	if err != nil {
		return err
	}
	var omitted []fault.Effect
	for _, group := range faultGroups(base.TTL.D()) {
		s := base
		s.Kinds = nil
		for _, kind := range group.kinds {
			if slices.Contains(injectable, kind) {
				s.Kinds = append(s.Kinds, kind)
			} else {
				omitted = append(omitted, kind)
			}
		}
		if len(s.Kinds) == 0 {
			continue
		}
		s = f.withWorkload(s)
		if err := s.ValidateFor(subject); err != nil {
			return err
		}
		if s, err = s.Draw(subject, f.seed.first, 0); err != nil {
			return err
		}
		store.groups = append(store.groups, group)
		store.scenarios = append(store.scenarios, s)
	}
	if len(store.groups) == 0 {
		return errors.New("none of clock skew, partitions and latency can be injected for this subject and backend")
	}
	store.subject = subject
	store.notTested = append(untestedKinds(omitted, subject), world.Unshared(subject, store.scenarios[0].Settings(0))...)
	kind, _ := backend.Find(lookup.Live(), store.name)
	if server, ok := local.FindKind(lookup.Servers(), kind.Server); ok {
		_, err = server.Source(ctx)
	}
	return err
}

// play starts the store's server once, and plays all rows on it. It returns only the error of stopping the server.
func (c *comparedStore) play(ctx context.Context) error {
	lab := &executor.Lab{Backends: lookup.Live()}
	stage := cli.StatusOf(ctx).Begin("running", cli.Progress{
		What: "random faults on " + c.name, End: time.Now().Add(c.scenarios[0].Length()), More: true,
	})
	// The runs mostly wait, so they go side by side. The benchmarks need the host to themselves.
	results := make([]*executor.Result, len(c.groups))
	errs := make([]error, len(c.groups))
	var running sync.WaitGroup
	for i, s := range c.scenarios {
		running.Go(func() { results[i], errs[i] = random.RunIn(ctx, lab, c.subject, s) })
	}
	running.Wait()
	stage.End()
	c.err = cmp.Or(errs...)
	var groups []faultGroup // those that have a result
	for i, group := range c.groups {
		if errs[i] != nil {
			continue
		}
		section := report.Section{Summary: search.Summarize(results[i]), NotTested: c.notTested}
		c.progress(fmt.Sprintf("%s under %s", report.Worst(section), group.name))
		c.sections = append(c.sections, section)
		groups = append(groups, group)
	}
	stage = cli.StatusOf(ctx).Begin("measuring", cli.Progress{What: c.name})
	defer stage.End()
	for i, group := range groups {
		stage.Update(cli.Progress{What: fmt.Sprintf("%d of %d: %s under %s", i+1, len(groups), c.name, group.name), Done: i, Total: len(groups)})
		c.sections[i].Row = c.measure(ctx, lab, group, c.sections[i].Sample())
	}
	return lab.Close()
}

// measure runs the two benchmarks of the row that has the given run.
func (c *comparedStore) measure(ctx context.Context, lab *executor.Lab, group faultGroup, run *executor.Result) *report.Row {
	row := &report.Row{Faults: group.name, Condition: group.condition}
	if ctx.Err() != nil {
		row.Doubts = []string{"interrupted before the benchmarks"}
		return row
	}
	s := run.Scenario
	target := bench.Target{Subject: c.subject, Backend: c.name, Backends: lab.Backends, Lab: lab, TTL: s.TTL.D(), RenewEvery: s.RenewEvery.D()}
	if s.OtherSubject != "" {
		row.Notes = []string{"two subjects are not timed together; see lockbench peers"}
		return row
	}
	if err := target.Validate(); err != nil {
		row.Notes = []string{"not timed: " + err.Error()}
		return row
	}
	acquire, err := bench.Acquire(ctx, bench.AcquireConfig{
		Target: target, Faults: []fault.Plan{group.acquires}, Cases: []bench.Case{bench.Uncontended}, Samples: comparedAcquires, Cost: true,
	})
	row.Acquire = timesOf(row, "acquire", acquire, err)
	failover, err := bench.Failover(ctx, bench.FailoverConfig{
		Target: target, Faults: []fault.Plan{group.failovers}, Failures: []fault.Effect{group.failure}, Samples: comparedFailovers,
	})
	if failover != nil && failover.Failed && !failover.Incomplete && group.failure == fault.Partition && overlapIsLimitation(run) {
		// The run has shown that this lock cannot tell a holder that is cut off when to stop.
		row.Notes = append(row.Notes, "the failover benchmark under partitions had two holders, which the run showed to be a limitation")
		failover.Failed = false
	}
	row.Failover = timesOf(row, "failover", failover, err)
	// A benchmark counts every overlap, as if the lock told its holder when the lease expires. For a lock that was not
	// seen to do that, an overlap may be only a limitation.
	tellsExpiry := slices.ContainsFunc(run.History, func(e history.Event) bool { return e.Op == history.OpExpire })
	row.Violated = tellsExpiry && (acquire != nil && acquire.Failed || failover != nil && failover.Failed)
	return row
}

// overlapIsLimitation reports whether the run had two holders, which the lock lacks the means to prevent.
func overlapIsLimitation(run *executor.Result) bool {
	return slices.ContainsFunc(run.Verdict.Properties, func(p verdict.Property) bool {
		return p.Name == verdict.MutualExclusion && p.Lacks != ""
	})
}

// timesOf returns the times in the one cell of the named benchmark. It adds to row what has gone wrong.
func timesOf(row *report.Row, name string, r *result.Result, err error) report.Times {
	doubt := func(text string) { row.Doubts = append(row.Doubts, name+" benchmark: "+text) }
	if err != nil {
		doubt(cli.ErrorLine(err))
	}
	if r == nil {
		return report.Times{}
	}
	if r.Failed || r.Incomplete && err == nil {
		doubt(r.Answer)
	}
	if len(r.Cells) == 0 {
		return report.Times{}
	}
	cell := r.Cells[0]
	if !cell.Overloaded { // the table has a mark for that
		row.Notes = append(row.Notes, r.Notes...)
	}
	if cell.Remark != "" {
		row.Notes = append(row.Notes, fmt.Sprintf("%s under %s: %s", name, row.Faults, cell.Remark))
	}
	d := cell.Distribution()
	return report.Times{
		Samples: d.Samples, Plot: benchreport.PlotSamples(d), Overloaded: cell.Overloaded,
		Requests: int(math.Round(cell.Value(result.RequestsPerGrantName) * float64(d.Count))),
	}
}
