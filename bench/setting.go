package bench

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// setting is a lease setting, and what it gives. A negative duration was not measured.
type setting struct {
	ttl, renew time.Duration
	// predicted is set if nothing was measured, and partial if the measurement was cut short.
	predicted, partial bool
	// renews reports whether the lock is renewed, and renewedEvery how often the holder was seen to send
	// requests, or 0.
	renews       bool
	renewedEvery time.Duration
	// failover is the slowest of the failovers.
	failover  time.Duration
	failovers tally
	// partition and pause are the longest that cost a holder no lock.
	partition, pause search
	// skew is the greatest clock skew that did no harm.
	skew search
	// requests is the rate per hour, of a holder and one waiter; 0 if the lock sends none.
	requests float64
	// silent reports that the holder sent at most one request in two ttl.
	silent bool
	// undisturbed has the checks of the trials without a fault.
	undisturbed tally
}

// survives returns the longest outage of either kind that a holder survives, or a negative duration.
func (s *setting) survives() time.Duration {
	switch {
	case s.partition.skipped != nil:
		return s.pause.result()
	case s.pause.skipped != nil:
		return s.partition.result()
	}
	return min(s.partition.result(), s.pause.result())
}

// search narrows down the size of a fault at which a lock begins to fail.
type search struct {
	// passed is the greatest size that did no harm, and failed the least that did, or 0 if none has.
	passed, failed time.Duration
	skipped        error // why the fault cannot be injected
	tally
}

func (s *search) result() time.Duration {
	if s.skipped != nil || s.passed == 0 && s.failed == 0 {
		return -1
	}
	return s.passed
}

// next returns n sizes that divide the range that is still open, which ends at limit. If need lies in that
// range, it is one of them.
func (s *search) next(n int, limit, need time.Duration) (sizes []time.Duration) {
	high := cmp.Or(s.failed, limit)
	for i := range n {
		sizes = append(sizes, (s.passed + (high-s.passed)*time.Duration(i+1)/time.Duration(n+1)).Round(time.Millisecond))
	}
	if s.passed < need && need < high {
		nearest := slices.MinFunc(sizes, func(a, b time.Duration) int { return cmp.Compare((a - need).Abs(), (b - need).Abs()) })
		sizes[slices.Index(sizes, nearest)] = need
	}
	return sizes
}

// record notes the outcomes of ascending sizes. A size that passed counts only if all smaller ones did.
func (s *search) record(sizes []time.Duration, passed []bool) {
	for i, size := range sizes {
		if !passed[i] {
			s.failed = size
			return
		}
		s.passed = size
	}
}

// The clients that measure a setting. All kinds of trials run side by side, and each has holders of its own.
const (
	skewHolder, skewWaiter         = 0, 1
	requestHolder, requestWaiter   = 2, 3
	failoverHolder, commonWaiter   = 4, 5
	partitionHolders, pauseHolders = 6, partitionHolders + searchWidth
	cutOffHolder                   = pauseHolders + searchWidth
	settingClients                 = cutOffHolder + 1
)

const (
	// A search tries searchWidth lengths in each of searchRounds, which finds a length to a sixteenth of the ttl.
	searchWidth, searchRounds = 3, 2
	// survivalLocks is the number of locks that must all survive. One is at the worst phase; the others are at
	// different ones, in case the library's backoff makes another phase worse.
	survivalLocks = 4
	// maxSkewTTLs is the greatest clock skew that is tried. A lock that trusts wall clocks breaks below two ttl.
	maxSkewTTLs = 4
	// skewRounds finds the skew that breaks a lock to an eighth of the ttl.
	skewRounds = 6
)

// measureSetting measures what a setting gives under the given network conditions. known is an earlier
// measurement of the lock, or nil. survive is a length of an outage that should be among those tried.
func (b *benchmark) measureSetting(ctx context.Context, t Target, network Faults, known *setting, survive time.Duration) (*setting, error) {
	set := &setting{failover: -1}
	err := b.run(ctx, t, settingClients, []int{skewHolder, skewWaiter}, func(s *session) (err error) {
		set.ttl, set.renew = s.TTL, s.RenewEvery
		parallel, err := s.parallel(2 * maxParallel)
		if err != nil {
			return err
		}
		parallel = max(parallel/2, minParallel) // the other trials need the rest
		if known != nil {
			set.renews = known.renews
		} else if set.renews, err = s.calibrate(&set.undisturbed); err != nil {
			return err
		}
		set.partition.skipped, set.pause.skipped = s.canInject(Partition), s.canInject(Pause)
		if !set.renews {
			set.partition.skipped, set.pause.skipped = errNotRenewed, errNotRenewed
		}
		set.skew.skipped = s.supported(conditions{{ClockSkew: s.TTL}})
		end, err := s.disturb(network)
		if err != nil {
			return err
		}
		defer end()
		for round := 0; round < searchRounds || set.skew.failed > 0 && round < skewRounds; round++ {
			t.progress("ttl %s, round %d", s.TTL, round+1)
			if err := s.tuneRound(set, round, parallel, survive); err != nil {
				return err
			}
		}
		return nil
	})
	if len(set.failovers.samples) > 0 && set.failovers.stuck == 0 {
		set.failover = slices.Max(set.failovers.samples)
	}
	if set.partial = err != nil; set.partial {
		set.requests, set.renewedEvery = 0, 0
	}
	return set, err
}

