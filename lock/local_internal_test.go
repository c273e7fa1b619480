package lock

import (
	"fmt"
	"strconv"
	"testing"
	"time"
)

func TestLocalTableEviction(t *testing.T) {
	free, held := &view{rev: "1"}, &view{rev: "1", state: parse("a")}
	for _, c := range []struct {
		name               string
		v                  *view
		names              int
		wantFree, wantHeld int
	}{
		{"never read", nil, 10, 0, 0},
		{"no record", &view{}, 10, 0, 0},
		{"free", free, maxRememberedFree + 10, maxRememberedFree, 0},
		{"held", held, maxRememberedHeld + 10, 0, maxRememberedHeld},
	} {
		table := localTable{used: map[string]*local{}, free: map[string]*local{}, held: map[string]*local{}}
		inUse := table.open("in use")
		var last *local
		for i := range c.names {
			last = table.open(strconv.Itoa(i))
			last.latest.Store(c.v)
			table.close(last)
		}
		if len(table.free) != c.wantFree || len(table.held) != c.wantHeld || len(table.used) != 1 {
			t.Errorf("%s: %d free, %d held, %d used", c.name, len(table.free), len(table.held), len(table.used))
		}
		if table.close(table.open("in use")); table.used["in use"] != inUse {
			t.Errorf("%s: a lock in use was forgotten", c.name)
		}
		kept := c.wantFree+c.wantHeld > 0
		if (table.open(last.name) == last) != kept || table.free[last.name] != nil || table.held[last.name] != nil {
			t.Errorf("%s: the last lock was not moved back into use", c.name)
		}
	}
}

// Each step is a record that arrives one second after the last.
func TestObserveKeepsFirstSightingOfHeartbeat(t *testing.T) {
	c, k := &Client{clientState: &clientState{rules: rulesFor(&Config{})}}, &local{}
	for i, step := range []struct {
		record, renewed string
		want            string // the seconds at which the entries expire
	}{
		{"a b c", "", "[1 1 1]"},
		{"a b c", "b", "[1 2 1]"},
		{"b c d", "b", "[2 1 3]"},
		{"d b c", "b", "[3 2 1]"}, // in another order
		{"a", "", "[5]"},          // it had been gone
	} {
		v := &view{state: parse(step.record)}
		for j := range v.holders {
			e := &v.holders[j]
			e.ttl = time.Second
			if e.observed = false; e.id == step.renewed {
				e.seq = 1
			}
		}
		c.rt = fixedClock{now: time.Duration(i) * time.Second}
		c.observe(k, v, true)
		var got []float64
		for _, e := range v.holders {
			got = append(got, e.takeoverAt.Seconds())
		}
		if fmt.Sprint(got) != step.want {
			t.Errorf("step %d: %v, want %s", i, got, step.want)
		}
	}
}

type fixedClock struct {
	Runtime
	now time.Duration
}

func (r fixedClock) Now() time.Duration { return r.now }
