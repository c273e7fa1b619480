package linearizability

import (
	"context"
	"fmt"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// BenchmarkCheckSmall measures the cost per simulated seed.
func BenchmarkCheckSmall(b *testing.B) {
	p, h := historytest.Contended(5, 300, 1)
	b.ReportAllocs()
	for b.Loop() {
		if v := Check(context.Background(), p, h); v.Verdict != verdict.OK {
			b.Fatal(v)
		}
	}
	b.ReportMetric(float64(len(h))*float64(b.N)/b.Elapsed().Seconds(), "events/s")
}

func BenchmarkCoverageSmall(b *testing.B) {
	p, h := historytest.Contended(5, 300, 1)
	b.ReportAllocs()
	for b.Loop() {
		CoverageOf(p, h)
	}
}

// BenchmarkSearchSmall checks a history whose conflict must be found.
func BenchmarkSearchSmall(b *testing.B) {
	p, h := historytest.Contended(5, 300, 1)
	for i := range h {
		if h[i].Op == history.OpAcquire && h[i].Phase == history.OK && h[i].Grant == 30 {
			h[i].Token = 28
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		if v := Check(context.Background(), p, h); v.Verdict != verdict.Violation {
			b.Fatal(v)
		}
	}
}

// BenchmarkMillion checks a million operations on one contended lock. Both metrics include
// unswept garbage, and peak-MB includes the history.
func BenchmarkMillion(b *testing.B) {
	const operations = 1_000_000
	p, h := historytest.Contended(5, operations, 1)
	runtime.GC()
	before := heap()
	peak := peakHeap(func() {
		for b.Loop() {
			if v := Check(context.Background(), p, h); v.Verdict != verdict.OK {
				b.Fatal(v)
			}
		}
	})
	b.ReportMetric(float64(len(h))*float64(b.N)/b.Elapsed().Seconds(), "events/s")
	b.ReportMetric(float64(peak)/1e6, "peak-MB")
	b.ReportMetric(float64(peak-before)/1e6, "checker-MB")
}

// peakHeap returns the largest heap while f runs.
func peakHeap(f func()) uint64 {
	peak := uint64(0)
	stop, stopped := make(chan struct{}), make(chan struct{})
	// The sampler is stopped and waited for below.
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			case <-time.After(5 * time.Millisecond):
				peak = max(peak, heap())
			}
		}
	}()
	defer func() { <-stopped }()
	defer close(stop)
	f()
	return peak
}

func heap() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// BenchmarkMillionViolated is BenchmarkMillion with one decreasing token in the middle.
func BenchmarkMillionViolated(b *testing.B) {
	p, h := historytest.Contended(5, 1_000_000, 1)
	wrong := false
	for i := len(h) / 2; !wrong; i++ {
		if h[i].Op == history.OpAcquire && h[i].Phase == history.OK {
			h[i].Token -= 1000
			wrong = true
		}
	}
	for b.Loop() {
		v := Check(context.Background(), p, h)
		if property, _ := v.Property(verdict.LockLinearizability); property.Verdict != verdict.Violation {
			b.Fatal(property)
		}
	}
}

// manyLocks returns a history in which each of many locks is acquired and released several times,
// by clientOf and processOf. In each round, all acquires are invoked before the first is granted.
func manyLocks(locks, rounds int, clientOf, processOf func(lock int) int) (history.Params, history.Events) {
	p := history.Params{TTL: 10 * time.Second, LivenessTTLs: 5, Promises: history.LeasePromises(10*time.Second, 0)}
	p.Promises.Tokens = true
	h := make(history.Events, 0, 4*locks*rounds)
	names := make([]string, locks)
	for i := range names {
		names[i] = fmt.Sprintf("lock-%d", i)
	}
	now, grant := int64(0), int64(0)
	for range rounds {
		for _, do := range []struct {
			op    history.Op
			phase history.Phase
		}{{history.OpAcquire, history.Invoke}, {history.OpAcquire, history.OK}, {history.OpRelease, history.Invoke}, {history.OpRelease, history.OK}} {
			for i, name := range names {
				now++
				e := history.Event{At: now, Client: clientOf(i), Process: processOf(i), Lock: name, Op: do.op, Phase: do.phase}
				if do.op == history.OpRelease || do.phase == history.OK {
					e.Grant = grant + 1 + int64(i)
				}
				if do.op == history.OpAcquire && do.phase == history.OK {
					e.Token = uint64(e.Grant)
				}
				h = append(h, e)
			}
		}
		grant += int64(locks)
	}
	return p, h
}

// Four times the locks, and so the events, should take about four times the memory. A table of
// clients per lock would take 16 times.
func TestMemoryIsLinearInEvents(t *testing.T) {
	one, each := func(int) int { return 0 }, func(lock int) int { return lock }
	for name, of := range map[string]struct{ client, process func(int) int }{
		"a client for each lock":                     {each, each},
		"one client, one process":                    {one, one},
		"one client, a process for each lock":        {one, each},
		"a hundred clients, a process for each lock": {func(lock int) int { return lock % 100 }, each},
		"a hundred clients, a process for each":      {func(lock int) int { return lock % 100 }, func(lock int) int { return lock % 100 }},
	} {
		cost := func(locks int) uint64 {
			p, h := manyLocks(locks, 3, of.client, of.process)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			v := Check(context.Background(), p, h)
			runtime.ReadMemStats(&after)
			if v.Verdict == verdict.Violation || v.Malformed != "" {
				t.Fatalf("%s: %+v", name, v)
			}
			return after.TotalAlloc - before.TotalAlloc
		}
		locks := slow.Size(400, 2_000)
		small, large := cost(locks), cost(4*locks)
		t.Logf("%s: %d and %d bytes", name, small, large)
		if large > 6*small {
			t.Errorf("%s: %d locks cost %d bytes, four times as many cost %d", name, locks, small, large)
		}
	}
}

// BenchmarkManyLocks checks a million events of ten thousand locks.
func BenchmarkManyLocks(b *testing.B) {
	one, each := func(int) int { return 0 }, func(lock int) int { return lock }
	for name, of := range map[string]func(int) int{"each": each, "one": one} {
		b.Run(name, func(b *testing.B) {
			p, h := manyLocks(10_000, 25, of, of)
			b.ReportAllocs()
			for b.Loop() {
				if v := Check(context.Background(), p, h); v.Verdict == verdict.Violation || v.Malformed != "" {
					b.Fatal(v)
				}
			}
		})
	}
}
