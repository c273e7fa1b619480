package sim_test

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// expireBytes is a StoreConfig.Expire under which a byte b expires at b seconds.
func expireBytes(now time.Duration, value []byte) (next []byte, due time.Duration) {
	for _, b := range value {
		if at := time.Duration(b) * time.Second; due == 0 || at < due {
			due = at
		}
	}
	if due == 0 || due > now {
		return nil, due
	}
	return slices.DeleteFunc(slices.Clone(value), func(b byte) bool { return time.Duration(b)*time.Second <= now }), due
}

func TestChangePartialExpiryNotifiesWatchers(t *testing.T) {
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Store: sim.StoreConfig{Expire: expireBytes, Watch: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	n := w.Node(0)
	n.Go(func() {
		ctx, store := t.Context(), n.Store()
		add := func(b byte, notify bool) lock.Record {
			r, err := store.Change(ctx, "k", func(_ time.Duration, current []byte) ([]byte, bool) { return append(slices.Clone(current), b), notify })
			if err != nil {
				t.Error(err)
			}
			return r
		}
		first := add(9, true)
		if second := add(5, false); second.Revision != first.Revision || string(second.Value) != "\x09\x05" {
			t.Errorf("a change that is not seen left %q after %q", second, first)
		}
		for _, want := range []struct {
			value string
			at    time.Duration
		}{{"\x09", 5 * time.Second}, {"", 9 * time.Second}} {
			r, err := store.Wait(ctx, "k", first.Revision)
			if late := w.Now() - want.at; err != nil || string(r.Value) != want.value || late < 0 || late > 100*time.Millisecond {
				t.Errorf("%v: %q, %v", w.Now(), r, err)
			}
			first = r
		}
		if last := add(20, true); last.Revision == first.Revision {
			t.Error("a change that is seen has the old revision")
		}
	})
	if err := w.Run(15 * time.Second); err != nil {
		t.Fatal(err)
	}
	if r, ok := w.Peek("k"); !ok || string(r.Value) != "\x14" {
		t.Errorf("%q is left", r)
	}
}
