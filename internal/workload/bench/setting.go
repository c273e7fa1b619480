package bench

// This file measures one lease setting, which is a ttl and a renewal interval, for Tune (see
// tune.go). It finds the failover time, the longest outage that a holder survives, the greatest
// clock skew that the lock tolerates, and the rate of requests. Clock skew is a difference between
// the clients' wall clocks.
//
// The measurement proceeds in rounds. A round runs several experiments, called trials, at the same
// time, each on a batch of locks (see batch.go). The outcomes of one round decide which lengths of
// outage and which skew the next round tries.

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// outages lists the ways in which a holder can lose touch with the server for a while: its messages
// are held back, they are dropped, its connections are reset, or its process is paused. A holder
// survives an outage if it still has its locks afterwards.
var outages = [...]fault.Effect{fault.Hold, fault.Partition, fault.Disconnect, fault.Pause}

// A setting is a ttl and a renewal interval, together with what has been measured with them.
type setting struct {
	// ttl and renew are the ttl and the renewal interval that the lock is asked to use.
	ttl, renew time.Duration
	// uses lists the ways to run the lock with this setting; see TuneConfig.Uses.
	uses []Use

	// "failover" is the failover time that Tune reports to the user: the slowest measured failover
	// plus the safety margin (marginPercent). It is negative if it is unknown.
	failover time.Duration
	// "survives" is the longest survivable outage that Tune reports to the user, with the safety
	// margin subtracted. It applies to every kind of outage that was tried, and to every Use. It is
	// negative if it is unknown.
	survives time.Duration

	// partial reports that an error or an interruption cut the measurement short.
	partial bool
	// renews reports whether the lock renews its leases.
	renews bool
	// renewedEvery is the interval at which an undisturbed holder was seen to send requests, or 0
	// if it sent too few to tell.
	renewedEvery time.Duration
	// parallel is the number of locks in a failover trial. Each lock gives one sample.
	parallel int
	// failovers has the measured failover times.
	failovers tally
	// outages[i] is the search for the longest survivable outage of one kind. The kinds are in the
	// same order as in the package variable "outages".
	outages [len(outages)]search
	// skew is the search for the greatest harmless difference between the clients' wall clocks.
	skew search
	// requests is the number of requests per hour that a holder and one waiter send for one lock.
	requests float64
	// "silent" is set if the holder sent at most one request while countRequests watched it. Such a
	// holder may have kept its lock without renewing it, which suggests that the lock uses a much
	// longer ttl than it was given; see series.checkTTL.
	silent bool
	// undisturbed is the tally of the trials that inject no fault, and records whether mutual
	// exclusion held in them. The host's stalls during all rounds are added to this tally too.
	undisturbed tally
}

// partition returns the search for outages of the kind fault.Partition.
func (s *setting) partition() *search { return &s.outages[1] }

// slowest returns the time of the slowest failover. It returns -1 if no failover was measured, or
// if a waiter never got its lock.
func (s *setting) slowest() time.Duration {
	if len(s.failovers.samples) == 0 || s.failovers.stuck > 0 {
		return -1
	}
	return slices.Max(s.failovers.samples)
}

// "reserve" returns the greatest Use.Reserve in s.uses, or 0 if s.uses is empty. A Reserve is how
// much sooner a Use gives up during an outage than the lock itself does.
func (s *setting) reserve() (d time.Duration) {
	for _, u := range s.uses {
		d = max(d, u.Reserve)
	}
	return d
}

// outagesWhere returns the names of the kinds of outage whose search satisfies f.
func (s *setting) outagesWhere(f func(*search) bool) (names []string) {
	for i, o := range outages {
		if f(&s.outages[i]) {
			names = append(names, string(o))
		}
	}
	return names
}

// setFigures computes s.failover and s.survives from the measurements. s.survives is based on the
// kind of outage that the holder tolerated least well.
func (s *setting) setFigures() {
	s.failover = withMargin(s.slowest())
	s.survives = -1
	for i := range s.outages {
		passed := s.outages[i].passed()
		d := withoutMargin(max(0, passed-s.reserve()))
		if passed >= 0 && (s.survives < 0 || d < s.survives) {
			s.survives = d
		}
	}
}

// A search looks for the size at which a fault begins to harm a lock. The size is the length of an
// outage or the amount of clock skew. Each round narrows the range between the greatest harmless
// size and the least harmful size.
type search struct {
	// passes lists the sizes that did no harm.
	passes []time.Duration
	// failed is the least size that did harm, or 0 if no size has done harm.
	failed time.Duration
	// skipped is the reason why the fault cannot be injected, or nil if it can.
	skipped error
	// tally records whether mutual exclusion held in the search's trials. Its mutex also guards
	// the fields above while trials run.
	tally
}