// calibrate is like renews, and also lets some clients contend for a lock, which no other trial does.
func (s *session) calibrate(t *tally) (renews bool, err error) {
	const clients, samples = 4, 200
	a := &acquirer{session: s, limit: s.patience()}
	a.bursts(clients, s.newWindow(samples, s.TTL, Faults{}), t)
	return s.renews(t)
}

var errNotRenewed = errors.New("the lock is not renewed")

// tuneRound runs one trial of each kind, side by side. Holders are replaced only when all trials have ended,
// because starting a process would disturb the others.
func (s *session) tuneRound(set *setting, round, parallel int, survive time.Duration) error {
	var trials []func() (*batch, *tally, error)
	var record []func()
	try := func(x *search, sizes []time.Duration, trial func(i int, size time.Duration) (*batch, bool, error)) {
		if x.skipped != nil {
			return
		}
		passed := make([]bool, len(sizes))
		for i, size := range sizes {
			trials = append(trials, func() (b *batch, _ *tally, err error) {
				b, passed[i], err = trial(i, size)
				return b, &x.tally, err
			})
		}
		record = append(record, func() { x.record(sizes, passed) })
	}
	if round < searchRounds {
		try(&set.partition, set.partition.next(searchWidth, s.TTL, survive), func(i int, d time.Duration) (*batch, bool, error) {
			return s.survival(partitionHolders+i, fault.Partition, fault.TargetedPartition, d)
		})
		try(&set.pause, set.pause.next(searchWidth, s.TTL, survive), func(i int, d time.Duration) (*batch, bool, error) {
			return s.survival(pauseHolders+i, fault.Pause, fault.TargetedPause, d)
		})
		trials = append(trials, func() (*batch, *tally, error) {
			return nil, nil, s.countRequests(set)
		})
		if set.failovers.stuck == 0 {
			trials = append(trials, func() (*batch, *tally, error) {
				// A renewal is one write, or the third request after a conflict and a read.
				b, err := s.powerLoss(set.renews, parallel, 1+2*round, &set.failovers)
				return b, &set.failovers, err
			})
		}
	}
	skews := set.skew.next(1, 0, 0)
	if round == 0 && set.partition.skipped == nil {
		// The search stays below the ttl, but a holder that stops too late overlaps only after it.
		trials = append(trials, func() (*batch, *tally, error) {
			b, err := s.cutOff()
			return b, &set.partition.tally, err
		})
	}
	if round == 0 {
		skews = []time.Duration{maxSkewTTLs * s.TTL}
	}
	if round == 0 || set.skew.failed > 0 {
		try(&set.skew, skews, func(_ int, d time.Duration) (*batch, bool, error) { return s.skewTrial(set, d) })
	}

	batches, tallies, errs := make([]*batch, len(trials)), make([]*tally, len(trials)), make([]error, len(trials))
	// The renewal timer of a released lock may still be running, and would give the next one extra renewals.
	s.Sleep(s.RenewEvery + s.PollEvery/2)
	end := s.timing(&set.undisturbed)
	s.each(len(trials), func(i int) { batches[i], tallies[i], errs[i] = trials[i]() })
	end()
	s.each(len(trials), func(i int) {
		if b := batches[i]; b != nil {
			_, err := b.end(tallies[i])
			errs[i] = cmp.Or(errs[i], err)
		}
	})
	if err := cmp.Or(s.Err(), cmp.Or(errs...)); err != nil {
		return err
	}
	for _, f := range record {
		f()
	}
	return nil
}

// survival reports whether a holder keeps its locks through a fault of length d that begins just as it sends a
// renewal, which is the worst moment.
func (s *session) survival(client int, plain, targeted fault.Kind, d time.Duration) (b *batch, survived bool, err error) {
	if b, err = s.newBatch(client, commonWaiter, survivalLocks, s.patience()); err != nil {
		return b, false, err
	}
	heal, began, err := b.injectAtRequest(plain, targeted, fault.Selector{Moment: fault.Sent, Nth: 1})
	if err != nil {
		return b, false, err
	}
	s.Sleep(began + d - s.Now())
	if err := heal(); err != nil {
		return b, false, err
	}
	// A renewal that was held back may be the last one: wait until its lease would have ended.
	survived = !s.Until(s.leaseSpan(), b.taken) && b.keepsAll()
	b.harmed = !survived
	return b, survived, nil
}

