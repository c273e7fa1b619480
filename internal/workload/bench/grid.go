package bench

// This file divides Failover into parts, one for each combination of a ttl and a set of background faults. A part
// has clients of its own, and spends nearly all its time waiting for leases, so the parts run side by side. A result
// with several ttls is called a grid.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

const (
	// maxParts is the greatest number of parts. More would take hours.
	maxParts = 1000
	// clientsPerCPU and processesPerCPU bound the clients of the parts that run side by side. A process costs far
	// more, because each failure starts a new one.
	clientsPerCPU, processesPerCPU = 64, 16
)

// A Remote measures the parts of a Failover benchmark in other processes, which have the same FailoverConfig.
type Remote interface {
	// Capacity returns how many parts it can measure at once.
	Capacity() int
	// Measure returns the result of [FailoverPart]. It is safe for concurrent use.
	Measure(ctx context.Context, part int) (*result.Result, error)
}

// ttls returns the ttls to measure, in ascending order.
func (c FailoverConfig) ttls() []time.Duration {
	if len(c.TTLs) == 0 {
		return []time.Duration{cmp.Or(c.TTL, DefaultTTL)}
	}
	return slices.Sorted(slices.Values(c.TTLs))
}

func (c FailoverConfig) isGrid() bool { return len(c.TTLs) > 1 }

// A part is a ttl and a set of background faults.
type part struct {
	ttl    time.Duration
	faults fault.Plan
}

// parts returns the parts in the order of their cells.
func (c FailoverConfig) parts() (parts []part) {
	for _, ttl := range c.ttls() {
		for _, faults := range conditions(c.Faults).orNone() {
			parts = append(parts, part{ttl, faults})
		}
	}
	return parts
}

// FailoverPart measures one part of the benchmark c for a [Remote]. The result has cells and notes, but no answer.
func FailoverPart(ctx context.Context, c FailoverConfig, i int) (*result.Result, error) {
	parts := c.parts()
	if i < 0 || i >= len(parts) {
		return nil, fmt.Errorf("the benchmark has no part %d", i)
	}
	p, all := parts[i], conditions(c.Faults)
	b := newBenchmark(result.Failover, c.Target)
	if c.Subject.Application != nil {
		return b.Result, b.applicationFailover(ctx, c)
	}
	c.TTL, c.Faults = p.ttl, []fault.Plan{p.faults}
	err := b.failover(ctx, c, func(f fault.Effect, faults fault.Plan) []result.Label {
		return slices.Concat([]result.Label{{Key: result.FailureLabel, Value: string(f)}}, all.labels(faults), leaseLabels(c.Target))
	})
	return b.Result, errors.Join(err, b.lab.Close())
}

// sharesServer reports whether parts can use one server without disturbing each other.
func (c FailoverConfig) sharesServer() bool {
	kind, _ := backend.Find(c.Backends, c.Backend) // the simulator is not among them, and shares nothing
	hitsStore := slices.ContainsFunc(c.Failures, func(f fault.Effect) bool { return f != NoFailure && f.Info().OnStore() })
	return !kind.OneRecord && !hitsStore && (len(c.Failures) > 0 || !c.storeFailsOver())
}

// width returns how many parts may run at once.
func (c FailoverConfig) width() int {
	perCPU := clientsPerCPU
	switch s := c.scenario(1); {
	case c.Remote != nil:
		return c.Remote.Capacity()
	case c.Lab != nil:
		return 1
	case s.Processes || s.ImpliesProcesses():
		perCPU = processesPerCPU
	}
	return max(1, perCPU*runtime.GOMAXPROCS(0)/(2*cmp.Or(c.Parallel, DefaultParallel)))
}

// measureParts measures all parts of c, and adds their cells and notes to b. The first error stops them all.
func (b *benchmark) measureParts(ctx context.Context, c FailoverConfig) error {
	parts := c.parts()
	results := make([]*result.Result, len(parts))
	progress := &partsProgress{report: c.progress, parts: parts, done: make([]float64, len(parts))}
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// A server is opened for one ttl, so only parts with the same ttl can share it.
	labs := map[time.Duration]*executor.Lab{}
	places := make(chan struct{}, c.width())
	var all sync.WaitGroup
	// The longest ttl takes longest, so it begins first.
	for i, p := range slices.Backward(parts) {
		if places <- struct{}{}; running.Err() != nil {
			break
		}
		own := c
		starting, started := context.WithCancel(running)
		own.Progress = func(s Step) {
			if s.started {
				started()
			}
			progress.update(i, s)
		}
		if c.Lab == nil && c.sharesServer() {
			labs[p.ttl] = cmp.Or(labs[p.ttl], &executor.Lab{Backends: c.Backends})
			own.Lab = labs[p.ttl]
		}
		all.Go(func() {
			defer func() { <-places }()
			defer started()
			var err error
			if results[i], err = own.measurePart(running, i); err != nil {
				stop(err)
			}
			progress.finish(i)
		})
		// To start a server and clients takes much CPU time. If all did so at once, a short lease could not be had in time.
		<-starting.Done()
	}
	all.Wait()
	err := context.Cause(running)
	for _, lab := range labs {
		err = errors.Join(err, lab.Close())
	}
	b.merge(results)
	return err
}

// measurePart measures part i here, or has c.Remote measure it.
func (c FailoverConfig) measurePart(ctx context.Context, i int) (*result.Result, error) {
	if c.Remote == nil {
		return FailoverPart(ctx, c, i)
	}
	c.progress(Step{Text: "skipping idle time", started: true})
	return c.Remote.Measure(ctx, i)
}

