package linearizability

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestIDMap(t *testing.T) {
	var numbers idMap
	ids := []int64{1 << 30, denseLimit + 1, denseLimit + 2, denseLimit + 4, 3, 0, 4, denseLimit - 1, denseLimit + 3}
	for range 2 {
		for n, id := range ids {
			numbers.put(id, int32(n))
			for i, id := range ids {
				if at, ok := numbers.get(id); ok != (i <= n) || ok && int(at) != i {
					t.Fatalf("after %v: get(%d) = %d, %v", ids[:n+1], id, at, ok)
				}
			}
		}
		if len(numbers.sparse) != 2 {
			t.Errorf("the map has %v, want only the numbers beyond the slice", numbers.sparse)
		}
		numbers.reset()
	}
}

func TestIndexManyOpenAcquires(t *testing.T) {
	var p process
	r, open := rand.New(rand.NewPCG(1, 1)), map[int32]bool{}
	for range 1000 {
		lock := r.Int32N(3 * maxLinearSearch)
		switch at := p.findOpen(lock); {
		case at >= 0 != open[lock] || at >= 0 && p.open[at].lock != lock:
			t.Fatalf("lock %d is at %d of %v", lock, at, p.open)
		case at >= 0:
			p.removeOpen(at)
		default:
			p.addOpen(openAcquire{lock: lock})
		}
		if open[lock] = !open[lock]; len(p.open) > maxLinearSearch && len(p.byLock) != len(p.open) {
			t.Fatalf("%d of %d open acquires are indexed", len(p.byLock), len(p.open))
		}
	}
}

// TestIndexPreallocates checks that the largest slices are not grown step by step.
func TestIndexPreallocates(t *testing.T) {
	const n = 512
	x := index{}
	x.reserve(slices.Repeat(events("acquire c0 1-2; release c0 3-4; acquire c1 5-6 fail; inspect c1 7-8"), n))
	var sub subhistory
	sub.reserve(slices.Repeat([]attempt{{holder: -1}, {failed: true}, {failed: true, holder: -1}}, n))
	for i, got := range []int{cap(x.grants), cap(x.calls) / 4, cap(sub.indeterminate), cap(sub.observed)} {
		if got < n || got >= 2*n {
			t.Errorf("slice %d has room for %d rounds, want %d", i, got, n)
		}
	}
}
