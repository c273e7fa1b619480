package linearizability

import (
	"math/rand/v2"
	"testing"
)

func TestTableIsAMap(t *testing.T) {
	var numbers table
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
		if len(numbers.rest) != 2 {
			t.Errorf("the map has %v, want only the numbers beyond the slice", numbers.rest)
		}
		numbers.reset()
	}
}

func TestProcessWithManyOpenAcquires(t *testing.T) {
	var p process
	r, open := rand.New(rand.NewPCG(1, 1)), map[int32]bool{}
	for range 1000 {
		lock := r.Int32N(3 * fewOpen)
		switch at := p.openOf(lock); {
		case at >= 0 != open[lock] || at >= 0 && p.open[at].lock != lock:
			t.Fatalf("lock %d is at %d of %v", lock, at, p.open)
		case at >= 0:
			p.closed(at)
		default:
			p.opened(openAcquire{lock: lock})
		}
		if open[lock] = !open[lock]; len(p.open) > fewOpen && len(p.many) != len(p.open) {
			t.Fatalf("%d of %d open acquires are indexed", len(p.many), len(p.open))
		}
	}
}
