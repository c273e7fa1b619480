package bench

import "time"

// contendedRounds is enough rounds for a confidence interval.
const contendedRounds = 10

// rounds returns the number of rounds. A hand-off loop with polling waiters has only one,
// since the end of a round would cut off slow hand-offs. Long warm-ups reduce the number.
func (t *contendedRun) rounds() time.Duration {
	if t.loop == handOffLoop && t.poll > 0 {
		return 1
	}
	settling := t.warmUp()
	if settling == 0 {
		return contendedRounds
	}
	if t.loop == closedLoop { // fairness is noise unless each client gets several grants per round
		return min(max(t.c.Duration/(2*settling), 1), contendedRounds)
	}
	return min(max(3*t.c.Duration/settling, 1), contendedRounds)
}

// warmUp returns the unrecorded time at the start of a round, enough for each client to
// hold a lock once. All clients arrive together at the start, which is not the steady
// state. Open loops, polling waiters and two clients per lock need no warm-up.
func (t *contendedRun) warmUp() time.Duration {
	each := len(t.clients) / len(t.names)
	if t.loop == openLoop || t.poll > 0 || each <= 2 {
		return 0
	}
	if t.wantHandOffs > 0 { // so few hand-offs are measured that a slow first pass would affect all of them
		return time.Duration(each) * t.c.Hold * 3
	}
	return time.Duration(each) * t.c.Hold * 5 / 4
}
