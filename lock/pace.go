package lock

import (
	"context"
	"time"
)

// A waiter far from its turn does not watch the record: with dozens of waiters,
// notifying them all of each change costs more than the change. It sleeps for as long
// as the waiters ahead are likely to take, and then reads.
//
// nearTurns is the safety margin of that sleep, in turns. A waiter that is closer
// watches every change.
const nearTurns = 4

// holdEstimate approximates the median time between grants that this client has seen.
// A mean would include the delays caused by waiters that overslept, which would make
// all of them sleep longer still.
type holdEstimate struct {
	median  time.Duration // 0 if unknown
	samples time.Duration // the number of grants it is based on, at most 16
}

// estimateHold returns the estimate after s was read at readAt; before is the previous
// view.
func estimateHold(before *view, s *state, readAt time.Duration) holdEstimate {
	if before == nil || before.state.token == 0 || s.token < before.state.token {
		return holdEstimate{}
	}
	p := before.hold
	if s.token == before.state.token {
		return p
	}
	grants := time.Duration(min(s.token-before.state.token, 1000))
	took := (readAt - before.since) / grants
	step := p.median * grants / (grants + p.samples) // the more samples, the smaller the step
	if p.samples == 0 {
		step = took
	}
	p.median += min(max(took-p.median, -step), step)
	p.samples = min(p.samples+grants, 16)
	return p
}

// sleepTime returns how long a waiter with the given number of turns ahead may sleep
// instead of watching, or 0. In case its turn comes early, it sleeps at most one
// turnDelay per twelve turns. It sleeps only if that skips several changes, because a
// read costs a request and a watch does not.
func sleepTime(turns int, hold, ttl time.Duration) time.Duration {
	if turns < 3*nearTurns {
		return 0
	}
	d := min(time.Duration(turns-nearTurns)*hold*3/4, time.Duration(turns/(3*nearTurns))*ttl/40)
	if d < nearTurns/2*hold {
		return 0
	}
	return d
}

// sleepUntilNear sleeps until the attempt's turn is closer, but not past until, and
// then reads the record. It returns false without sleeping if the attempt should
// watch instead, including when the queue has hardly advanced since its last sleep.
func (a *attempt) sleepUntilNear(ctx context.Context, until time.Duration) (slept bool, err error) {
	c, s := a.c, a.v.state
	if !s.waits(a.entryID) {
		return false, nil
	}
	turn := c.rules.turn(s, a.entryID, a.o.mode)
	d := min(sleepTime(turn, a.v.hold.median, c.cfg.TTL), until-c.rt.Now())
	if d <= 0 || a.positionAtLastSleep > 0 && turn > a.positionAtLastSleep-nearTurns/2 {
		return false, nil
	}
	a.positionAtLastSleep = turn
	if err := c.rt.Sleep(ctx, d); err != nil {
		return true, err
	}
	return true, a.refresh(ctx)
}
