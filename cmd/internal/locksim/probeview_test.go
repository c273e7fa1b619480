package locksim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
)

func TestProgressGoesOnWhileNoProbeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		status := cli.NewStatus(&log)
		view := newProbeView(status.Context(t.Context()), &output{stderr: status.Stderr()})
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
