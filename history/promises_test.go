package history_test

import (
	"testing"

	"github.com/lockproof/lockproof/history"
)

func TestPromisesReadForever(t *testing.T) {
	var p history.Promises
	if err := p.UnmarshalJSON([]byte(`{"shortest_lease":"forever"}`)); err != nil || p.ShortestLease != history.Forever {
		t.Errorf("got %v, %v", p.ShortestLease, err)
	}
}
