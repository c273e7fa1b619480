package history_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

const second = history.Duration(time.Second)

func TestProfileSurvivesItsFile(t *testing.T) {
	for _, m := range []history.Profile{{Lease: second}, {Manual: true}, {Closes: true}} {
		p, h := historytest.Parse("TTL=100; acquire c0 0-1")
		p.Profile = &m
		got, _, err := history.Read(strings.NewReader(historytest.Encode(p, h)))
		if err != nil || got.Profile == nil || *got.Profile != m {
			t.Errorf("got %+v, %v, want %+v", got.Profile, err, m)
		}
	}
}

func TestProfileNeedsValidPatterns(t *testing.T) {
	for _, work := range []history.Work{{LockRequests: "("}, {Tasks: history.TaskProfile{Submits: "("}}} {
		if err := (history.Profile{Work: work}).Validate(); err == nil {
			t.Errorf("%+v was accepted", work)
		}
	}
}
