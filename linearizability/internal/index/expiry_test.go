package index

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

func TestDeadlineSkipsPauses(t *testing.T) {
	s := time.Second
	for _, test := range []struct {
		name     string
		paused   []history.Interval
		from, to time.Duration
	}{
		{"never paused", nil, 10, 15},
		{"paused before", []history.Interval{{Client: 0, From: 1e9, To: 9e9}}, 10, 15},
		{"paused at the start", []history.Interval{{Client: 0, From: 9e9, To: 12e9}}, 10, 17},
		{"paused inside", []history.Interval{{Client: 0, From: 11e9, To: 13e9}}, 10, 17},
		{"paused twice", []history.Interval{{Client: 0, From: 11e9, To: 13e9}, {Client: 0, From: 14e9, To: 15e9}}, 10, 18},
		{"pauses overlap", []history.Interval{{Client: 0, From: 11e9, To: 13e9}, {Client: 0, From: 12e9, To: 14e9}}, 10, 18},
		{"another client", []history.Interval{{Client: 1, From: 11e9, To: 13e9}}, 10, 15},
		{"paused after", []history.Interval{{Client: 0, From: 16e9, To: 17e9}}, 10, 15},
	} {
		if got := AfterRunning(test.paused, 0, test.from*s, 5*s); got != test.to*s {
			t.Errorf("%s: %s, want %ds", test.name, Text(got), test.to)
		}
	}
}
