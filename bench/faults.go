package bench

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Faults are the conditions of a measurement. They apply to every client. The zero value is none.
type Faults struct {
	// Latency delays every message, each way. Jitter adds a random delay of up to that much.
	Latency, Jitter time.Duration
	// LossPerMille is the probability that a packet is lost, each way, and TCP must retransmit it.
	LossPerMille int64
	// Partition cuts each client off for this long, once in every PartitionPeriod times as long. The clients
	// do not take turns: each has a random phase.
	Partition time.Duration
	// ClockSkew is the difference between the clients' wall clocks. Those of holders, and of other clients with
	// an even index, are behind the server's by half of it, and the others are ahead by half. It may be
	// negative.
	ClockSkew time.Duration
}

// PartitionPeriod is the period of Faults.Partition, in lengths of a partition. A fifth of the time is enough
// to show in a p99, and leaves the p50 alone.
const PartitionPeriod = 5

// Limits of Faults, beyond which a measurement would never end.
const (
	maxLossPerMille = 500
	maxDelay        = time.Hour
)

func (f Faults) validate() error {
	for _, d := range []struct {
		name  string
		value time.Duration
	}{{"latency", f.Latency}, {"jitter", f.Jitter}, {"partition", f.Partition}} {
		if d.value < 0 || d.value > maxDelay {
			return fmt.Errorf("%s %s is not between 0 and 1h", d.name, d.value)
		}
	}
	if f.LossPerMille < 0 || f.LossPerMille > maxLossPerMille {
		return fmt.Errorf("loss %s is not between 0%% and %s", percent(f.LossPerMille), percent(maxLossPerMille))
	}
	return nil
}

func percent(perMille int64) string { return humanize.Decimals(perMille, 10) + "%" }

// conditions is a list of Faults, each of which is measured in turn.
type conditions []Faults

func (c conditions) validate() error {
	for i, f := range c {
		if err := f.validate(); err != nil {
			return err
		}
		if slices.Contains(c[:i], f) {
			return errors.New("a list of faults has the same value twice")
		}
	}
	return nil
}

func (c conditions) orNone() conditions {
	if len(c) == 0 {
		return conditions{{}}
	}
	return c
}

// labels returns the values in f of the faults that any of the conditions has.
func (c conditions) labels(f Faults) (labels []result.Label) {
	all := func(f Faults) []result.Label {
		return []result.Label{
			{Key: "latency", Value: f.Latency.String()}, {Key: "jitter", Value: f.Jitter.String()}, {Key: "loss", Value: percent(f.LossPerMille)},
			{Key: "partition", Value: f.Partition.String()}, {Key: "skew", Value: f.ClockSkew.String()},
		}
	}
	for i, none := range all(Faults{}) {
		if slices.ContainsFunc(c, func(other Faults) bool { return all(other)[i] != none }) {
			labels = append(labels, all(f)[i])
		}
	}
	return labels
}

// skewed returns which of n clients need a settable wall clock.
func (c conditions) skewed(n int) []int {
	if slices.ContainsFunc(c, func(f Faults) bool { return f.ClockSkew != 0 }) {
		return upTo(n)
	}
	return nil
}

// supported returns an error if one of the conditions cannot be set up, so that nothing is measured in vain.
func (s *session) supported(c conditions) error {
	for _, f := range c {
		end, err := s.disturb(Faults{Latency: f.Latency, Jitter: f.Jitter, LossPerMille: f.LossPerMille, ClockSkew: f.ClockSkew}, 0, 1)
		if err != nil {
			return err
		}
		end()
		if f.Partition > 0 {
			heal, err := s.Inject(fault.Fault{Effect: fault.Partition}, nil)
			if err != nil {
				return fmt.Errorf("cannot inject partitions: %w", err)
			}
			_ = heal()
		}
	}
	return nil
}

// disturb applies f to the given clients, or to all if there are none, until end is called.
func (s *session) disturb(f Faults, clients ...int) (end func(), err error) {
	if len(clients) == 0 {
		clients = upTo(s.clients)
	}
	var ends []func() error
	end = func() {
		for _, end := range ends {
			_ = end() // only a fault of the server can fail to end
		}
	}
	for _, client := range clients {
		offset := f.ClockSkew / 2
		if client%2 == 0 {
			offset = -offset
		}
		inject := func(k fault.Effect) func(int64) (func() error, error) {
			return func(amount int64) (func() error, error) {
				return s.Inject(fault.Fault{Effect: k, Target: client, Amount: amount}, nil)
			}
		}
		for _, x := range []struct {
			name   string
			amount int64
			inject func(amount int64) (end func() error, err error)
		}{
			{"latency", int64(f.Latency), inject(fault.Latency)},
			{"jitter", int64(f.Jitter), inject(fault.Jitter)},
			{"clock skew", int64(offset), inject(fault.ClockOffset)},
			{"packet loss", f.LossPerMille, inject(fault.PacketLoss)},
			{"partitions", int64(f.Partition), func(n int64) (func() error, error) {
				// The phase lets a whole partition fall into the first period.
				length := time.Duration(n)
				return s.flap(client, length, length+s.Random((PartitionPeriod-1)*length)), nil
			}},
		} {
			if x.amount == 0 {
				continue
			}
			stop, err := x.inject(x.amount)
			if err != nil {
				end()
				return nil, fmt.Errorf("cannot inject %s: %w", x.name, err)
			}
			ends = append(ends, stop)
		}
	}
	return end, nil
}

// flap partitions a client periodically, until stop is called. It begins at a phase of the period, which
// starts with the partition.
func (s *session) flap(client int, length, phase time.Duration) (stop func() error) {
	var stopped atomic.Bool
	wait := func(d time.Duration) bool { return !s.Until(d, stopped.Load) && s.Err() == nil }
	join := s.Go(func() {
		gap, left := PartitionPeriod*length-phase, length
		if phase < length {
			gap, left = 0, length-phase
		}
		for ; wait(gap); gap, left = (PartitionPeriod-1)*length, length {
			heal, err := s.Inject(fault.Fault{Effect: fault.Partition, Target: client}, nil)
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
