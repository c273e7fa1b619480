package bench

// This file has the conditions, which are the background faults under which a lock can be measured,
// such as latency or recurring partitions. The code here validates the conditions, turns them into
// labels, and applies them to the clients.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// PartitionPeriod says how often a background partition recurs. It is the time from the start of
// one partition to the start of the next, in multiples of the partition's Duration. A client is
// thus cut off for a fifth of the time. That delays enough samples to show in their 99th percentile
// (p99), and too few to dominate their median (p50).
const PartitionPeriod = 5

// The largest faults that are accepted. With larger ones, a measurement would hardly ever end.
const (
	maxLossPerMille = 500       // lost packets in a thousand
	maxDelay        = time.Hour // for latency, jitter and the length of a partition
)

// Conditions lists the kinds of fault under which a lock can be measured. The benchmarks take these
// faults as a fault.Plan, and apply each fault to every client. A fault's Target and Trigger are
// ignored.
//
//   - A partition recurs. For example, one with a Duration of 1s cuts a client off for 1s in every
//     5s; see PartitionPeriod. Each client's partitions begin at a random time.
//   - All other faults last for the whole measurement.
//   - The amount of a clock offset is the difference between the clients' wall clocks. Clients with
//     an even number, such as the holder in Failover, are behind the server by half of the amount.
//     The other clients are ahead by half.
func Conditions() []fault.Effect {
	return []fault.Effect{fault.Latency, fault.Jitter, fault.PacketLoss, fault.Partition, fault.ClockOffset}
}

// size returns the size of the fault in p that has the effect e, or 0 if p has no such fault. The
// size is the fault's Amount or, for a partition, its Duration. For a packet loss, the value is not
// a time, but the number of lost packets in a thousand.
func size(p fault.Plan, e fault.Effect) time.Duration {
	for _, f := range p {
		if f.Effect == e {
			return cmp.Or(time.Duration(f.Amount), f.Duration)
		}
	}
	return 0
}

// has reports whether p has a fault with one of the effects.
func has(p fault.Plan, effects ...fault.Effect) bool {
	return slices.ContainsFunc(p, func(f fault.Fault) bool { return slices.Contains(effects, f.Effect) })
}

// split separates the faults of p that last for a whole measurement from the partitions, which
// recur.
func split(p fault.Plan) (steady, recurring fault.Plan) {
	for _, f := range p {
		if f.Duration > 0 {
			recurring = append(recurring, f)
		} else {
			steady = append(steady, f)
		}
	}
	return steady, recurring
}

// clockSkew returns the background fault that makes the clients' wall clocks differ by d.
func clockSkew(d time.Duration) fault.Plan {
	return fault.Plan{{Effect: fault.ClockOffset, Amount: int64(d)}}
}

// conditions is a list of sets of background faults. A benchmark repeats its measurement under each
// set.
type conditions []fault.Plan

// rowLimit returns the time limit d of a row, or 0 if a row may overrun it to cover a cycle of partitions.
func (c conditions) rowLimit(d time.Duration) time.Duration {
	if slices.ContainsFunc(c, func(p fault.Plan) bool { return size(p, fault.Partition) > 0 }) {
		return 0
	}
	return d
}

// validate returns an error if c has the same set twice, or has an invalid fault. A fault is
// invalid if it is malformed, too large, or not among the [Conditions].
func (c conditions) validate() error {
	for i, p := range c {
		if slices.ContainsFunc(c[:i], func(other fault.Plan) bool { return slices.Equal(p, other) }) {
			return errors.New("a list of faults has the same value twice")
		}
		for _, f := range p {
			switch err := cmp.Or(checkKnown("fault", []fault.Effect{f.Effect}, Conditions()), f.Validate()); {
			case err != nil:
				return err
			case (f.Effect == fault.Partition) != (f.Duration > 0):
				return fmt.Errorf("fault %q: a partition needs a duration, and no other fault takes one", f)
			case f.Effect == fault.PacketLoss && f.Amount > maxLossPerMille,
				f.Effect != fault.ClockOffset && size(p, f.Effect) > maxDelay:
				return fmt.Errorf("fault %q: the limits are a time of 1h and a loss of 50%%", f)
			}
		}
	}
	return nil
}

// orNone returns c or, if c is empty, a list with one empty set, so that the lock is measured once
// without faults.
func (c conditions) orNone() conditions {
	if len(c) == 0 {
		return conditions{nil}
	}
	return c
}

