package locksim

import (
	"cmp"
	"encoding/json"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/internal/executor/scenario"
)

func TestLongCommandsShowProgress(t *testing.T) {
	t.Chdir(t.TempDir())
	live, err := json.Marshal(scenario.Scenario{
		Subject: "reference", Backend: "nats", Seed: 7, TTL: scenario.Duration(time.Second), Duration: scenario.Duration(time.Hour),
	}.WithDefaults())
	if err := cmp.Or(err, os.WriteFile("live.json", live, 0o600)); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup // they mostly wait
	for command, want := range map[string]string{
		"run --seeds 1000000 --workers 1":            `simulating: \d+ of 1,000,000 seeds, 0 failed .*, about .* left`,
		"run --budget 1h --workers 1":                `simulating: \d+ seeds?, 0 failed .*, about .* left`,
		"run --backend nats --duration 1h":           `running: seed 1 on nats .*, about .* left`,
		"run --backend nats --duration 1h --seeds 2": `running: on nats, 0 of 2 seeds, 0 failed .*, about .* left`,
		"replay live.json":                           `replaying: seed 7 on nats .*, about .* left`,
		"sweep start --seeds 10 --local 0":           `sweeping: 0 of 10 seeds, 0 failed, 0 in flight \(\w+\)$`,
	} {
		all.Go(func() { clitest.WantProgress(t, rootCommand(), want, strings.Fields(command)...) })
	}
	all.Wait()
}
