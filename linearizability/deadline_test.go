package linearizability

import (
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

func TestDeadlineSkipsPauses(t *testing.T) {
	s := int64(1e9)
	for _, test := range []struct {
		name     string
		faulty   []history.Interval
		from, to int64
	}{
		{"never paused", nil, 10, 15},
		{"paused before", []history.Interval{{0, 1e9, 9e9}}, 10, 15},
		{"paused at the start", []history.Interval{{0, 9e9, 12e9}}, 10, 17},
		{"paused inside", []history.Interval{{0, 11e9, 13e9}}, 10, 17},
		{"paused twice", []history.Interval{{0, 11e9, 13e9}, {0, 14e9, 15e9}}, 10, 18},
		{"pauses overlap", []history.Interval{{0, 11e9, 13e9}, {0, 12e9, 14e9}}, 10, 18},
		{"another client", []history.Interval{{1, 11e9, 13e9}}, 10, 15},
		{"paused after", []history.Interval{{0, 16e9, 17e9}}, 10, 15},
	} {
		if got := afterRunning(test.faulty, 0, test.from*s, 5*s); got != test.to*s {
			t.Errorf("%s: %s, want %ds", test.name, humanize.Time(got), test.to)
		}
	}
}
