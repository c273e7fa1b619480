package locksim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
)

func TestProgressGoesOnWhileNoProbeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		view := newProbeView(&output{stderr: &log})
		c := view.follow(scenario.Scenario{}, explore.Config{})
		c.Progress(explore.Progress{Measuring: "how long a crashed holder keeps the lock"})
		time.Sleep(10 * time.Second)
		c.Notify(strings.Repeat("A long message. ", 6))
		c.Progress(explore.Progress{Planned: 97, Unconfirmed: 1})
		time.Sleep(85 * time.Second)
		view.stop()
		const want = `measuring: how long a crashed holder keeps the lock (2s)
measuring: how long a crashed holder keeps the lock (6s)
locksim: A long message. A long message. A long message. A long message. A long
message. A long message.
probing: 0 of 97 in 14s, 0 violations, 1 unconfirmed
probing: 0 of 97 in 30s, 0 violations, 1 unconfirmed
probing: 0 of 97 in 1m0s, 0 violations, 1 unconfirmed
probing: 0 of 97 in 1m30s, 0 violations, 1 unconfirmed
`
		if log.String() != want {
			t.Errorf("got:\n%swant:\n%s", &log, want)
		}
	})
}

func TestBarLeavesRoomForTheWords(t *testing.T) {
	r := explore.Reading{Done: 1, Planned: 2, Stage: "probing", Detail: "1 of 2 in 5s"}
	for width, want := range map[int]string{
		80: "probing [==========          ] 1 of 2 in 5s",
		29: "probing [===   ] 1 of 2 in 5s",
		24: "probing: 1 of 2 in 5s",
		16: "probing: 1 of 2…",
	} {
		if got := barLine(r, width); got != want {
			t.Errorf("in %d columns: got %q, want %q", width, got, want)
		}
	}
}
