package bench

import "time"

// contestRounds is how many rounds a cell with contention has, enough for an interval.
const contestRounds = 10

// rounds is how many rounds there are. Where clients poll there is one: the end of a round would cut
// off the hand-offs that take long. With very many clients there are fewer, as each begins with a time
// that does not count.
func (t *contest) rounds() time.Duration {
	if t.loop == turnsLoop && t.poll > 0 {
		return 1
	}
	settling := t.settling()
	if settling == 0 {
		return contestRounds
	}
	if t.loop == closedLoop { // each client has several turns in a round, or its share would be chance
		return min(max(t.c.Duration/(2*settling), 1), contestRounds)
	}
	return min(max(3*t.c.Duration/settling, 1), contestRounds)
}

// settling is the time at the beginning of a round that does not count: until each client has had a lock
// once. All come at the same moment, and again after each round, which is another thing than
// to wait in turn. Two clients have nothing to settle, and an open loop does not begin so.
func (t *contest) settling() time.Duration {
	each := len(t.clients) / len(t.names)
	if t.loop == openLoop || t.poll > 0 || each <= 2 {
		return 0
	}
	if t.wanted > 0 { // so few hand-offs are measured that all of them would be at the end of a first turn that takes longer
		return time.Duration(each) * t.c.Hold * 3
	}
	return time.Duration(each) * t.c.Hold * 5 / 4
}
