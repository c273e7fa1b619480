package report

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/scenario"
)

func TestReplayLines(t *testing.T) {
	s := scenario.Scenario{Subject: "natslock", Seed: 7}.WithDefaults()
	s.Kinds = passing().Scenario.Kinds
	if got, want := ReplayLine(s), "locksim run --subject natslock --backend sim --faults latency --seed 7"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	s.Clients, s.Kinds = 9, nil
	if got, want := ReplayLine(s), "locksim run --subject natslock --backend sim --clients 9 --faults none --seed 7"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	s.RenewEvery, s.MaxClockDriftPPM = scenario.Duration(2*time.Second), 500
	if got, want := ReplayLine(s), "locksim run --subject natslock --backend sim --clients 9 --renew 2s --max-clock-drift 500ppm --faults none --seed 7"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	s.Workload.Try, s.Workload.HoldMax = 5, scenario.Duration(time.Minute)
	if got, want := ReplayLine(s), "locksim run --subject natslock --backend sim --clients 9 --renew 2s --max-clock-drift 500ppm --faults none --workload hold=1m0s,try=0.5% --seed 7"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	s = scenario.Scenario{Backend: "nats", Processes: true, Seed: 7}.WithDefaults()
	if got, want := ReplayLine(s), "locksim run --subject reference --backend nats --processes --ttl 10s --duration 2m0s --faults none --seed 7"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got, want := replayFolderLine("mine", scenario.Scenario{Subject: "exec:./x"}), "locksim replay mine --allow-exec"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got, want := replayFolderLine("my runs/it's", scenario.Scenario{}), `locksim replay 'my runs/it'\''s'`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