// labels returns the labels of a cell that is measured under p, which is one of the sets in c.
// There is a label for each effect that occurs anywhere in c, so that all cells of a result have
// the same keys. The label's value is the size of the fault in p, or 0 if p lacks the effect.
func (c conditions) labels(p fault.Plan) (labels []result.Label) {
	for _, e := range Conditions() {
		if has(slices.Concat(c...), e) {
			unit := cmp.Or(e.Info().Unit, fault.Nanoseconds)
			labels = append(labels, result.Label{Key: string(e), Value: unit.Format(int64(size(p, e)))})
		}
	}
	return labels
}

// skewed returns the clients, out of n, whose wall clocks must be adjustable: all of them if c has
// a clock offset, and otherwise none.
func (c conditions) skewed(n int) []int {
	if has(slices.Concat(c...), fault.ClockOffset) {
		return upTo(n)
	}
	return nil
}

// inject is like Driver.Inject, but adds the name of the effect to an error.
func (s *session) inject(f fault.Fault, fired func()) (end func() error, err error) {
	end, err = s.Inject(f, fired)
	if err != nil {
		err = fmt.Errorf("cannot inject %s: %w", f.Effect, err)
	}
	return end, err
}

// supported returns an error if one of the faults cannot be injected. It starts each fault and ends
// it at once. Benchmarks call supported before they measure, so that an unsupported fault is not
// discovered only minutes later.
func (s *session) supported(faults ...fault.Fault) error {
	for _, f := range faults {
		end, err := s.inject(f, nil)
		if err != nil {
			return err
		}
		_ = end() // ending a fault can fail only if the fault hit the server, and these hit clients
	}
	return nil
}

// disturb applies the background faults p to the given clients, or to all clients if none are
// given. The faults last until end is called.
func (s *session) disturb(p fault.Plan, clients ...int) (end func(), err error) {
	if len(clients) == 0 {
		clients = upTo(s.clients)
	}
	var ends []func() error
	end = func() {
		for _, end := range ends {
			_ = end()
		}
	}
	for _, client := range clients {
		for _, f := range p {
			f.Target = client
			stop, err := s.apply(f)
			if err != nil {
				end()
				return nil, err
			}
			ends = append(ends, stop)
		}
	}
	return end, nil
}

// apply starts one background fault for the client f.Target, as [Conditions] describes. The fault
// lasts until end is called.
func (s *session) apply(f fault.Fault) (end func() error, err error) {
	switch {
	case f.Duration > 0:
		// The fault is a recurring partition. Start at a random point in the gap between two
		// partitions, and never in the middle of one. The first partition then has its full length, and
		// ends within PartitionPeriod times f.Duration. So a measurement that lasts that long includes
		// one whole partition.
		return s.flap(f, f.Duration+s.Random((PartitionPeriod-1)*f.Duration)), nil
	case f.Effect == fault.ClockOffset && f.Target%2 == 0:
		f.Amount /= -2
	case f.Effect == fault.ClockOffset:
		f.Amount /= 2
	}
	return s.inject(f, nil)
}

// flap injects f again and again until "stop" is called. Each cycle lasts PartitionPeriod times
// f.Duration. The fault is active for the first f.Duration of the cycle, and the rest is a gap.
//
// The phase argument says how far into the first cycle flap begins. For example, with a Duration
// of 1s, a phase of 0.25s starts the fault at once for the remaining 0.75s, and a phase of 3s starts
// it after 2s.
func (s *session) flap(f fault.Fault, phase time.Duration) (stop func() error) {
	length := f.Duration
	var stopped atomic.Bool
	// wait sleeps for d, and reports whether to go on.
	wait := func(d time.Duration) bool { return !s.Until(d, stopped.Load) && s.Err() == nil }
	join := s.Go(func() {
		gap := PartitionPeriod*length - phase // the time until the next fault begins
		left := length                        // how long the next fault lasts
		if phase < length {
			gap = 0
			left = length - phase
		}
		for ; wait(gap); gap, left = (PartitionPeriod-1)*length, length {
			heal, err := s.Inject(f, nil)
			if err != nil {
				return // unlikely: session.supported has already injected this fault once
			}
			wait(left)
			_ = heal()
		}
	})
	return func() error {
		stopped.Store(true)
		s.Notify()
		join()
		return nil
	}
}
