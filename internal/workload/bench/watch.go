package bench

// This file measures the cell of NoFailure: what healthy holders cost, and how often they lose their locks.

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// countedTTLs is for how many ttls the requests of a healthy pair are counted. The log of requests does not reach
// back for the whole of a long watch.
const countedTTLs = 4

// watchSpan returns how long healthy holders are watched. In a grid that is the same for all ttls, so that the
// bounds of their rates can be compared, unless a ttl is so much shorter that its requests would add up to too many.
func (c FailoverConfig) watchSpan() time.Duration {
	ttls := c.ttls()
	if !c.isGrid() {
		return cmp.Or(c.Duration, DefaultWatchTTLs*ttls[0])
	}
	return cmp.Or(c.Duration, min(GridWatchTTLs*ttls[len(ttls)-1], 10*DefaultWatchTTLs*c.TTL))
}

// watch lets each healthy holder keep a lock for the time span. It then adds two metrics to t: the number of locks
// that a holder loses per hour, with a confidence interval, and the requests per hour of a holder and its waiter. The
// argument limit is how long to wait for one call of a client.
func (f *failer) watch(span, limit time.Duration, t *tally) error {
	f.showProgress(0)
	var lost int64
	var total, watched time.Duration
	var rates []float64
	err := f.runPairs(f.c.Parallel, limit, t, func(b *batch, waiter int) error {
		began := f.Now()
		b.harmed = true
		rate := b.pairRate(waiter, min(span-f.PollEvery, countedTTLs*f.TTL))
		losses, until, err := b.countLosses(waiter, began+span, t)
		t.update(func() {
			lost += losses
			total += until - began
			watched = max(watched, until-began)
			if rate > 0 {
				rates = append(rates, rate)
			}
		})
		return err
	})
	if watched == 0 {
		return err
	}
	low, high := result.PoissonInterval(lost)
	hours := max(total, time.Millisecond).Hours()
	t.metrics = append(t.metrics, result.Metric{
		Name: result.FalseFailoversName, Unit: "1/h", Value: float64(lost) / hours, Low: low / hours,
		High: high / hours, Better: result.LowerIsBetter,
	})
	if len(rates) > 0 {
		t.metrics = append(t.metrics, result.Metric{
			Name: result.RequestRateName, Unit: "1/h", Value: twoDigits(stats.Median(rates)), Better: result.LowerIsBetter,
		})
	}
	t.remark = fmt.Sprintf("%s lost %d in %s", humanize.Counted(f.c.Parallel, "holder"), lost, humanize.Duration(watched.Round(100*time.Millisecond)))
	return err
}

// countLosses counts the locks that the holder of a batch with one lock loses before the time end, and returns when it
// stopped counting. Overlaps are recorded in t.
//
// After each loss the holder takes a new lock. The time until its first loss would not give the rate: if each of the
// recurring partitions costs the lease, the first one comes after only half their period, on average.
func (b *batch) countLosses(waiter int, end time.Duration, t *tally) (lost int64, until time.Duration, err error) {
	for {
		b.Until(max(0, end-b.Now()), b.taken)
		until = b.Now()
		// If the run has been stopped, the holder cannot say whether it has the lock. Then only the waiter's grant counts.
		if b.stillHeld(0) || b.Err() != nil && !b.taken() {
			return lost, until, nil
		}
		lost++
		if until >= end || b.Err() != nil {
			return lost, until, nil
		}
		_, err = b.end(t)
		b.awaited[0] = nil
		b.locks[0] = b.NewLock() // so that the overlaps of the last one are not counted again
		if err == nil {
			b.start(0, waiter, b.PollEvery)
		}
		if b.awaited[0] == nil {
			return lost, b.Now(), err
		}
	}
}

// pairRate watches the holder and the waiter of a batch with one lock for the time span, and returns their requests
// per hour. It returns 0 if the span is shorter than a ttl, or if the lock changed hands in it.
func (b *batch) pairRate(waiter int, span time.Duration) (perHour float64) {
	// Skip the requests that the waiter makes when it first asks for the lock.
	if span < b.TTL || !b.Sleep(b.PollEvery) {
		return 0
	}
	from := b.Now()
	if b.Until(span, b.taken) || b.Err() != nil {
		return 0
	}
	for _, client := range []int{b.holder, waiter} {
		rate, _ := requestRate(b.Requests(client, from), span, b.PollEvery/4)
		perHour += rate
	}
	return perHour
}

// twoDigits rounds a positive rate of requests to two significant digits, because it was measured over only a few renewals.
func twoDigits(rate float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(rate))-1)
	return math.Round(rate/unit) * unit
}
