package timeline

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// Hindered reports whether the conditions of a random run may have kept the client from the server
// at some time in [from, to]. The client may be history.AllClients, which asks about any client.
//
// These conditions are outages, slow links and recorded stalls. A probe has none of them. Its links
// are fast, and it is repeated after a stall, so a stall makes its symptom undecided. A random run is
// not repeated, but has many cases. So it exempts the cases that a stall has hit, and judges the rest.
//
// Do not use Hindered for a time limit, because a short hindrance does not explain a long wait.
func (t *Timeline) Hindered(client int, from, to time.Duration) bool {
	return t.hindrances.Any(from, to, func(i history.Interval) bool {
		return i.Client == client || i.Client == history.AllClients || client == history.AllClients
	})
}

// obstaclesOf returns the times in which an outage, a denial or a slow link may have kept the client
// from the server. A slow link lasts for the whole run.
func (t *Timeline) obstaclesOf(client int) (all []index.Span) {
	for _, i := range t.obstacles {
		if i.Client == client || i.Client == history.AllClients {
			all = append(all, index.Span{From: i.From, To: i.To})
		}
	}
	return all
}

// readHindrances sets t.obstacles, t.slowReplies and t.hindrances.
func (t *Timeline) readHindrances() {
	if t.IsProbe() {
		return
	}
	t.obstacles = slices.Clone(t.Denials)
	for _, i := range t.Outages {
		if i.Client == history.AllClients && !t.Simulated {
			t.slowReplies = append(t.slowReplies, index.Span{From: i.From, To: i.To})
		} else {
			t.obstacles = append(t.obstacles, i)
		}
	}
	headroom := limits.RequestHeadroom(t.RequestTimeout)
	for client, roundTrip := range t.RoundTrips {
		if roundTrip > headroom {
			t.obstacles = append(t.obstacles, history.Interval{Client: client, To: index.Never})
		}
	}
	hindrances := slices.Concat(t.obstacles, t.Outages)
	// Stalls count if they add up to enough to make a request time out, or to cost a lease.
	stalls := t.RecordedStalls()
	for _, i := range slices.Concat(addingUp(stalls, headroom, t.RequestTimeout), addingUp(stalls, limits.LongStall(t.TTL), t.TTL)) {
		hindrances = append(hindrances, history.Interval{Client: history.AllClients, From: i.From, To: i.To})
	}
	t.hindrances = intervals.New(hindrances, func(i history.Interval) (from, to time.Duration) { return i.From, i.To })
}
