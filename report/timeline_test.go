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
		"2s +6s pause c1 writes before nth=2":          "c1: pause writes before:2 from",
		"2s +6s partition c1 answered nth=1 idle=9.8s": "c1: partition 9.8s answered:1 from",
		"2s lose-reply c1 reads nth=3":                 "c1: lose-reply reads applied:3 at",
		"2s +6s refuse store reads 30%":                "store: refuse 30% reads from",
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
