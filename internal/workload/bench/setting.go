package bench

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// outages are the ways in which a holder loses touch with the server for a while. It must survive them.
var outages = [...]fault.Effect{fault.Hold, fault.Partition, fault.Disconnect, fault.Pause}

// setting is a lease setting, and what it gives.
type setting struct {
	ttl, renew time.Duration
	uses       []Use
	// failover and survives are the figures of the advice. They include the margin, hold for all uses and outages,
	// and are negative if they are unknown.
	failover, survives time.Duration
	// partial is set if the measurement was cut short.
	partial bool
	// renews reports whether the lock is renewed, and renewedEvery how often the holder was seen to send
	// requests, or 0.
	renews       bool
	renewedEvery time.Duration
	// parallel is the number of failovers in a round.
	parallel  int
	failovers tally
	// outages has the longest outage of each kind that cost a holder no lock, and skew the greatest harmless skew.
	outages [len(outages)]search
	skew    search
	// requests is the rate per hour, of a holder and one waiter; 0 if the lock sends none.
	requests float64
	// silent reports that the holder sent at most one request in two ttl.
	silent bool
	// undisturbed has the checks of the trials without a fault, and the stalls of the host.
	undisturbed tally
}

func (s *setting) partition() *search { return &s.outages[1] }

// slowest returns the slowest failover, or -1 if there was none or one did not end.
func (s *setting) slowest() time.Duration {
	if len(s.failovers.samples) == 0 || s.failovers.stuck > 0 {
		return -1
	}
	return slices.Max(s.failovers.samples)
}

// reserve returns the greatest Reserve of the uses.
func (s *setting) reserve() (d time.Duration) {
	for _, u := range s.uses {
		d = max(d, u.Reserve)
	}
	return d
}

// outagesWhere returns the names of the outages whose search satisfies f.
func (s *setting) outagesWhere(f func(*search) bool) (names []string) {
	for i, o := range outages {
		if f(&s.outages[i]) {
			names = append(names, string(o))
		}
	}
	return names
}

// setFigures derives failover and survives from the measurements.
func (s *setting) setFigures() {
	s.failover, s.survives = withMargin(s.slowest()), -1
	for i := range s.outages {
		passed := s.outages[i].passed()
		d := withoutMargin(max(0, passed-s.reserve()))
		if passed >= 0 && (s.survives < 0 || d < s.survives) {
			s.survives = d
		}
	}
}

// search finds the size of a fault at which a lock begins to fail.
type search struct {
	passes  []time.Duration // the sizes that did no harm
	failed  time.Duration   // the least size that did, or 0
	skipped error           // why the fault cannot be injected
	tally
}

// passed returns the greatest harmless size below the least harmful one, or -1 if no size was tried.
func (s *search) passed() time.Duration {
	greatest := time.Duration(-1)
	if s.failed > 0 {
		greatest = 0
	}
	for _, size := range s.passes {
		if s.failed == 0 || size < s.failed {
			greatest = max(greatest, size)
		}
	}
	return greatest
}

// next returns n sizes that divide the open range, which ends at limit. If need is in that range, it replaces the
// nearest of them.
func (s *search) next(n int, limit, need time.Duration) (sizes []time.Duration) {
	low, high := max(0, s.passed()), cmp.Or(s.failed, limit)
	step := (high - low) / time.Duration(n+1)
	for i := range n {
		sizes = append(sizes, (low + step*time.Duration(i+1)).Round(time.Millisecond))
	}
	if low < need && need < high {
		nearest := int((need - low + step/2) / step)
		sizes[min(max(nearest, 1), n)-1] = need
	}
	return sizes
}

// trial is one experiment of a round. The caller ends the batch that run returns, if any, and checks it for tally.
type trial struct {
	tally *tally
	run   func() (*batch, error)
}

