package harness

import "time"

// maxStretch is how many times its own length a wait is extended while the host stalls.
const maxStretch = 4

// Timer returns a function that gives what is left of limit, which begins now. The time in which the host
// stalls does not count.
func (d *Driver) Timer(limit time.Duration) (left func() time.Duration) {
	from := d.Now()
	deadline := from + limit
	return func() time.Duration {
		if now := d.Now(); now >= deadline {
			deadline = from + limit + min(d.Stalled(from), maxStretch*limit)
			if deadline > now { // measuring stalls is slow, and one is noticed only when it ends
				deadline = max(deadline, now+limit/8)
			}
		}
		return deadline - d.Now()
	}
}

// Await is like Until, but the time in which the host stalls does not count.
func (d *Driver) Await(limit time.Duration, done func() bool) bool {
	timer := d.Timer(limit)
	for left := limit; left > 0 && d.Err() == nil; left = timer() {
		if d.Until(left, done) {
			return true
		}
	}
	return done()
}
