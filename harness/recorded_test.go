package harness_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
)

// TestRunsAreAsRecorded compares simulated runs with testdata/runs: the course that
// each took (its trace hash), the history of it, and all that is said of that. It
// notices what no property is about: a lock, a simulator or a recorder that does
// something else than before. Run it with -rewrite after a change that means to, and
// read the difference.
//
//	run subject=reference faults=all seed=1 [clients=5] [locks=1]
func TestRunsAreAsRecorded(t *testing.T) { compareRuns(t, "testdata/runs") }

// TestBrokenRunsAreAsRecorded does the same for locks that are broken.
func TestBrokenRunsAreAsRecorded(t *testing.T) { compareRuns(t, "testdata/brokenruns") }

func compareRuns(t *testing.T, path string) {
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		var subject, faults string
		var seed uint64
		clients, locks := 0, 0
		for _, a := range d.CmdArgs {
			value := strings.Join(a.Vals, ",")
			var err error
			switch a.Key {
			case "subject":
				subject = value
			case "faults":
				faults = value
			case "seed":
				seed, err = strconv.ParseUint(value, 10, 64)
			case "clients":
				clients, err = strconv.Atoi(value)
			case "locks":
				locks, err = strconv.Atoi(value)
			default:
				t.Fatalf("%s: unknown argument %s", d.Pos, a.Key)
			}
			if err != nil {
				t.Fatalf("%s: %v", d.Pos, err)
			}
		}
		s := fixture.Default(t, subject, faults)
		if clients > 0 {
			s.Clients = clients
		}
		if locks > 0 {
			s.Locks = locks
		}
		return recorded(t, simulated(t, fixture.Draw(t, s, seed)))
	})
}

// recorded is what is compared of a run.
func recorded(t *testing.T, r *harness.Result) string {
	t.Helper()
	events := sha256.New()
	if err := history.Write(events, r.Params, r.History); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "trace %016x, %d events %.8x, %d store operations\n", r.TraceHash, len(r.History), events.Sum(nil), r.Counters.StoreOps)
	for _, p := range r.Verdict.Properties {
		if p.Verdict == linearizability.NotApplicable {
			continue
		}
		fmt.Fprintf(&b, "%s %v: %s", p.Name, p.Verdict, p.Detail)
		if len(p.Events) > 0 {
			fmt.Fprintf(&b, " [%d of %d ns, events %v]", p.Count, p.Size, p.Events)
		}
		b.WriteString("\n")
	}
	c := r.Coverage
	times := sha256.New()
	fmt.Fprint(io.Writer(times), c.Uncontended, c.Calm, c.ContendedWait, c.Failover, c.Handoff)
	c.Uncontended, c.Calm, c.ContendedWait, c.Failover, c.Handoff = nil, nil, nil, nil, nil
	fmt.Fprintf(&b, "%+v\ntimes %.8x\n", c, times.Sum(nil))
	return b.String()
}