// trial returns a trial that tries one size, and records the outcome.
func (s *search) trial(size time.Duration, try func() (b *batch, harmless bool, err error)) trial {
	return trial{&s.tally, func() (*batch, error) {
		b, harmless, err := try()
		s.update(func() {
			switch {
			case errors.Is(err, errors.ErrUnsupported):
				s.skipped, err = err, nil
			case err != nil:
			case harmless:
				s.passes = append(s.passes, size)
			default:
				s.failed = min(size, cmp.Or(s.failed, size))
			}
		})
		return b, err
	}}
}

// The clients that measure a setting. The trials of a round run concurrently, so each has its own holder.
const (
	skewHolder, skewWaiter       = 0, 1
	requestHolder, requestWaiter = 2, 3
	failoverHolder, commonWaiter = 4, 5
	cutOffHolder, outageHolders  = 6, 7
	settingClients               = outageHolders + len(outages)*searchWidth
)

const (
	// A search tries searchWidth lengths in each of searchRounds, which finds a length to a 27th of the ttl. Each
	// length takes a process, and many JVMs cannot start at once on a small host.
	searchWidth, searchRounds = 2, 3
	// survivalLocks is the number of locks that must all survive. One is at the worst phase; the others are at
	// different ones, in case the library's backoff makes another phase worse.
	survivalLocks = 4
	// maxSkewTTLs is the greatest clock skew that is tried. A lock that trusts wall clocks breaks below two ttl.
	maxSkewTTLs = 4
	// skewRounds finds the skew that breaks a lock to an eighth of the ttl.
	skewRounds = 6
)

// prepare finds out which trials are possible. known is an earlier measurement of the lock, or nil.
func (s *session) prepare(set, known *setting) error {
	parallel, err := s.parallel(2 * maxParallel)
	if err != nil {
		return err
	}
	set.parallel = max(parallel/2, minParallel) // the other trials need the rest
	set.skew.skipped = s.supported(clockSkew(s.TTL)...)
	if known != nil {
		set.renews = known.renews
		return nil
	}
	// No other trial lets clients contend for a free lock.
	const clients, samples = 4, 200
	a := &acquirer{session: s, limit: s.callLimit()}
	a.bursts(clients, s.newWindow(samples, s.TTL, nil), &set.undisturbed)
	set.renews, err = s.renews(&set.undisturbed)
	return err
}

// searchTrials returns the trials of one round. need is a length of an outage that should be among those tried.
func (s *session) searchTrials(set *setting, round int, need time.Duration) (trials []trial) {
	if round < searchRounds {
		trials = s.outageTrials(set, func(x *search) []time.Duration { return x.next(searchWidth, s.TTL, need) })
		trials = append(trials, trial{run: func() (*batch, error) { return nil, s.countRequests(set) }})
		if set.failovers.stuck == 0 {
			trials = append(trials, s.failoverTrial(set, round))
		}
	}
	if round == 0 && set.renews && s.canInject(fault.Partition) == nil {
		// The search stays below the ttl, but a holder that stops too late overlaps only after it.
		trials = append(trials, trial{&set.partition().tally, s.cutOff})
	}
	skew := maxSkewTTLs * s.TTL
	if set.skew.failed > 0 {
		skew = set.skew.next(1, 0, 0)[0]
	}
	if set.skew.skipped == nil && (round == 0 || set.skew.failed > 0) {
		trials = append(trials, set.skew.trial(skew, func() (*batch, bool, error) { return s.skewTrial(set, skew) }))
	}
	return trials
}

// outageTrials returns a trial for each kind of outage and each of its lengths, of which there are searchWidth.
func (s *session) outageTrials(set *setting, lengths func(*search) []time.Duration) (trials []trial) {
	for i, o := range outages {
		x := &set.outages[i]
		if !set.renews || x.skipped != nil {
			continue
		}
		for j, d := range lengths(x) {
			client := outageHolders + i*searchWidth + j
			trials = append(trials, x.trial(d, func() (*batch, bool, error) { return s.survival(client, o, d) }))
		}
	}
	return trials
}

