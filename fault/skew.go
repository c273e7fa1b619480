package fault

import "time"

// ClockError returns by how much f has put the wall clock of its client ahead, once f has been active
// for the given time. The result is negative for a clock that is behind, and 0 if f is not a fault
// of a client's clock. A ClockOffset is undone when it ends, but the error of any other fault remains.
func (f Fault) ClockError(active time.Duration) time.Duration {
	switch f.Effect {
	case ClockOffset, ClockJump:
		return time.Duration(f.Amount)
	case ClockBack:
		return -time.Duration(f.Amount)
	case ClockStop:
		return -active
	case ClockRate:
		return scalePPM(active, f.Amount)
	}
	return 0
}

// WithinSkew returns a copy of p whose offsets, jumps and drift are so small that they cannot make the
// wall clocks of two clients differ by more than bound. It drops a fault of which nothing remains.
func (p Plan) WithinSkew(bound time.Duration) (within Plan) {
	limited := func(f Fault) bool { return f.Impact() == Skews && f.Effect.Info().Covered() }
	count := map[int]int{}
	for _, f := range p {
		if limited(f) {
			count[f.Target]++
		}
	}
	for _, f := range p {
		if limited(f) {
			// One clock may be ahead while another is behind, so the faults of a client share half the bound.
			share := bound / time.Duration(2*count[f.Target])
			if size := f.ClockError(f.Duration).Abs(); size > share {
				f.Amount = int64(float64(f.Amount) * float64(share) / float64(size))
			}
			if f.Amount == 0 {
				continue
			}
		}
		within = append(within, f)
	}
	return within
}
