package bench_test

import (
	"bufio"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/internal/workload/bench"
)

// programArgument makes the test binary serveProgram.
const programArgument = "-program="

// The program's acquire takes callTime, and its answer another pipeTime.
const callTime, pipeTime = ms, 20 * ms

// serveProgram speaks the subject protocol, and grants every lock.
func serveProgram(timed bool) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var r protocol.Request
		if json.Unmarshal(lines.Bytes(), &r) != nil {
			return
		}
		answer := map[string]any{"type": "ok", "id": r.ID}
		switch now, _ := protocol.Monotonic(); {
		case r.Type == protocol.Cancel:
			continue
		case r.Type == protocol.Describe || r.Type == protocol.Init:
			answer["protocol"] = protocol.Version
		case r.Type == protocol.Acquire:
			<-time.After(callTime + pipeTime)
			if timed {
				answer["started_ns"], answer["ended_ns"] = now, now+callTime
			}
		}
		_ = json.NewEncoder(os.Stdout).Encode(answer)
	}
}

func TestProgramTimesItsOwnCalls(t *testing.T) {
	t.Parallel()
	if _, ok := protocol.Monotonic(); !ok {
		t.Skip("there is no clock that processes share")
	}
	for _, mode := range []string{"timed", "untimed"} {
		subject, err := world.Command(t.Context(), backend.Kind{}, "exec:test", os.Args[0], programArgument+mode)
		if err != nil {
			t.Fatal(err)
		}
		r := must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{
			Subject: subject, Backend: "none", Backends: []backend.Kind{backend.None()}, Cases: []bench.Case{bench.FirstUse}, Samples: 10,
		}))
		p50, noted := quantile(t, r.Cells[0], 0.5), slices.ContainsFunc(r.Notes, func(s string) bool { return strings.Contains(s, "include the pipe") })
		if mode == "timed" && (p50 != callTime || noted) || mode == "untimed" && (p50 < pipeTime || !noted) {
			t.Errorf("%s: p50 %s, notes %q", mode, p50, r.Notes)
		}
	}
}
