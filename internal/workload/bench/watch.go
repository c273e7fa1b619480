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

// watch lets each healthy holder keep its lock for the time span. It then adds two metrics to t: the number of lost
// locks per hour of holding, with a confidence interval, and the requests per hour of a holder and its waiter. The
// argument limit is how long to wait for one call of a client.
func (f *failer) watch(span, limit time.Duration, t *tally) error {
	f.showProgress(0)
	var lost int64
	var held, watched time.Duration
	var rates []float64
	err := f.runPairs(f.c.Parallel, limit, t, func(b *batch, waiter int) error {
		began := f.Now()
		b.harmed = true
		rate := b.pairRate(waiter, min(span-f.PollEvery, countedTTLs*f.TTL))
		f.Sleep(began + span - f.Now())
		until := f.Now()
		// If the run has been stopped, the holder cannot say whether it has the lock. Then only the waiter's grant counts.
		kept := b.stillHeld(0) || f.Err() != nil && !b.taken()
		t.update(func() {
			watched = max(watched, until-began)
			if !kept {
				lost++
				until = cmp.Or(b.awaited[0].Times().Granted, until)
			}
			held += max(0, until-began)
			if rate > 0 {
				rates = append(rates, rate)
			}
		})
		return nil
	})
	if watched == 0 {
		return err
	}
	low, high := result.PoissonInterval(lost)
	hours := max(held, time.Millisecond).Hours()
	t.metrics = append(t.metrics, result.Metric{
		Name: result.FalseFailoversName, Unit: "1/h", Value: float64(lost) / hours, Low: low / hours,
		High: high / hours, Better: result.LowerIsBetter,
	})
	if len(rates) > 0 {
		t.metrics = append(t.metrics, result.Metric{
			Name: result.RequestRateName, Unit: "1/h", Value: twoDigits(stats.Median(rates)), Better: result.LowerIsBetter,
		})
	}
	t.remark = fmt.Sprintf("%d of %d lost in %s", lost, f.c.Parallel, humanize.Duration(watched.Round(100*time.Millisecond)))
	return err
}

// pairRate watches the holder and the waiter of a batch with one lock for the time span, and returns their requests
// per hour. It returns 0 if the span is shorter than a ttl, or if the lock changed hands in it.
func (b *batch) pairRate(waiter int, span time.Duration) (perHour float64) {
	// Skip the requests that the waiter makes when it first asks for the lock.
	if span < b.TTL || !b.Sleep(b.PollEvery) {
		return 0
	}
	from := b.Now()
	if !b.Sleep(span) || b.taken() {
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
