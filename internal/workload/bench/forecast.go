package bench

// This file estimates how long Tune takes. Nearly all of that time is spent waiting for leases, so it
// follows from the ttls that are measured.

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// roundTTLs is the usual length of a round, in ttls. Its longest trial waits for a renewal, goes through
// an outage, and then waits for a lease to expire.
const roundTTLs = 3

// A forecast is the work that Tune expects to do after the setting that it is measuring.
type forecast struct {
	// searches has the ttl of each setting that is still to be measured.
	searches []time.Duration
	// final is the ttl of the final trial, which has finalRounds rounds.
	final       time.Duration
	finalRounds int
	// storeRounds is the number of the store's own failovers, which follow the final trial.
	storeRounds int
	// inTurn is the number of trials in a round if they cannot run at the same time, and otherwise 1.
	inTurn int
	// overrun is by how much the latest round took longer than its ttls, as when clients start slowly.
	overrun time.Duration
}

// forecast returns all the work of Tune, provided that its first guess at a ttl is right. The defaults of
// c must be filled in.
func (c TuneConfig) forecast() forecast {
	// A failover takes a little more than a ttl, and a holder survives an outage of about half a ttl.
	likely := max(2*c.Needs.Survive, c.firstTTL(c.Renewals[0]))
	if c.Needs.MaxFailover > 0 {
		likely = withoutMargin(c.Needs.MaxFailover)
	}
	likely = min(max(likely.Truncate(time.Second), time.Second), maxTunedTTL)
	f := forecast{final: likely, finalRounds: c.finalRounds(), inTurn: 1}
	for _, r := range c.Renewals {
		if len(c.TTLs) == 0 {
			f.searches = append(f.searches, c.firstTTL(r), likely)
		}
		f.searches = append(f.searches, c.TTLs...)
	}
	if len(c.TTLs) > 0 {
		// As in series.best, take the longest ttl that is fast enough, or the shortest that survives.
		i, exact := slices.BinarySearch(c.TTLs, likely)
		switch {
		case c.Needs.MaxFailover > 0 && !exact:
			i--
		case c.Needs.MaxFailover == 0 && c.Needs.Survive == 0:
			i = len(c.TTLs)
		}
		f.final = c.TTLs[min(max(i, 0), len(c.TTLs)-1)]
	}
	if a := c.Subject.Application; a != nil && replica.Collide(a, c.Backend, c.Backends) {
		f.inTurn = len(outages)*searchWidth + roundTakeovers
	}
	if c.Subject.Application == nil && c.storeFailsOver() {
		f.storeRounds = DefaultStoreFailovers
	}
	return f
}

// round returns the expected length of a round with the given ttl.
func (f forecast) round(ttl time.Duration) time.Duration {
	return time.Duration(roundTTLs*f.inTurn)*ttl + f.overrun
}

// total returns the expected length of all the work in f.
func (f forecast) total() time.Duration {
	d := time.Duration(f.finalRounds+f.storeRounds) * f.round(f.final)
	for _, ttl := range f.searches {
		d += searchRounds * f.round(ttl)
	}
	return d
}

// Forecast says how long Tune will take on a real server, and what makes it that long. c must be valid.
func (c TuneConfig) Forecast() string {
	c = c.withDefaults()
	f := c.forecast()
	text := "This will take about " + humanize.TimeLeft(f.total())
	if c.Needs.Survive > 0 {
		final := time.Duration(f.finalRounds) * f.round(f.final)
		text += fmt.Sprintf(", of which %s repeat each outage %d times", humanize.TimeLeft(final), finalOutages)
	}
	if len(c.TTLs) == 0 {
		text += fmt.Sprintf(". That allows for %s; each further one adds about %s",
			humanize.Counted(len(f.searches), "ttl"), humanize.TimeLeft(searchRounds*f.round(f.final)))
	}
	return text + "."
}

// playRound calls play, which runs round i of n with the given ttl, after it has reported the progress.
func (t *tuner) playRound(ttl time.Duration, name string, i, n int, play func() error) error {
	t.c.progress(Step{
		Text: fmt.Sprintf("ttl %s, %s %d of %d", ttl, name, i+1, n), Done: i, Total: n,
		Left: time.Duration(n-i)*t.ahead.round(ttl) + t.ahead.total(),
	})
	began := time.Now()
	err := play()
	t.ahead.overrun = max(0, t.ahead.overrun+time.Since(began)-t.ahead.round(ttl))
	return err
}