// passed returns the greatest size that did no harm. It returns 0 if the least size that was tried
// did harm, and -1 if no size was tried.
func (s *search) passed() time.Duration {
	greatest := time.Duration(-1)
	if s.failed > 0 {
		greatest = 0
	}
	for _, size := range s.passes {
		// A size of s.failed or more can have been harmless only by luck.
		if s.failed == 0 || size < s.failed {
			greatest = max(greatest, size)
		}
	}
	return greatest
}

// next returns n sizes to try next. They evenly divide the range from the greatest harmless size to
// the least harmful size. If no size has done harm yet, the range ends at the given limit.
//
// The argument "need" is the size that the user requires the lock to tolerate, or 0.
func (s *search) next(n int, limit, need time.Duration) (sizes []time.Duration) {
	low, high := max(0, s.passed()), cmp.Or(s.failed, limit)
	step := (high - low) / time.Duration(n+1)
	for i := range n {
		sizes = append(sizes, (low + step*time.Duration(i+1)).Round(time.Millisecond))
	}
	// Test the required size directly, in place of the size that is nearest to it.
	if low < need && need < high {
		nearest := int((need - low + step/2) / step)
		sizes[min(max(nearest, 1), n)-1] = need
	}
	return sizes
}

// A trial is one experiment in a round; see session.runRound.
type trial struct {
	// tally records whether mutual exclusion held in the trial's batch. It may be nil for a trial
	// that returns no batch.
	tally *tally
	// run performs the experiment. If it returns a batch, the caller must end the batch, even after
	// an error.
	run func() (*batch, error)
}

