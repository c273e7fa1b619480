package bench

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

// PartitionPeriod is the period of a fault that recurs, in units of its Duration. A fifth of the time is enough
// to show in a p99, and leaves the p50 alone.
const PartitionPeriod = 5

// Limits of faults, beyond which a measurement would never end.
const (
	maxLossPerMille = 500
	maxDelay        = time.Hour
)

// Conditions lists the effects under which a lock can be measured. A fault.Plan of them applies to every
// client, so its targets and triggers are not used.
//
//   - A partition cuts each client off for its Duration, once in every PartitionPeriod times as long, at a random
//     phase. The other faults last for the whole measurement.
//   - A clock offset is that between the clients. Holders, and other clients with an even index, are behind the
//     server by half of it, and the others are ahead by half.
func Conditions() []fault.Effect {
	return []fault.Effect{fault.Latency, fault.Jitter, fault.PacketLoss, fault.Partition, fault.ClockOffset}
}

// size returns the amount or the duration of the fault in p that has an effect, or 0. That of a packet loss is no time.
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

// split separates the faults that last from those that recur.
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

// clockSkew returns the plan in which the clients' wall clocks differ by d.
func clockSkew(d time.Duration) fault.Plan {
	return fault.Plan{{Effect: fault.ClockOffset, Amount: int64(d)}}
}

// conditions is a list of plans, each of which is measured in turn.
type conditions []fault.Plan

func (c conditions) validate() error {
	for i, p := range c {
		if slices.ContainsFunc(c[:i], func(other fault.Plan) bool { return slices.Equal(p, other) }) {
			return errors.New("a list of faults has the same value twice")
		}
		for _, f := range p {
			switch err := cmp.Or(known("fault", []fault.Effect{f.Effect}, Conditions()), f.Validate()); {
			case err != nil:
				return err
			case (f.Effect == fault.Partition) != (f.Duration > 0):
				return fmt.Errorf("fault %q: a partition needs a duration, and no other fault takes one", f)
			case f.Effect == fault.PacketLoss && f.Amount > maxLossPerMille, f.Effect != fault.ClockOffset && size(p, f.Effect) > maxDelay:
				return fmt.Errorf("fault %q: the limits are a time of 1h and a loss of 50%%", f)
			}
		}
	}
	return nil
}

func (c conditions) orNone() conditions {
	if len(c) == 0 {
		return conditions{nil}
	}
	return c
}

// labels returns the sizes in p of the effects that any of the conditions has.
func (c conditions) labels(p fault.Plan) (labels []result.Label) {
	for _, e := range Conditions() {
		if has(slices.Concat(c...), e) {
			sizes := fault.Range{Unit: cmp.Or(fault.Describe(e).Unit, fault.Nanoseconds)}
			labels = append(labels, result.Label{Key: string(e), Value: sizes.Format(int64(size(p, e)))})
		}
	}
	return labels
}

// skewed returns which of n clients need a settable wall clock.
func (c conditions) skewed(n int) []int {
	if has(slices.Concat(c...), fault.ClockOffset) {
		return upTo(n)
	}
	return nil
}

// inject is like Driver.Inject, with the name of the effect in its error.
func (s *session) inject(f fault.Fault, fired func()) (end func() error, err error) {
	end, err = s.Inject(f, fired)
	if err != nil {
		err = fmt.Errorf("cannot inject %s: %w", f.Effect, err)
	}
	return end, err
}

// supported tries the faults, so that nothing is measured in vain.
func (s *session) supported(faults ...fault.Fault) error {
	for _, f := range faults {
		end, err := s.inject(f, nil)
		if err != nil {
			return err
		}
		_ = end() // only a fault of the server can fail to end
	}
	return nil
}

// disturb applies p to the given clients, or to all if there are none, until end is called.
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

// apply gives the target of f its share of one of the [Conditions].
func (s *session) apply(f fault.Fault) (end func() error, err error) {
	switch {
	case f.Duration > 0: // the phase lets a whole partition fall into the first period
		return s.flap(f, f.Duration+s.Random((PartitionPeriod-1)*f.Duration)), nil
	case f.Effect == fault.ClockOffset && f.Target%2 == 0:
		f.Amount /= -2
	case f.Effect == fault.ClockOffset:
		f.Amount /= 2
	}
	return s.inject(f, nil)
}

// flap injects f periodically, until stop is called. It begins at a phase of the period, which
// starts with the fault.
func (s *session) flap(f fault.Fault, phase time.Duration) (stop func() error) {
	length := f.Duration
	var stopped atomic.Bool
	wait := func(d time.Duration) bool { return !s.Until(d, stopped.Load) && s.Err() == nil }
	join := s.Go(func() {
		gap, left := PartitionPeriod*length-phase, length
		if phase < length {
			gap, left = 0, length-phase
		}
		for ; wait(gap); gap, left = (PartitionPeriod-1)*length, length {
			heal, err := s.Inject(f, nil)
			if err != nil {
				return // ruled out by session.supported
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