// merge adds the results of the parts, which may be nil, to b. The cells of each failure stay together.
func (b *benchmark) merge(results []*result.Result) {
	var failures []string
	for _, r := range slices.DeleteFunc(results, func(r *result.Result) bool { return r == nil }) {
		b.Server, b.Incomplete = cmp.Or(b.Server, r.Server), b.Incomplete || r.Incomplete
		b.Cells = append(b.Cells, r.Cells...)
		for _, c := range r.Cells {
			failures = append(failures, c.Label(result.FailureLabel))
		}
		for _, note := range r.Notes {
			b.Notef("%s", note)
		}
	}
	slices.SortStableFunc(b.Cells, func(x, y result.Cell) int {
		return slices.Index(failures, x.Label(result.FailureLabel)) - slices.Index(failures, y.Label(result.FailureLabel))
	})
}

// A partsProgress combines the steps of parts that run side by side.
type partsProgress struct {
	report func(Step)
	parts  []part
	mu     sync.Mutex
	// done has the finished share of each part.
	done []float64
}

// update notes that part i has begun the step s.
func (p *partsProgress) update(i int, s Step) {
	if len(p.parts) == 1 {
		p.report(s)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.Total > 0 {
		p.done[i] = float64(s.Done) / float64(s.Total)
	}
	// A part takes a time in proportion to its ttl.
	var done, total float64
	finished := 0
	for j, x := range p.parts {
		done, total = done+p.done[j]*x.ttl.Seconds(), total+x.ttl.Seconds()
		finished += int(p.done[j])
	}
	const scale = 1000
	p.report(Step{Text: fmt.Sprintf("%d of %d settings done", finished, len(p.parts)), Done: int(scale * done / total), Total: scale})
}

// finish notes that part i has ended.
func (p *partsProgress) finish(i int) {
	if len(p.parts) > 1 {
		p.update(i, Step{Done: 1, Total: 1})
	}
}

// gridAnswer sums up a grid. Its headline gives the range of the failovers after the first kind of failure, and says
// with which ttls healthy holders lost their locks.
func gridAnswer(cells []result.Cell) string {
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.Overloaded }) {
		return "Unknown, because the host was overloaded."
	}
	var clauses []string
	var conditions string
	timed := slices.DeleteFunc(slices.Clone(cells), func(c result.Cell) bool {
		return c.Distribution().Name != result.FailoverName || c.Value(result.MedianName) == 0 ||
			c.Label(result.FailureLabel) != cells[0].Label(result.FailureLabel)
	})
	if len(timed) > 0 {
		byMedian := func(a, b result.Cell) int { return cmp.Compare(a.Value(result.MedianName), b.Value(result.MedianName)) }
		at := func(c result.Cell) string {
			return duration(c.Value(result.MedianName)) + " with ttl " + c.Label(result.TTLLabel)
		}
		clauses = append(clauses, fmt.Sprintf("failover after %s took from %s to %s",
			aFailure(fault.Effect(timed[0].Label(result.FailureLabel))), at(slices.MinFunc(timed, byMedian)), at(slices.MaxFunc(timed, byMedian))))
		conditions = " The times are medians."
	}
	healthy, bound := healthyClauses(cells)
	clauses = append(clauses, healthy...)
	if bound > 0 {
		conditions += fmt.Sprintf(" Where no loss was seen, a holder may still lose up to %s leases an hour; "+
			"a longer --duration lowers that bound.", humanize.Number(bound))
	}
	if len(clauses) == 0 {
		return "No setting has enough failovers for a median."
	}
	text := strings.Join(clauses, ", and ")
	return strings.ToUpper(text[:1]) + text[1:] + "." + conditions
}

// healthyClauses says under which settings healthy holders lost their locks, and under which they got none. It also
// returns the greatest rate of losses that is possible where none was seen.
func healthyClauses(cells []result.Cell) (clauses []string, bound float64) {
	var lossy, lockless []result.Cell
	storeLosses := false
	for _, c := range cells {
		if c.Remark == result.NoHolder {
			lockless = append(lockless, c)
		}
		if m, _ := c.Metric(result.FalseFailoversName); m.Value > 0 {
			lossy = append(lossy, c)
		} else {
			bound = max(bound, m.High)
		}
		storeLosses = storeLosses || c.Value(result.StoreLossesName) > 0
	}
	if len(lockless) > 0 {
		clauses = append(clauses, "no holder got the lock with "+list(settingsOf(lockless, cells)))
	}
	switch {
	case len(lossy) > 0:
		settings, with := settingsOf(lossy, cells), "with "
		if len(settings) > 1 && !storeLosses {
			with = "only with "
		}
		clauses = append(clauses, "healthy holders lost leases "+with+list(settings))
	case bound > 0 && storeLosses:
		clauses = append(clauses, "healthy holders lost leases only when the store failed over")
	case bound > 0 && len(lockless) == 0:
		clauses = append(clauses, "no healthy holder lost its lease")
	}
	return clauses, bound
}

// settingsOf returns phrases that set some cells apart from all, such as "ttl 2s or 5s" and "partition 2s". The first
// has their ttls. A background fault is named unless they have all of its sizes.
func settingsOf(some, all []result.Cell) []string {
	values := func(cells []result.Cell, key string) (distinct []string) {
		for _, c := range cells {
			if !slices.Contains(distinct, c.Label(key)) {
				distinct = append(distinct, c.Label(key))
			}
		}
		return distinct
	}
	phrase := func(key string) string { return key + " " + strings.Join(values(some, key), " or ") }
	phrases := []string{phrase(result.TTLLabel)}
	for _, e := range Conditions() {
		if key := string(e); len(values(some, key)) < len(values(all, key)) {
			phrases = append(phrases, phrase(key))
		}
	}
	return phrases
}
