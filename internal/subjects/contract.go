package subjects

import (
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/history"
)

// ContractFor returns the contract of a lock that makes the promises p. A promise that grants never expire
// declares a permanent lease.
func (s Subject) ContractFor(p history.Promises) history.Contract {
	if s.Application != nil {
		return s.Application.Contract()
	}
	c := s.Contract
	if c.Lease == "" && p.ShortestLease == history.Forever {
		c.Lease = history.Permanent
	}
	return c
}

// ValidateContract returns an error if the contract is invalid, or contradicts the promises p.
func (s Subject) ValidateContract(p history.Promises) error {
	c := s.ContractFor(p)
	if err := c.Validate(); err != nil {
		return err
	}
	permanent, forever := c.Lease == history.Permanent, p.ShortestLease == history.Forever
	switch {
	case c.SharedByThreads && p.NoRetake:
		return errors.New("shared_by_threads contradicts the promise no_retake, by which a client is never granted a lock that it holds")
	case p.ShortestHold > 0 && p.ShortestLease == 0:
		return errors.New("the promise shortest_hold cannot be checked without a shortest_lease")
	case permanent && !forever && p.ShortestLease > 0:
		return fmt.Errorf("a permanent lease never expires, but the promise shortest_lease is %s", p.ShortestLease)
	case forever && !permanent:
		return fmt.Errorf(`a shortest_lease of "forever" needs a permanent lease, but its kind is %q`, c.Lease)
	}
	return nil
}
