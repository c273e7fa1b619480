package bench

// This file has the failover of the store itself, for Failover and Tune. The leader of a cluster dies, and until the
// others have elected a new one, no holder can renew. Its length is the store's choice, so it is measured, and the
// question is whether healthy holders still have their locks afterwards.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

const (
	// storeHolders is the number of holders in a failover of the store, which is one for each server of a cluster.
	storeHolders = 3
	// electionLimit is how long to wait for a store to grant a lock again.
	electionLimit = time.Minute
	// electionPoll is the time between two new acquires, which find out when the store works again. One acquire
	// would add its own timeouts and pauses to the outage.
	electionPoll = 250 * time.Millisecond
)

// storeFailsOver reports whether the backend of t is a cluster whose leader can be stopped.
func (t Target) storeFailsOver() bool {
	kind, err := backend.Find(t.Backends, t.Backend)
	if err != nil {
		return false // as for the simulator, whose store has no election that could be timed
	}
	lacks, err := world.Lacks(kind, t.Subject)
	return err == nil && !lacks[live.Failovers]
}

// abruptly returns the kinds with backend.Options.Abrupt. A leader that hands over its role costs no lease, so
// surviving that would say nothing of a ttl.
func abruptly(kinds []backend.Kind) []backend.Kind {
	kinds = slices.Clone(kinds)
	for i, k := range kinds {
		if k.Open != nil {
			kinds[i].Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
				o.Abrupt = true
				return k.Open(ctx, o)
			}
		}
	}
	return kinds
}

// noteNoStoreFailover says, for an application on a cluster, that the figures leave the store's failover out.
func (b *benchmark) noteNoStoreFailover(t Target) {
	if t.storeFailsOver() {
		b.Notef("Not measured: the store's own failover, which locksim probe tries.")
	}
}

// A storeTally has the outcomes of the store's failovers. Each counts once, however many locks it has cost.
type storeTally struct {
	// outages has the length of each.
	outages tally
	// losses is the number of those in which a holder lost a lock.
	losses int
}

// storeMetrics returns the figures of n failovers of the store, which are none if n is 0.
func storeMetrics(n, losses int) []result.Metric {
	if n == 0 {
		return nil
	}
	return []result.Metric{
		{Name: result.StoreFailoversName, Unit: "failovers", Value: float64(n)},
		{Name: result.StoreLossesName, Unit: "failovers", Value: float64(losses), Better: result.LowerIsBetter},
	}
}

func (s *storeTally) metrics() []result.Metric { return storeMetrics(s.outages.count(), s.losses) }

// storeFailover stops the store's leader while each of the holders has several locks, and adds the length of the
// outage to t. It reports whether a holder has lost a lock.
func (s *session) storeFailover(holders []int, waiter int, t *tally) (lost bool, err error) {
	batches := make([]*batch, len(holders))
	errs := make([]error, len(holders))
	s.runConcurrently(len(holders), func(i int) { batches[i], errs[i] = s.newBatch(holders[i], waiter, survivalLocks, s.callLimit()) })
	if err = cmp.Or(errs...); err == nil {
		lost, err = s.throughElection(batches, t)
	}
	for _, b := range batches {
		b.harmed = lost
		_, endErr := b.end(t)
		err = cmp.Or(err, endErr)
	}
	return lost, cmp.Or(s.Err(), err)
}

// throughElection is the part of storeFailover in which the batches are held.
func (s *session) throughElection(batches []*batch, t *tally) (lost bool, err error) {
	defer s.startStopwatch(t)()
	s.Sleep(s.Random(s.RenewEvery))
	// The outage counts from here, because the fault of a pair of servers returns only when it has promoted the second.
	began := s.Now()
	restore, err := s.inject(fault.Fault{Effect: fault.StoreFailover, Target: fault.Store}, nil)
	if err != nil {
		return false, err
	}
	var tries []*executor.Acquisition
	var locks []string
	granted := func() bool { return slices.ContainsFunc(tries, (*executor.Acquisition).Granted) }
	for s.Err() == nil && !granted() && s.Now()-began < electionLimit {
		locks = append(locks, s.NewLock())
		tries = append(tries, s.Acquire(batches[len(tries)%len(batches)].holder, locks[len(tries)]))
		s.Until(electionPoll, granted)
	}
	outage, recovered := s.Now()-began, granted()
	// A client may know only the server that has died, so that one comes back as soon as another leads.
	err = restore()
	s.runConcurrently(len(tries), func(i int) { _ = tries[i].Release(s.callLimit()) })
	t.checkExclusion(s, locks...)
	// As after any outage, wait long enough for a lease that is no longer renewed to expire.
	lost = s.Until(s.leaseSpan(), func() bool { return slices.ContainsFunc(batches, (*batch).taken) }) ||
		slices.ContainsFunc(batches, func(b *batch) bool { return !b.keepsAll() })
	switch err = cmp.Or(s.Err(), err); {
	case err != nil:
		return false, err
	case recovered:
		t.add(outage)
	default:
		t.addStuck(electionLimit)
	}
	return lost, nil
}

