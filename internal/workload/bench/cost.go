package bench

// This file counts what a lock costs its server. The counts come from the log of
// requests, which is kept for every lock and read only when nothing is being timed.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// A cost collects the counts for one cell, or for one of its rounds.
type cost struct {
	// roundTrips has the number of round trips of each acquire that was observed by itself.
	roundTrips []float64
	// requests is the number of requests that all clients sent while they got that many grants.
	requests, grants int
	// unknown is set if some requests could not be seen, so that any count would be too low.
	unknown bool
}

// countedTurns is the number of acquires whose requests are counted for a cell of Acquire. The median of
// several is not misled by a renewal that happens to be sent during one of them, or by a client whose
// first acquire differs from the rest.
const countedTurns = 5

// A span is a time in which requests are counted, with the number of grants in it. It includes the
// time from, and not the time to.
type span struct {
	from, to time.Duration
	grants   int
}

// beginSpan begins a span in which every grant adds a sample to t. The returned function ends it.
func (a *acquirer) beginSpan(t *tally) (end func() span) {
	from, before := a.Now(), len(t.samples)
	return func() span { return span{from, a.Now(), len(t.samples) - before} }
}

// spanBetween returns the span from the first to the last of the given times of grants.
func spanBetween(grants []time.Duration) span {
	if len(grants) == 0 {
		return span{}
	}
	return span{slices.Min(grants), slices.Max(grants), len(grants) - 1}
}

// sentIn returns the requests of all clients in sp, except those that only set up or maintain a
// connection. If it cannot tell what they were, it sets c.unknown.
func (a *acquirer) sentIn(sp span, c *cost) []wire.Request {
	requests := slices.DeleteFunc(a.Log(sp.from), func(r wire.Request) bool {
		return r.Sent >= sp.to || r.Background || r.Pushed
	})
	// The log of an unknown or encrypted protocol has writes to the connection, not requests.
	opaque := slices.ContainsFunc(requests, func(r wire.Request) bool { return r.Opaque })
	if !a.HasServer() || len(requests) == 0 || opaque || a.World().Requests().Forgot(sp.from) {
		c.unknown = true
	}
	return requests
}

// countPerGrant adds the requests and the grants of sp to c.
func (a *acquirer) countPerGrant(sp span, c *cost) {
	if sp.grants > 0 {
		c.requests += len(a.sentIn(sp, c))
		c.grants += sp.grants
	}
}

// countRoundTrips acquires and releases the lock of each turn, one at a time, and adds the round
// trips of each acquire to c.
func (a *acquirer) countRoundTrips(turns []turn, c *cost) {
	for _, x := range turns {
		from := a.Now()
		times, _ := a.cycle(x.client, x.lock, a.limit)
		if times.Granted != 0 {
			a.observeAcquire(x.client, from, times.Granted, c)
		}
	}
}

// observeAcquire adds to c the round trips of a client's acquire, which had the client to itself between the two
// times. It returns the number of its requests.
func (a *acquirer) observeAcquire(client int, from, granted time.Duration, c *cost) (requests int) {
	own := a.sentBy(client, span{from: from, to: granted}, c)
	n := roundTrips(own, granted)
	c.roundTrips = append(c.roundTrips, float64(n))
	c.unknown = c.unknown || n == 0
	return len(own)
}

// sentBy is like sentIn, for the requests of one client.
func (a *acquirer) sentBy(client int, sp span, c *cost) []wire.Request {
	return slices.DeleteFunc(a.sentIn(sp, c), func(r wire.Request) bool { return r.Client != client })
}

// roundTrips returns the length of the longest chain of requests in which each was sent after the
// reply to the one before, and the last reply came before the grant. The requests must be in the
// order of sending.
func roundTrips(requests []wire.Request, granted time.Duration) (n int) {
	next := granted
	for _, r := range slices.Backward(requests) {
		if r.Replied != 0 && r.Replied <= next {
			n++
			next = r.Sent
		}
	}
	return n
}

// metrics returns the figures that are known, which are none if c is nil.
func (c *cost) metrics() (metrics []result.Metric) {
	if c == nil || c.unknown {
		return nil
	}
	if len(c.roundTrips) > 0 {
		metrics = append(metrics, result.Metric{Name: result.RoundTripsName, Unit: "round trips",
			Value: stats.Median(c.roundTrips), Better: result.LowerIsBetter})
	}
	if c.grants > 0 {
		metrics = append(metrics, result.Metric{Name: result.RequestsPerGrantName, Unit: "requests",
			Value: float64(c.requests) / float64(c.grants), Better: result.LowerIsBetter})
	}
	return metrics
}
