package result_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

func FuzzRead(f *testing.F) {
	f.Add([]byte(`{"schema":"lockproof.bench/v1","kind":"acquire","date":"2026-01-01T00:00:00Z","machine":{"os":"linux","arch":"amd64","cores":2,"go":"go1.26"},"cells":[{"name":"nats/reacquire","metrics":[{"name":"acquire/CAS","unit":"x","value":1.1}]}]}`))
	f.Add([]byte(`{"schema":"lockproof.bench/v2"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := result.Read(b)
		if err != nil {
			return
		}
		var file bytes.Buffer
		if err := r.Write(&file); err != nil {
			t.Fatal(err)
		}
		if _, err := result.Read(file.Bytes()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestMinSamples(t *testing.T) {
	for _, n := range []int{result.MinSamples - 1, result.MinSamples} {
		d, _ := result.NewDistribution("", make([]time.Duration, n))
		if _, ok := d.Quantile(0.5); ok != (n == result.MinSamples) {
			t.Errorf("%d samples have a median: %v", n, ok)
		}
	}
}
