package report

import (
	"slices"
	"testing"

	"github.com/lockproof/lockproof/internal/historytest"
)

func TestResumedLeaseIsHeldAgain(t *testing.T) {
	tracks, _ := tracksOf(historytest.Parse("acquire c0 0-1; expire c0 5; resume c0 9; release c0 12-13"))
	var got [][2]int64
	for _, h := range tracks[0].holds {
		got = append(got, [2]int64{h.from, h.to})
	}
	if want := [][2]int64{{1, 5}, {9, 12}}; !slices.Equal(got, want) {
		t.Errorf("held during %v, want %v", got, want)
	}
}