// trial returns a trial that calls try(), and records in s whether a fault of the given size was
// harmless. try() must inject that fault. If the fault is not supported, the trial sets s.skipped
// and returns no error.
func (s *search) trial(size time.Duration, try func() (b *batch, harmless bool, err error)) trial {
	return trial{&s.tally, func() (*batch, error) {
		b, harmless, err := try()
		s.update(func() {
			switch {
			case errors.Is(err, errors.ErrUnsupported):
				s.skipped = err
				err = nil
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

// The indexes of the clients that measure a setting. Each trial of a round has its own holder,
// because the trials run at the same time and a fault affects all locks of a client. The names
// skewTrial, powerLoss and so on below are methods of "session".
const (
	// skewHolder and skewWaiter are the clients of skewTrial, which offsets their wall clocks.
	skewHolder, skewWaiter = 0, 1
	// requestHolder and requestWaiter are the clients whose requests countRequests counts.
	requestHolder, requestWaiter = 2, 3
	// failoverHolder is the holder that fails in powerLoss.
	failoverHolder = 4
	// commonWaiter is the waiter in the methods powerLoss, cutOff and survival. These trials can
	// share a waiter because they inject no fault into it.
	commonWaiter = 5
	// cutOffHolder is the holder that cutOff partitions from the server.
	cutOffHolder = 6
	// outageHolders is the number of the first holder that the method survival uses. There are
	// searchWidth such holders for each kind of outage.
	outageHolders = 7
	// settingClients is the total number of clients.
	settingClients = outageHolders + len(outages)*searchWidth
)

const (
	// searchWidth is the number of lengths that one round tries for each kind of outage. It is
	// small because each length needs a holder process of its own, and a small host cannot start
	// many heavy processes, such as JVMs, at once.
	searchWidth = 2
	// searchRounds is the number of rounds that try outages. Each round narrows the range to a
	// third, so three rounds find the longest survivable outage to within a 27th of the ttl.
	searchRounds = 3
	// survivalLocks is the number of locks that a holder has during an outage, all of which it must
	// keep. With several locks, one outage hits each lock at a different point between its
	// renewals. Just before a renewal is normally the worst point, but a library's retry delays can
	// make another point worse.
	survivalLocks = 4
	// maxSkewTTLs is the greatest clock skew that is tried, in multiples of the ttl. It is ample,
	// because a lock that trusts wall clocks breaks at a skew of less than twice the ttl.
	maxSkewTTLs = 4
	// skewRounds is the number of rounds that search for the least harmful skew. The first tries
	// the greatest skew. If the lock breaks, each further round halves the range, down to an eighth
	// of the ttl.
	skewRounds = 6
)

// "prepare" finds out three things that the trials depend on, and stores them in "set": how many
// locks the server can handle, whether clock skew can be injected, and whether the lock renews its
// leases. The argument "known" is a setting that has already been measured for this lock, or nil.
func (s *session) prepare(set, known *setting) error {
	parallel, err := s.parallel(2 * maxParallel)
	if err != nil {
		return err
	}
	// Give the failover trial half of the server's capacity, and leave the rest to the other
	// trials.
	set.parallel = max(parallel/2, minParallel)
	set.skew.skipped = s.supported(clockSkew(s.TTL)...)
	if known != nil {
		// The remaining tests do not depend on the setting, so they need not be repeated.
		set.renews = known.renews
		return nil
	}
	// Check that only one client wins if several clients race for a free lock. The trials do not
	// test this, because their waiters ask only for locks that are held.
	const clients, samples = 4, 200
	a := &acquirer{session: s, limit: s.callLimit()}
	a.bursts(clients, s.newWindow(samples, s.TTL, nil), &set.undisturbed)
	set.renews, err = s.renews(&set.undisturbed)
	return err
}

// searchTrials returns the trials of the given round, which counts from 0. The argument "need" is
// the length of outage that the user requires a holder to survive, or 0; see search.next.
func (s *session) searchTrials(set *setting, round int, need time.Duration) (trials []trial) {
	if round < searchRounds {
		trials = s.outageTrials(set, func(x *search) []time.Duration { return x.next(searchWidth, s.TTL, need) })
		trials = append(trials, trial{run: func() (*batch, error) { return nil, s.countRequests(set) }})
		if set.failovers.stuck == 0 {
			trials = append(trials, s.failoverTrial(set, round))
		}
	}
	if round == 0 && set.renews && s.canInject(fault.Partition) == nil {
		// The outages above are all shorter than the ttl. A holder that gives up its lock too late
		// overlaps with the next holder only in a longer outage, so also try an outage that
		// outlasts the lease.
		trials = append(trials, trial{&set.partition().tally, s.cutOff})
	}
	// The first round tries the greatest skew. If the lock breaks, later rounds bisect the range
	// below it.
	skew := maxSkewTTLs * s.TTL
	if set.skew.failed > 0 {
		skew = set.skew.next(1, 0, 0)[0]
	}
	if set.skew.skipped == nil && (round == 0 || set.skew.failed > 0) {
		trials = append(trials, set.skew.trial(skew, func() (*batch, bool, error) { return s.skewTrial(set, skew) }))
	}
	return trials
}

// outageTrials returns the trials that inject outages. For each kind of outage, the callback is
// given that kind's search, and returns the lengths to try. It must return at most searchWidth
// lengths, because each kind has only that many holders.
func (s *session) outageTrials(set *setting, lengths func(*search) []time.Duration) (trials []trial) {
	for i, o := range outages {
		x := &set.outages[i]
		if !set.renews || x.skipped != nil {
			// The lock has no renewals for an outage to disturb, or this kind cannot be injected.
			continue
		}
		for j, d := range lengths(x) {
			client := outageHolders + i*searchWidth + j
			trials = append(trials, x.trial(d, func() (*batch, bool, error) { return s.survival(client, o, d) }))
		}
	}
	return trials
}

// failoverTrial returns the trial that measures failover times in the given round.
func (s *session) failoverTrial(set *setting, round int) trial {
	// The holder should fail just after a renewal, but which request completes a renewal depends on
	// the lock. Some locks renew with a single write. Others need three requests: a write that
	// conflicts, a read, and a write that succeeds. So the rounds alternate between failing the
	// holder after its next request and after its next three requests.
	nth := 1 + 2*(round%2)
	return trial{&set.failovers, func() (*batch, error) {
		return s.powerLoss(set.renews, set.parallel, nth, &set.failovers)
	}}
}

// runRound runs the trials concurrently. It ends their batches only when all trials have finished,
// because ending a batch may start a new holder process, and the CPU time that the start takes
// would disturb the trials that are still running.
func (s *session) runRound(set *setting, trials []trial) error {
	// Wait until the renewal timers of the previous round's locks have run out. A library may leave
	// a timer running after a release, and the timer would give this round's locks extra renewals.
	s.Sleep(s.RenewEvery + s.PollEvery/2)
	batches := make([]*batch, len(trials))
	errs := make([]error, len(trials))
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

// survival reports whether the given client keeps its locks through an outage of kind o and length
// d. The outage begins just as the client is about to send a renewal. That is the worst moment,
// because the lease is then closest to its expiry. The caller must end the batch.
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
	// The outage may have made the holder stop renewing, although it still appears to have its
	// locks. So wait long enough for a lease that is no longer renewed to expire.
	survived = !s.Until(s.leaseSpan(), b.taken) && b.keepsAll()
	b.harmed = !survived
	return b, survived, s.Err()
}

// cutOff tests whether a holder that is cut off from the server gives up its locks in time. It
// partitions the holder until the waiter has each lock, and then asks the holder whether it still
// holds that lock. If the holder says yes, the history shows an overlap. The caller must end the
// batch.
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

// powerLoss imitates a holder whose machine loses power just after a renewal. The holder has n
// locks, and the failover time of each lock is added to t. A power loss gives the slowest failover,
// because nothing closes the holder's connections and a whole ttl is still to run.
//
// The argument "renews" says whether the lock renews its leases. If so, the power loss follows the
// holder's nth request; see failoverTrial. The caller must end the batch.
func (s *session) powerLoss(renews bool, n, nth int, t *tally) (*batch, error) {
	b, err := s.newBatch(failoverHolder, commonWaiter, n, s.callLimit())
	if err != nil {
		return b, err
	}
	heal := func() error { return nil }
	began := time.Duration(0)
	if renews {
		// Wait until every lock has been renewed.
		b.settle()
	}
	kept := b.kept()
	// Partition the holder before crashing it, so that the server does not see its connections close.
	switch {
	case s.canInject(fault.Partition) != nil:
		// Partitions are not available, so a plain crash has to do.
	case renews:
		// Assume that the nth request from now completes a renewal, and cut the holder off once the
		// server has applied that request.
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

// skewTrial reports whether a holder keeps its lock while the waiter's wall clock is ahead of the
// holder's by d. The result depends on overlaps, which are counted only when a batch is ended. So
// skewTrial ends its batch itself, and always returns a nil batch.
func (s *session) skewTrial(set *setting, d time.Duration) (_ *batch, harmless bool, err error) {
	end, err := s.disturb(clockSkew(d), skewHolder, skewWaiter)
	if err != nil {
		return nil, false, err
	}
	defer end()
	b, err := s.newBatch(skewHolder, skewWaiter, 1, s.callLimit())
	// Watch the holder for longer than the ttl. If the lease is not renewed, stop watching shortly
	// before the lease ends.
	hold := s.leaseSpan()
	if !set.renews {
		hold = s.TTL * 9 / 10
	}
	// The skew has done harm if the history shows an overlap, or if the waiter took the lock while
	// the holder's lease was valid. The second test is for holders that ask the server whether they
	// still have the lock. Such a holder never says that it has a lost lock, so the history shows
	// no overlap.
	robbed := err == nil && s.Until(hold, b.taken) && b.held[0].Valid()
	overlaps, endErr := b.end(&set.skew.tally)
	return nil, !robbed && overlaps == 0, cmp.Or(s.Err(), err, endErr)
}

// countRequests watches the requests of an undisturbed holder and its waiter, and updates
// set.requests, set.renewedEvery and set.silent. It is called once in each of the first
// searchRounds rounds, and set.requests ends up as the average over those rounds.
func (s *session) countRequests(set *setting) error {
	b, err := s.newBatch(requestHolder, requestWaiter, 1, s.callLimit())
	if err != nil {
		_, _ = b.end(&set.undisturbed)
		return err
	}
	// Skip the requests that the waiter makes when it first asks for the lock.
	s.Sleep(s.PollEvery / 2)
	from := s.Now()
	span := 2 * s.TTL
	if !set.renews {
		span = s.TTL * 3 / 4
	}
	s.Sleep(span)
	gap := s.PollEvery / 4
	sent := s.Requests(requestHolder, from)
	set.silent = len(sent) <= 1
	holder, every := requestRate(sent, span, gap)
	waiter, _ := requestRate(s.Requests(requestWaiter, from), span, gap)
	set.requests += (holder + waiter) / searchRounds
	set.renewedEvery = every
	// End the batch now instead of after the round, because a lease that is not renewed would have
	// expired by then.
	_, err = b.end(&set.undisturbed)
	return err
}

// requestRate returns the number of requests per hour of a client that sent the given requests
// within the given span of time. It also returns the period with which the requests recur, or 0 if
// there are too few to tell.
//
// Requests come in bursts, such as the read and the write of one renewal. Two bursts are separated
// by a silence that is longer than the given gap.
func requestRate(requests []wire.Request, span, gap time.Duration) (perHour float64, period time.Duration) {
	// starts has the index of the first request of each burst.
	var starts []int
	for i, r := range requests {
		if i == 0 || r.Sent-cmp.Or(requests[i-1].Answered, requests[i-1].Sent) > gap {
			starts = append(starts, i)
		}
	}
	if len(starts) < 3 {
		return float64(len(requests)) / span.Hours(), 0
	}
	// Measure from the start of one burst to the start of another, which is a whole number of
	// periods. Skip the first burst, because the span may have begun in the middle of it.
	first, last := starts[1], starts[len(starts)-1]
	between := requests[last].Sent - requests[first].Sent
	return float64(last-first) / between.Hours(), between / time.Duration(len(starts)-2)
}
