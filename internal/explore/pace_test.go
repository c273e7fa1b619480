package explore

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// atSecond returns the given second of a run.
func atSecond(second int) time.Time { return time.Unix(int64(second), 0) }

// endedRuns returns n runs that began and ended at the given seconds.
func endedRuns(n, from, to int) []span {
	return slices.Repeat([]span{{atSecond(from), atSecond(to)}}, n)
}

// runningSince returns the starts of n runs that began at the given second.
func runningSince(n, from int) []time.Time { return slices.Repeat([]time.Time{atSecond(from)}, n) }

func TestTimeLeftFollowsThePace(t *testing.T) {
	for _, c := range []struct {
		name      string
		pace      pace
		now, want int
	}{
		{"nothing has started", pace{waiting: 90}, 5, 0},
		{"nothing has ended", pace{nil, runningSince(30, 0), 60}, 15, 0},
		{"only the shortest runs have ended", pace{endedRuns(5, 0, 1), runningSince(30, 0), 60}, 15, 0},
		{"one at a time", pace{endedRuns(1, 0, 10), runningSince(1, 10), 3}, 14, 36},
		{"the second of three waves begins", pace{endedRuns(30, 0, 20), runningSince(30, 20), 30}, 20, 40},
		{"it counts down during a wave", pace{endedRuns(30, 0, 20), runningSince(30, 20), 30}, 39, 21},
		{"the last wave is narrow", pace{endedRuns(30, 0, 20), runningSince(2, 20), 0}, 25, 15},
		{"a waiting run takes its whole time", pace{endedRuns(30, 0, 20), nil, 1}, 20, 20},
		{"fewer runs fit on the host than before", pace{endedRuns(30, 0, 20), runningSince(3, 20), 30}, 40, 200},
		{"the runs take longer than before", pace{endedRuns(30, 0, 20), runningSince(30, 20), 30}, 80, 40},
		{"the last runs are overdue", pace{endedRuns(30, 0, 20), runningSince(2, 0), 0}, 60, 0},
		{"the runs take no time", pace{endedRuns(30, 0, 0), nil, 30}, 0, 0},
	} {
		if got, want := c.pace.left(atSecond(c.now)), time.Duration(c.want)*time.Second; got != want {
			t.Errorf("%s: got %s, want %s", c.name, got, want)
		}
	}
}

func TestMeterAddsUpItsSources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMeter()
		first := m.Source()
		second := m.Source()
		want := func(line string) {
			t.Helper()
			if got := m.Read().String(); got != line {
				t.Errorf("got %q, want %q", got, line)
			}
		}
		want("measuring: starting (0s)")
		first(Progress{Measuring: "the lease"})
		second(Progress{Measuring: "the requests", Unconfirmed: 1})
		time.Sleep(20 * time.Second)
		want("measuring: the lease (20s), 1 unconfirmed")

		first(Progress{Planned: 10})
		want("probing: 0 of 10 in 20s, 0 violations, 1 unconfirmed")
		oneByOne := func(waiting int) pace {
			now := time.Now()
			return pace{[]span{{now.Add(-10 * time.Second), now}}, []time.Time{now}, waiting}
		}
		first(Progress{Done: 1, Planned: 10, Violations: 1, pace: oneByOne(8)})
		want("probing: 1 of 10 in 20s, 1 violation, 1 unconfirmed, at least 1m30s left")
		second(Progress{Done: 1, Planned: 13, Violations: 1, pace: oneByOne(11), more: true})
		want("probing: 2 of 23 in 20s, 2 violations, at least 2m left")
		second(Progress{Done: 1, Planned: 13, Violations: 1, pace: oneByOne(11)})
		time.Sleep(10 * time.Second)
		want("probing: 2 of 23 in 30s, 2 violations, about 1m50s left")

		second(Progress{Done: 1, Planned: 13, pace: oneByOne(11), deadline: time.Now().Add(time.Hour)})
		want("probing: 2 of 23 in 30s, 1 violation, about 2m left")
		second(Progress{Done: 1, Planned: 13, pace: oneByOne(11), deadline: time.Now().Add(12 * time.Second)})
		want("probing: 2 of 23 in 30s, 1 violation, at most 15s left")
	})
}
