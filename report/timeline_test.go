package report

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
)

// A fault's description includes its trigger: slow writes differ from a slow link, and a
// pause before the second write from a pause at a fixed time.
func TestDescribeFaultIncludesTrigger(t *testing.T) {
	for line, want := range map[string]string{
		"2s +6s latency c1 40ms":                       "c1: latency 40ms from",
		"2s +6s latency c1 40ms writes":                "c1: latency 40ms writes from",
		"2s +6s targeted-pause c1 writes before:2":     "c1: targeted-pause writes before:2 from",
		"2s +6s targeted-partition c1 9.8s answered:1": "c1: targeted-partition 9.8s answered:1 from",
		"2s targeted-lose-reply c1 reads applied:3":    "c1: targeted-lose-reply reads applied:3 at",
		"2s +6s refuse store 300permille reads":        "store: refuse 30% reads from",
		"2s +6s clock-stop c1":                         "c1: clock-stop from",
	} {
		f, err := fault.ParseFault(line)
		if err != nil {
			t.Fatal(err)
		}
		if got := describeFault(f); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want prefix %q", line, got, want)
		}
	}
}
