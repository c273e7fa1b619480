package limits

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
)

const second = history.Duration(time.Second)

func TestBriefFaultLeavesTimeToRenew(t *testing.T) {
	for m, want := range map[history.Profile]time.Duration{
		{Takeover: 6 * second}:                          2 * time.Second,
		{Takeover: 6 * second, RenewEvery: second}:      3 * time.Second,
		{Takeover: 6 * second, RenewEvery: 3 * second}:  2 * time.Second,
		{Takeover: 6 * second, RenewEvery: 6 * second}:  time.Second,
		{Takeover: 30 * second, RenewEvery: 2 * second}: 3 * time.Second,
	} {
		if got := NewTiming(m, 6*time.Second).Brief; got != want {
			t.Errorf("%+v: got %v, want %v", m, got, want)
		}
	}
}

func TestTakeoverLimit(t *testing.T) {
	for m, want := range map[history.Profile]time.Duration{
		{}:                                   70 * time.Second,
		{Lease: second}:                      70 * time.Second,
		{Deadline: true, Lease: second}:      18 * time.Second,
		{Deadline: true, Lease: 30 * second}: 165 * time.Second,
	} {
		if got := TakeoverLimit(m, 2*time.Second); got != want {
			t.Errorf("%+v: got %v, want %v", m, got, want)
		}
	}
}
