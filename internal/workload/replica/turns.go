package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// ErrTakesTurns is wrapped by the set-up error for replicas that have no leader.
var ErrTakesTurns = errors.New("the replicas take turns without overlapping, so they have no leader. " +
	"To check that each task runs once, replace --work with --task, whose group matches a task's ID, as in --task '^begin (\\S+)'")

// takesTurns reports whether the work has passed from one replica to another more than once before any fault or exit,
// and never while the former was still at it.
func takesTurns(h history.Events, requests []wire.Request) bool {
	if i := slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpFault || e.Op == history.OpExit }); i >= 0 {
		h = h[:i]
	}
	units := slices.DeleteFunc(slices.Clone(h), func(e history.Event) bool { return e.Op != history.OpWork })
	var turns []int // the first unit of each but the first
	var gaps int64  // within turns
	for i := 1; i < len(units); i++ {
		if units[i].Client != units[i-1].Client {
			turns = append(turns, i)
		} else {
			gaps += units[i].At - units[i-1].At
		}
	}
	if len(turns) < 2 || gaps == 0 {
		return false
	}
	opening, usualGap := kindOfWork(units[0]), gaps/int64(len(units)-1-len(turns))
	intrudes := func(i int) bool {
		former, unit := units[i-1], units[i]
		switch last := lastAnswered(requests, former.Client, unit.Time()); {
		case lastAnswered(requests, unit.Client, unit.Time()).Outcome() == wire.Refused:
			return true
		case last.TookEffect() > former.Time() && (last.Deletes != nil || last.Releases != wire.Hold{}):
			return false
		case kindOfWork(units[1]) != opening: // the work has a beginning and an end
			return kindOfWork(unit) != opening
		}
		// Otherwise the former replica must have left out a unit.
		next := slices.IndexFunc(units[i:], func(e history.Event) bool { return e.Client == former.Client })
		return next >= 0 && units[i+next].At-former.At < int64(timing.SkipOverMean(time.Duration(usualGap)))
	}
	return !slices.ContainsFunc(turns, intrudes)
}

// fillsIn reports whether another replica has done just the units that the victim left out, in a gap too short for a takeover.
// One worker may win every task until a fault holds it up, and the checker would take that for an overlap.
func fillsIn(p history.Params, h history.Events) (fills bool) {
	usual := p.Profile.Work.Every.D()
	if p.Profile.Work.Job || usual < timing.LeaderGap(p.TTL) {
		return false
	}
	for _, w := range limits.WorkIntervals(&p, h) {
		for i := 1; i < len(w.Units); i++ {
			from, to := w.Units[i-1], w.Units[i]
			if !slices.ContainsFunc(h, func(e history.Event) bool { return e.Op == history.OpWork && from < e.Time() && e.Time() < to }) {
				continue
			}
			if w.Client != script.Victim || to-from < timing.SkipOverLongest(usual) { // both are at work
				return false
			}
			fills = true
		}
	}
	return fills
}

// lastAnswered returns the last request of a client that had its reply by a time, or the zero Request.
func lastAnswered(requests []wire.Request, client int, at time.Duration) wire.Request {
	for _, q := range slices.Backward(requests) {
		answered := 0 < q.Answered && q.Answered <= at
		if answered && q.Client == client && !q.Background {
			return q
		}
	}
	return wire.Request{}
}
