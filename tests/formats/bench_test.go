package formats

import (
	"bytes"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

func TestBenchmark(t *testing.T) {
	file := stored(t, "eb18968a/bench.json")
	r, err := result.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := r.Write(&b); err != nil {
		t.Fatal(err)
	}
	wantKept(t, file, b.Bytes())

	wantEqual(t, "kind", r.Kind, result.Acquire)
	row := r.Cells[0]
	median, _ := row.Distribution().Quantile(0.5)
	requests, _ := row.Metric("requests")
	wantEqual(t, "median", time.Duration(median.Value), 6703193*time.Nanosecond)
	wantEqual(t, "requests", requests, result.Metric{Name: "requests", Unit: "requests", Value: 2, Better: result.LowerIsBetter})
	wantEqual(t, "unknown, because the host was overloaded", r.Unknown(), true)
}