func (s *session) failoverTrial(set *setting, round int) trial {
	// A renewal is one write, or the third request after a conflict and a read.
	nth := 1 + 2*(round%2)
	return trial{&set.failovers, func() (*batch, error) {
		return s.powerLoss(set.renews, set.parallel, nth, &set.failovers)
	}}
}

// runRound runs trials concurrently. It replaces holders only when all have ended, because starting a process
// would disturb the others.
func (s *session) runRound(set *setting, trials []trial) error {
	// The renewal timer of a released lock may still be running, and would give the next one extra renewals.
	s.Sleep(s.RenewEvery + s.PollEvery/2)
	batches, errs := make([]*batch, len(trials)), make([]error, len(trials))
	end := s.timing(&set.undisturbed)
	s.each(len(trials), func(i int) { batches[i], errs[i] = trials[i].run() })
	end()
	s.each(len(trials), func(i int) {
		if b := batches[i]; b != nil {
			_, err := b.end(trials[i].tally)
			errs[i] = cmp.Or(errs[i], err)
		}
	})
	return cmp.Or(s.Err(), cmp.Or(errs...))
}

// survival reports whether a holder keeps its locks through an outage of length d that begins just as it sends a
// renewal, which is the worst moment.
func (s *session) survival(client int, o fault.Effect, d time.Duration) (b *batch, survived bool, err error) {
	b, err = s.newBatch(client, commonWaiter, survivalLocks, s.callLimit())
	if err != nil {
		return b, false, err
	}
	heal, began, err := b.beginAtRequest(o, fault.Trigger{Moment: fault.Before, Nth: 1})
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
	return b, survived, s.Err()
}

// cutOff partitions a holder until the waiter has its locks, and asks it at that moment whether it still holds them.
func (s *session) cutOff() (*batch, error) {
	b, err := s.newBatch(cutOffHolder, commonWaiter, survivalLocks, s.callLimit())
	if err != nil {
		return b, err
	}
	b.settle()
	heal, err := s.Inject(fault.Fault{Effect: fault.Partition, Target: cutOffHolder}, nil)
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
	b, err := s.newBatch(failoverHolder, commonWaiter, n, s.callLimit())
	if err != nil {
		return b, err
	}
	heal, began := func() error { return nil }, time.Duration(0)
	if renews {
		b.settle()
	}
	kept := b.kept()
	switch {
	case s.canInject(fault.Partition) != nil:
	case renews:
		heal, began, err = b.beginAtRequest(fault.Partition, fault.Trigger{Moment: fault.Applied, Nth: nth})
	default:
		heal, err = s.Inject(fault.Fault{Effect: fault.Partition, Target: failoverHolder}, nil)
	}
	if err != nil {
		return b, err
	}
	began = cmp.Or(began, s.Now())
	restart, err := s.Inject(fault.Fault{Effect: fault.Crash, Target: failoverHolder}, nil)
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
	end, err := s.disturb(clockSkew(d), skewHolder, skewWaiter)
	if err != nil {
		return nil, false, err
	}
	defer end()
	b, err := s.newBatch(skewHolder, skewWaiter, 1, s.callLimit())
	hold := s.leaseSpan()
	if !set.renews {
		hold = s.TTL * 9 / 10
	}
	// A holder that must ask the server to learn of a loss never overlaps, but has been robbed all the same.
	robbed := err == nil && s.Until(hold, b.taken) && b.held[0].Valid()
	overlaps, endErr := b.end(&set.skew.tally)
	return nil, !robbed && overlaps == 0, cmp.Or(s.Err(), err, endErr)
}

// countRequests adds one round's share of the request rate of an undisturbed holder and its waiter.
func (s *session) countRequests(set *setting) error {
	b, err := s.newBatch(requestHolder, requestWaiter, 1, s.callLimit())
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
