package explore

// This file puts the progress of a run into words.

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
)

// A Meter adds up the progress of the calls of Run that serve one command, such as those for two
// subjects. Config.Progress is called only when something has happened, but a Meter can be read at
// any time. It is safe for concurrent use.
type Meter struct {
	began time.Time
	mu    sync.Mutex
	// sources has the latest progress of each call of Run.
	sources []*Progress
}

// NewMeter returns a Meter whose clock starts now.
func NewMeter() *Meter { return &Meter{began: time.Now()} }

// Source returns a function to use as the Config.Progress of one call of Run.
func (m *Meter) Source() func(Progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	latest := new(Progress)
	m.sources = append(m.sources, latest)
	return func(p Progress) {
		m.mu.Lock()
		defer m.mu.Unlock()
		*latest = p
	}
}

// A Reading is what a Meter shows at one moment.
type Reading struct {
	// Done and Planned are the sums of those fields of Progress.
	Done, Planned int
	// Stage is "measuring" until probes are planned, and then "probing".
	Stage string
	// Detail says the rest, such as "412 of 906 in 35s, 0 violations, about 40s left".
	Detail string
}

// String returns r as a line for a log.
func (r Reading) String() string { return r.Stage + ": " + r.Detail }

// Read returns the present progress.
func (m *Meter) Read() Reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	var sum Progress
	var left time.Duration
	for _, p := range m.sources {
		sum.Measuring = cmp.Or(sum.Measuring, p.Measuring)
		sum.Early += p.Early
		sum.Done += p.Done
		sum.Planned += p.Planned
		sum.Violations += p.Violations
		sum.Unconfirmed += p.Unconfirmed
		sum.more = sum.more || p.more || p.Planned == 0
		if p.deadline.After(sum.deadline) {
			sum.deadline = p.deadline
		}
		left = max(left, p.pace.left(now)) // the sources run side by side
	}

	r := Reading{Done: sum.Done, Planned: sum.Planned, Stage: "probing"}
	elapsed := now.Sub(m.began).Truncate(time.Second)
	parts := []string{fmt.Sprintf("%d of %d in %s", sum.Done, sum.Planned, elapsed)}
	if sum.Planned == 0 {
		r.Stage = "measuring"
		parts = []string{fmt.Sprintf("%s (%s)", cmp.Or(sum.Measuring, "starting"), elapsed)}
	}
	if sum.Planned == 0 && sum.Early > 0 {
		parts = append(parts, humanize.Counted(sum.Early, "probe"))
	}
	if sum.Planned > 0 || sum.Violations > 0 {
		parts = append(parts, humanize.Counted(sum.Violations, "violation"))
	}
	if sum.Unconfirmed > 0 {
		parts = append(parts, fmt.Sprintf("%d unconfirmed", sum.Unconfirmed))
	}
	switch budget := sum.deadline.Sub(now); {
	case sum.Planned == 0:
	case !sum.deadline.IsZero() && budget <= 0:
	case budget > 0 && (left == 0 || left > budget || sum.more):
		parts = append(parts, "at most "+humanize.TimeLeft(budget)+" left")
	case left > 0 && sum.more:
		parts = append(parts, "at least "+humanize.TimeLeft(left)+" left")
	case left > 0:
		parts = append(parts, "about "+humanize.TimeLeft(left)+" left")
	}
	r.Detail = strings.Join(parts, ", ")
	return r
}