// cutOff partitions a holder until the waiter has its locks, and asks it at that moment whether it still holds them.
func (s *session) cutOff() (*batch, error) {
	b, err := s.newBatch(cutOffHolder, commonWaiter, survivalLocks, s.patience())
	if err != nil {
		return b, err
	}
	b.settle()
	heal, err := s.Inject(fault.Fault{Kind: fault.Partition, Target: cutOffHolder}, nil)
	if err != nil {
		return b, err
	}
	b.harmed = true
	s.each(len(b.locks), func(i int) {
		if s.Until(2*s.TTL, b.awaited[i].Granted) {
			b.held[i].Check(s.PollEvery)
		}
	})
	return b, heal()
}

// powerLoss measures failovers after the holder's machine vanishes just after a renewal. That is the worst
// case: nothing closes its connections, and all of the lease is left. The renewal is taken to be its nth request.
func (s *session) powerLoss(renews bool, n, nth int, t *tally) (*batch, error) {
	b, err := s.newBatch(failoverHolder, commonWaiter, n, s.patience())
	if err != nil {
		return b, err
	}
	heal, began := func() error { return nil }, time.Duration(0)
	if renews {
		b.settle()
	}
	kept := b.kept()
	switch {
	case s.canInject(Partition) != nil:
	case renews:
		heal, began, err = b.injectAtRequest(fault.Partition, fault.TargetedPartition, fault.Selector{Moment: fault.Applied, Nth: nth})
	default:
		heal, err = s.Inject(fault.Fault{Kind: fault.Partition, Target: failoverHolder}, nil)
	}
	if err != nil {
		return b, err
	}
	began = cmp.Or(began, s.Now())
	restart, err := s.Inject(fault.Fault{Kind: fault.Crash, Target: failoverHolder}, nil)
	if err != nil {
		return b, errors.Join(err, heal())
	}
	_, err = b.takeOver(kept, began, heal, t)
	b.restart = restart
	return b, err
}

// skewTrial reports whether a holder is left alone by a waiter whose wall clock is ahead of its own by d. It
// ends its batch, since it needs the checker's verdict.
func (s *session) skewTrial(set *setting, d time.Duration) (_ *batch, harmless bool, err error) {
	end, err := s.disturb(Faults{ClockSkew: d}, skewHolder, skewWaiter)
	if err != nil {
		return nil, false, err
	}
	defer end()
	b, err := s.newBatch(skewHolder, skewWaiter, 1, s.patience())
	hold := s.leaseSpan()
	if !set.renews {
		hold = s.TTL * 9 / 10
	}
	// A holder that must ask the server to learn of a loss never overlaps, but has been robbed all the same.
	robbed := err == nil && s.Until(hold, b.taken) && b.held[0].Valid()
	overlaps, endErr := b.end(&set.skew.tally)
	return nil, !robbed && overlaps == 0, cmp.Or(err, endErr)
}

// countRequests adds one round's share of the request rate of an undisturbed holder and its waiter.
func (s *session) countRequests(set *setting) error {
	b, err := s.newBatch(requestHolder, requestWaiter, 1, s.patience())
	if err != nil {
		_, _ = b.end(&set.undisturbed)
		return err
	}
	s.Sleep(s.PollEvery / 2) // past the requests of the waiter's arrival
	from, span := s.Now(), 2*s.TTL
	if !set.renews {
		span = s.TTL * 3 / 4
	}
	s.Sleep(span)
	gap := s.PollEvery / 4
	sent := s.Requests(requestHolder, from)
	set.silent = len(sent) <= 1
	holder, every := requestRate(sent, span, gap)
	waiter, _ := requestRate(s.Requests(requestWaiter, from), span, gap)
	set.requests, set.renewedEvery = set.requests+(holder+waiter)/searchRounds, every
	_, err = b.end(&set.undisturbed) // now, before a lease that is not renewed ends
	return err
}

// requestRate returns the rate per hour of requests that were sent within span, and their period. Requests that
// follow each other within gap form a burst, such as the read and the write of one renewal. Counting from the
// start of the first burst to the start of the last gives the exact rate of a periodic client.
func requestRate(requests []wire.Request, span, gap time.Duration) (perHour float64, period time.Duration) {
	var starts []int
	for i, r := range requests {
		if i == 0 || r.Sent-cmp.Or(requests[i-1].Answered, requests[i-1].Sent) > gap {
			starts = append(starts, i)
		}
	}
	if len(starts) < 3 {
		return float64(len(requests)) / span.Hours(), 0
	}
	first, last := starts[1], starts[len(starts)-1] // the span may have begun within a burst
	between := requests[last].Sent - requests[first].Sent
	return float64(last-first) / between.Hours(), between / time.Duration(len(starts)-2)
}
