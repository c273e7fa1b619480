package scenario_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
)

// In some seeds the clients' settings differ. They are encoded, and bounded by the scenario's.
func TestLeasesPerClient(t *testing.T) {
	base := fixture.Default(t, reference.Name, "none")
	same, differ := 0, 0
	for seed := uint64(1); seed <= 40; seed++ {
		s := fixture.Draw(t, base, seed)
		if len(s.Leases) == 0 {
			same++
			continue
		}
		differ++
		b, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		read, err := scenario.Decode(b)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for i := range s.Clients {
			if got := read.Settings(i); got != s.Settings(i) || got.TTL > s.TTL.D() || got.TTL < s.TTL.D()/2-time.Millisecond {
				t.Errorf("seed %d: c%d has %+v", seed, i, got)
			}
		}
		if s.Settings(0).TTL == s.Settings(1).TTL {
			t.Errorf("seed %d: two clients have the same ttl", seed)
		}
	}
	if same == 0 || differ == 0 {
		t.Errorf("settings differ in %d seeds and are the same in %d", differ, same)
	}
	for _, ttl := range []time.Duration{scenario.MinTTL, 31 * time.Millisecond, 24 * time.Hour} {
		short := scenario.Scenario{TTL: scenario.Duration(ttl)}.WithDefaults()
		short.Workload.Spread = 1000
		for seed := uint64(1); seed <= 20; seed++ {
			if err := fixture.Draw(t, short, seed).Validate(); err != nil {
				t.Fatalf("ttl %s: %v", ttl, err)
			}
		}
	}
	bad := fixture.Draw(t, base, 1)
	bad.Leases = []scenario.LeaseSettings{{TTL: base.TTL}}
	if err := bad.Validate(); err == nil || !strings.Contains(err.Error(), "leases") {
		t.Errorf("one client's settings for five: %v", err)
	}
	bad.Leases = make([]scenario.LeaseSettings, bad.Clients)
	for i := range bad.Leases {
		bad.Leases[i] = scenario.LeaseSettings{2 * base.TTL, base.RenewEvery, base.PollEvery, base.RequestTimeout}
	}
	if err := bad.Validate(); err == nil || !strings.Contains(err.Error(), "leases") {
		t.Errorf("a ttl over the scenario's: %v", err)
	}
}

func TestCommonPromises(t *testing.T) {
	all := history.Promises{}
	for _, f := range reflect.ValueOf(&all).Elem().Fields() {
		switch f.Kind() {
		case reflect.Bool:
			f.SetBool(true)
		case reflect.Uint8:
			f.SetUint(2)
		default:
			f.SetInt(7)
		}
	}
	all.FencedOnly = false // FencedOnly weakens the promises
	if got := scenario.CommonPromises(all, history.Promises{FencedOnly: true}); !got.FencedOnly {
		t.Error("FencedOnly was lost")
	}
	all.Holders = 0 // and more holders
	if got := scenario.CommonPromises(history.Promises{Holders: 2}, history.Promises{Holders: 3}); got.Holders != 3 {
		t.Errorf("two holders and three: %d", got.Holders)
	}
	if got := scenario.CommonPromises(all, all); got != all {
		t.Errorf("common to one promise and itself is %+v", got)
	}
	if got := scenario.CommonPromises(all, history.Promises{}); got != (history.Promises{}) {
		t.Errorf("common to all and none is %+v", got)
	}
	if got := scenario.CommonPromises(history.Promises{}, all); got != (history.Promises{}) {
		t.Errorf("common to none and all is %+v", got)
	}
	longer := all
	longer.ShortestLease = 9
	if got := scenario.CommonPromises(all, longer); got.ShortestLease != 7 {
		t.Errorf("shortest lease %d, want 7", got.ShortestLease)
	}
}
