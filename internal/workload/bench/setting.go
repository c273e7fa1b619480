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
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
)

// outages lists the ways in which a holder can lose touch with the server for a while: its messages
// are held back, they are dropped, its connections are reset, or its process is paused. A holder
// survives an outage if it still has its locks afterwards.
var outages = [...]fault.Effect{fault.Hold, fault.Partition, fault.Disconnect, fault.Pause}

// A setting is a ttl and a renewal interval, together with what has been measured with them.
type setting struct {
	// ttl and renew are the ttl and the renewal interval that the lock is asked to use. An application
	// chooses its own interval, so its renew is 0.
	ttl, renew time.Duration
	// profile is the measured timing of an application.
	profile history.Profile
	// uses lists the ways to run the lock with this setting, such as directly or in a leader election;
	// see TuneConfig.Uses.
	uses []Use

	// failover is the failover time that Tune reports to the user. It is the slowest measured failover
	// plus a safety margin of marginPercent, or negative if it is unknown.
	failover time.Duration
	// survivableOutage is the length of outage that Tune tells the user a holder can survive, or
	// negative if it is unknown. It is less than what was measured, so that it holds for every kind of
	// outage and every Use; see setFigures.
	survivableOutage time.Duration

	// partial reports that an error or an interruption cut the measurement short.
	partial bool
	// renews reports whether the lock renews its leases.
	renews bool
	// renewedEvery is the interval at which an undisturbed holder was seen to send requests, or 0
	// if it sent too few to tell.
	renewedEvery time.Duration
	// parallel is the number of locks in a failover trial.
	parallel int
	// failovers has the failover time of each failure.
	failovers tally
	// store has the outcomes of the store's own failovers, which are tried only with the setting that the answer names.
	store storeTally
	// outages[i] is the search for the longest survivable outage of one kind. The kinds are in the
	// same order as in the package variable "outages".
	outages [len(outages)]search
	// skew is the search for the greatest harmless difference between the clients' wall clocks.
	skew search
	// requests is the number of requests per hour that a holder and one waiter send for one lock.
	requests float64
	// silent is set if an undisturbed holder sent at most one request while countRequests watched it.
	// If such a holder keeps its lock for longer than the ttl, it does so without renewals. That
	// suggests that the lock uses a much longer ttl than it was given; see series.checkTTL.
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

// maxReserve returns the greatest Use.Reserve in s.uses, or 0 if s.uses is empty. A Reserve is the
// time by which a Use shortens the outage that a holder survives. For example, a leader election
// may stop the leader's work some time before the lease ends.
func (s *setting) maxReserve() (d time.Duration) {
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

// setFigures computes s.failover and s.survivableOutage from the measurements. For
// s.survivableOutage, it takes the longest survived outage of each kind, subtracts s.maxReserve()
// and a safety margin, and keeps the least of these times.
func (s *setting) setFigures() {
	s.failover = withMargin(s.slowest())
	s.survivableOutage = -1
	for i := range s.outages {
		passed := s.outages[i].greatestHarmless()
		d := withoutMargin(max(0, passed-s.maxReserve()))
		if passed >= 0 && (s.survivableOutage < 0 || d < s.survivableOutage) {
			s.survivableOutage = d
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

// greatestHarmless returns the greatest size that did no harm and is less than every size that did.
// It returns 0 if the least size that was tried did harm, and -1 if no size was tried.
func (s *search) greatestHarmless() time.Duration {
	greatest := time.Duration(-1)
	if s.failed > 0 {
		greatest = 0
	}
	for _, size := range s.passes {
		// Ignore a harmless size of s.failed or more. For example, if a holder survived an outage of 2s
		// but not one of 1s, it survived the longer one only by luck.
		if s.failed == 0 || size < s.failed {
			greatest = max(greatest, size)
		}
	}
	return greatest
}

// nextSizes returns n sizes for the next round to try. They evenly divide the range from the
// greatest harmless size to the least harmful size. If no size has done harm yet, the range ends at
// the limit parameter.
//
// The need argument is the size that the user requires the lock to tolerate, or 0.
func (s *search) nextSizes(n int, limit, need time.Duration) (sizes []time.Duration) {
	low, high := max(0, s.greatestHarmless()), cmp.Or(s.failed, limit)
	step := (high - low) / time.Duration(n+1)
	for i := range n {
		sizes = append(sizes, (low + step*time.Duration(i+1)).Round(time.Millisecond))
	}
	// If the required size lies within the range, try it in place of the size that is nearest to it.
	// That shows directly whether the lock meets the user's need.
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

// trial returns a trial that calls try(), which must inject a fault of the given size, and records
// the outcome in s.
func (s *search) trial(size time.Duration, try func() (b *batch, harmless bool, err error)) trial {
	return trial{&s.tally, func() (*batch, error) {
		b, harmless, err := try()
		return b, s.record(size, harmless, err)
	}}
}

// record notes whether a fault of the given size was harmless, and returns err, the error of its trial.
// But if the fault is not supported, it sets s.skipped and returns nil.
func (s *search) record(size time.Duration, harmless bool, err error) error {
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
	return err
}

// The indexes of the clients that measure a setting. Each trial of a round has its own holder,
// because the trials run at the same time and a fault affects all locks of a client. The trials are
// the methods skewTrial, countRequests, powerLoss, cutOff and survival of the type session.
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
	// outageHolders is the index of the first holder that the survival method uses. There are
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
	// searchRounds is the number of rounds that try outages. The range of lengths is at first from 0
	// to the ttl. The two lengths of a round divide the range into thirds, and the next round
	// searches one of those. So three rounds find the longest survivable outage to within a 27th of
	// the ttl.
	searchRounds = 3
	// survivalLocks is the number of locks that a holder has during an outage, all of which it must
	// keep. With several locks, one outage hits each lock at a different point between its renewals.
	// An outage that begins just before a renewal is normally the hardest to survive. But another
	// point can be worse, for example if the library's last retry then comes just before the outage
	// ends, and its next retry only after the lease has expired.
	survivalLocks = 4
	// maxSkewTTLs is the greatest clock skew that is tried, in multiples of the ttl. Suppose that a
	// lock compares a lease's expiry time with the waiter's wall clock. A waiter whose clock is a
	// little more than one ttl ahead then finds even a new lease expired. So four ttls are ample.
	maxSkewTTLs = 4
	// skewRounds is the greatest number of rounds that search for the least harmful skew. The first
	// round tries maxSkewTTLs times the ttl. If that breaks the lock, each of the five further rounds
	// halves the range, which finds the least harmful skew to within an eighth of the ttl.
	skewRounds = 6
)

// minParallel and maxParallel bound the number of locks in a failover trial.
const minParallel, maxParallel = 5, 50

// batchSize returns how many locks a batch can have without overloading the server. The result is
// at least minParallel and at most "limit".
func (s *session) batchSize(limit int) (int, error) {
	cycle, err := s.cycleTime(2 * warmUpCycles)
	if err != nil {
		return 0, err
	}
	// cycle is the time of one acquire and release. Estimate that the holder and the
	// waiter of one lock cost the server 2*cycle in every renewal interval. Return how many such
	// locks fit into that interval.
	return min(max(int(s.RenewEvery/(2*cycle)), minParallel), limit), nil
}

// prepare finds out three things that the trials depend on, and stores them in set: how many locks
// the server can handle, whether clock skew can be injected, and whether the lock renews its
// leases. previous is another setting that has already been measured for this lock, or nil. If it
// is nil, session.prepare also tests a race for a free lock.
func (s *session) prepare(set, previous *setting) error {
	parallel, err := s.batchSize(2 * maxParallel)
	if err != nil {
		return err
	}
	// The server can handle about as many locks as batchSize has returned. Give half of them to
	// the trial that measures failovers, and leave room for the trials that run at the same time.
	set.parallel = max(parallel/2, minParallel)
	set.skew.skipped = s.supported(clockSkew(s.TTL)...)
	if previous != nil {
		// The remaining tests do not depend on the setting, so they need not be repeated.
		set.renews = previous.renews
		return nil
	}
	// Check that only one client wins if several clients race for a free lock. The trials do not
	// test this, because their waiters ask only for locks that are held.
	const clients, samples = 4, 200
	a := &acquirer{session: s, limit: s.callLimit()}
	a.bursts(clients, s.newWindow(samples, s.TTL, nil), &set.undisturbed)
	set.renews, err = s.renewsLeases(&set.undisturbed)
	return err
}

// searchRound implements rig.
func (s *session) searchRound(set *setting, round int, need time.Duration) error {
	var trials []trial
	if round < searchRounds {
		trials = s.outageTrials(set, func(x *search) []time.Duration { return x.nextSizes(searchWidth, s.TTL, need) })
		trials = append(trials, trial{run: func() (*batch, error) { return nil, s.countRequests(set) }})
		if set.failovers.stuck == 0 {
			trials = append(trials, s.failoverTrial(set, round))
		}
	}
	if round == 0 && set.renews && s.canInject(fault.Partition) == nil {
		// Also try an outage that outlasts the lease. The outages above are all shorter than the ttl,
		// and test whether the holder keeps its locks. The longer one tests whether the holder gives
		// its locks up before the waiter takes them over.
		trials = append(trials, trial{&set.partition().tally, s.cutOff})
	}
	// The first round tries the greatest clock skew. If that does no harm, no other skew is tried.
	// Otherwise each later round tries the skew halfway between the greatest harmless one (or 0) and
	// the least harmful one.
	skew := maxSkewTTLs * s.TTL
	if set.skew.failed > 0 {
		skew = set.skew.nextSizes(1, 0, 0)[0]
	}
	if set.skew.skipped == nil && (round == 0 || set.skew.failed > 0) {
		trials = append(trials, set.skew.trial(skew, func() (*batch, bool, error) { return s.skewTrial(set, skew) }))
	}
	return s.runRound(set, trials)
}

// finalRound implements rig.
func (s *session) finalRound(set *setting, round int, lengths []time.Duration, clock *tally) error {
	var trials []trial
	if round == 0 {
		trials = append(trials, s.failoverTrial(set, searchRounds))
	}
	trials = append(trials, s.outageTrials(set, func(*search) []time.Duration { return lengths })...)
	defer s.startStopwatch(clock)()
	return s.runRound(set, trials)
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
	// The holder should fail just after a renewal, because the lease then has the longest time left,
	// and the failover is slowest. But the trial can only count the holder's requests, and locks
	// differ in how many requests a renewal takes. Some renew with a single write. Others need three
	// requests: a write that the server rejects as a conflict, a read, and a write that succeeds. So
	// the holder fails after its next request in even rounds, and after its next three requests in
	// odd rounds.
	nth := 1 + 2*(round%2)
	return trial{&set.failovers, func() (*batch, error) {
		return s.powerLoss(set.renews, set.parallel, nth, &set.failovers)
	}}
}

// runRound runs the trials of one round.
func (s *session) runRound(set *setting, trials []trial) error {
	// Wait until any renewal timer from the previous round has fired. A library may leave such a
	// timer running after a release. If the timer fired during this round, it could renew the
	// client's new locks ahead of their schedule, and so distort the measurements.
	s.Sleep(s.RenewEvery + s.PollEvery/2)
	return s.runTrials(trials, &set.undisturbed)
}

// runTrials runs the trials concurrently, and adds the host's stalls to t. It ends their batches only when all trials
// have finished, because ending a batch may start a new holder process, and the CPU time that the start takes
// would disturb the trials that are still running.
func (s *session) runTrials(trials []trial, t *tally) error {
	batches := make([]*batch, len(trials))
	errs := make([]error, len(trials))
	end := s.startStopwatch(t)
	s.runConcurrently(len(trials), func(i int) { batches[i], errs[i] = trials[i].run() })
	end()
	s.runConcurrently(len(trials), func(i int) {
		if b := batches[i]; b != nil {
			_, err := b.end(trials[i].tally)
			errs[i] = cmp.Or(errs[i], err)
		}
	})
	return cmp.Or(s.Err(), cmp.Or(errs...))
}

// survival reports whether the given client keeps its locks through an outage of kind o and length
// d. The outage begins just as the client is about to send a renewal, if that can be arranged (see
// batch.beginAtRequest). That is normally the worst moment, because the lease is then closest to
// its expiry. The caller must end the batch.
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
// partitions the holder, and waits up to two ttls for the waiter to get the locks. As soon as the
// waiter has a lock, cutOff asks the holder whether it still holds that lock. If the holder says
// yes, the history shows an overlap. The caller must end the batch.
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
	s.runConcurrently(len(b.locks), func(i int) {
		if s.Until(2*s.TTL, b.awaited[i].Granted) {
			b.held[i].Check(s.PollEvery)
		}
	})
	return b, heal()
}

// powerLoss imitates a holder whose machine loses power just after a renewal. The holder has n
// locks, and the slowest of their failovers is added to t. A power loss gives the slowest failover,
// because nothing closes the holder's connections and a whole ttl is still to run.
//
// If the lock renews its leases, the power loss follows the holder's nth request, counted from a
// time when every lock has been renewed at least once. The caller picks nth so that this request is
// likely to complete a renewal. The caller must end the batch.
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
	// Partition the holder before crashing it. A crash alone would close the holder's connections,
	// and the server might then free the locks at once. The partition hides that from the server.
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
	// The locks share one failure, so together they are one sample.
	var each tally
	_, err = b.takeOver(kept, began, heal, &each)
	if each.stuck > 0 {
		t.addStuck(each.stuckAfter)
	} else if len(each.samples) > 0 {
		t.add(slices.Max(each.samples))
	}
	b.restart = restart
	return b, err
}

// skewTrial reports whether a holder keeps its lock while the waiter's wall clock is ahead of the
// holder's by d. To tell, it needs the number of overlaps, which only batch.end returns. So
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
	// The skew has done harm if the history shows an overlap. It has also done harm if the waiter
	// took the lock while the holder's lease still seemed valid. That does not always show as an
	// overlap. For example, the waiter takes the lock too early, and batch.end asks the holder whether
	// it still has the lock. The holder's library checks with the server, and answers no. The history
	// then has no overlap, although the holder was robbed.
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
	// End the batch now, instead of leaving that to runRound. If the lease is not renewed, it would
	// expire while the other trials are still running, and the waiter would take the lock over.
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
	// Count the requests from the start of the second burst to the start of the last. That time is a
	// whole number of periods, so the rate does not depend on where the span happens to begin and
	// end. The first burst is left out, because the span may have begun in the middle of it.
	first, last := starts[1], starts[len(starts)-1]
	between := requests[last].Sent - requests[first].Sent
	return float64(last-first) / between.Hours(), between / time.Duration(len(starts)-2)
}