// storeFailovers measures the cell of fault.StoreFailover, for as long as inTime allows.
func (f *failer) storeFailovers(inTime func() bool, t *tally) (err error) {
	var holders []int
	for i := range min(storeHolders, f.c.Parallel) {
		holders = append(holders, 2*i+holder)
	}
	losses := 0
	for err == nil && t.stuck == 0 && t.count() < f.storeSamples && inTime() {
		f.showProgress(t.count() * f.c.Samples / f.storeSamples)
		var lost bool
		if lost, err = f.storeFailover(holders, waiter, t); lost {
			losses++
		}
	}
	t.metrics = storeMetrics(t.count(), losses)
	return err
}

// storeAnswer returns the sentences, each after a space, that say which ttls of a Failover result survive the
// store's failover. It returns "" if that was not measured.
func storeAnswer(cells []result.Cell) string {
	var ttls []string
	tried, losses := map[string]int{}, map[string]int{}
	var longest int64
	for _, c := range cells {
		ttl, n := c.Label(result.TTLLabel), int(c.Value(result.StoreFailoversName))
		if n == 0 {
			continue
		}
		if c.Overloaded {
			return " Whether a lease survives the store's own failover is unknown (overloaded host)."
		}
		if tried[ttl] == 0 {
			ttls = append(ttls, ttl)
		}
		tried[ttl] += n
		losses[ttl] += int(c.Value(result.StoreLossesName))
		longest = max(longest, c.Distribution().Max)
	}
	if len(ttls) == 0 {
		return ""
	}
	var outcomes []string
	for _, ttl := range ttls {
		outcomes = append(outcomes, "ttl "+ttl+" "+survival(tried[ttl], losses[ttl]))
	}
	return " When the store failed over, " + list(outcomes) + "." + longestOutage(time.Duration(longest))
}

// survival says how a ttl has done in n failovers of the store.
func survival(n, losses int) string {
	if losses > 0 {
		return fmt.Sprintf("lost leases %d of %s", losses, humanize.Counted(n, "time"))
	}
	return fmt.Sprintf("survived %d of %s", n, humanize.Counted(n, "time"))
}

// longestOutage returns a sentence after a space, or "" if d is 0.
func longestOutage(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return " The store granted no lock for up to " + duration(d) + "."
}

// tryStoreFailovers fills in set.store, if the store has a failover and the lock has renewals for it to disturb.
func (t *tuner) tryStoreFailovers(ctx context.Context, set *setting) error {
	n := t.ahead.storeRounds
	if n == 0 || !set.renews {
		return nil
	}
	t.ahead.searches, t.ahead.finalRounds, t.ahead.storeRounds = nil, 0, 0
	return t.run(ctx, t.c.with(set.ttl, Renewal{Every: set.renew}), storeHolders+1, nil, func(s *session) error {
		end, err := s.disturb(t.c.Network)
		if err != nil {
			return err
		}
		defer end()
		for round := 0; round < n && err == nil && set.store.outages.stuck == 0; round++ {
			err = t.playRound(set.ttl, "failover of the store", round, n, func() error {
				lost, err := s.storeFailover(upTo(storeHolders), storeHolders, &set.store.outages)
				if lost {
					set.store.losses++
				}
				return err
			})
		}
		return err
	})
}

// describeStore returns the sentences, each after a space, that say whether s survives the store's failover. It
// returns "" if that was not measured.
func (s *setting) describeStore() string {
	outages := &s.store.outages
	if outages.count() == 0 {
		return ""
	}
	text := " When the store failed over, it " + survival(outages.count(), s.store.losses) + "."
	if outages.stuck > 0 {
		return text + " Once, the store granted no lock within " + duration(outages.stuckAfter) + "."
	}
	longest := slices.Max(outages.samples)
	text += longestOutage(longest)
	// Whether a failover costs a lease is a matter of chance, so a few that were survived promise less than the search.
	if longest > s.survivableOutage {
		text += fmt.Sprintf(" To allow for that, ask for --survive %s.", (longest + time.Second).Truncate(time.Second))
	}
	return text
}
