package wire

import (
	"testing"
	"time"
)

func TestLongLogKeepsBothEnds(t *testing.T) {
	const total = 4*kept + 1
	l := NewLog(func() time.Duration { return 1 }, nil)
	for i := 1; i <= total; i++ {
		if id := l.Sent(Request{Client: i}); id != ID(i) {
			t.Fatalf("request %d has ID %d", i, id)
		}
	}
	for id, want := range map[ID]int{1: 1, kept: kept, kept + 1: 0, 3 * kept: 0, 3*kept + 1: 3*kept + 1, total: total} {
		l.Delivered(id)
		if r := l.Get(id); r.Client != want || (r.Delivered != 0) != (want != 0) {
			t.Errorf("Get(%d) = %+v, want request %d", id, r, want)
		}
	}
	if n := len(l.Since(0)); n > 3*kept || l.Last() != total {
		t.Errorf("%d requests are kept, and the last is %d", n, l.Last())
	}
	if !l.Forgot(1) || l.Forgot(2) || NewLog(nil, nil).Forgot(0) {
		t.Error("Forgot must be true only for the time of the forgotten requests")
	}
}
