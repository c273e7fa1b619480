//go:build linux

package leader_test

import (
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
)

// breaksStale returns a service whose standby breaks a lock for which it has waited very long, by the given clock.
// Its leader renews so often that, on a fast network, it has stopped before such a standby begins to work.
func breaksStale(now func() time.Time) func(address, lock string) {
	return func(address, lock string) {
		var until atomic.Pointer[time.Time]
		call := func(op string) bool {
			from := time.Now()
			reply, _ := apptest.AskWithin(time.Minute, address, op, lock, strconv.Itoa(os.Getpid()), "NX", "PX", fmt.Sprint(apptest.Lease.Milliseconds()))
			if reply == "+OK" {
				until.Store(new(from.Add(apptest.Lease * 9 / 10)))
			}
			return reply == "+OK"
		}
		for began := now(); !call("TAKE"); time.Sleep(apptest.Lease / 50) {
			if now().Sub(began) > 90*apptest.Lease {
				_, _ = apptest.Ask(address, "DROP", lock, "-", "XX", "PX", "0")
			}
		}
		go func() {
			for call("RENEW") {
				time.Sleep(apptest.Lease / 50)
			}
			os.Exit(1)
		}()
		for time.Sleep(apptest.Lease / 10); time.Now().Before(*until.Load()); time.Sleep(apptest.Lease / 50) {
			fmt.Println("tick")
		}
		os.Exit(1)
	}
}

func wallClock() time.Time { return time.Now().Round(0) }

// The services are this test binary, which was built without any preparation for wrong clocks.
func TestWrongClockMeetsSlowLeader(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	if err := faketime.Available(); err != nil {
		t.Skip(err)
	}
	store := apptest.StartStore(t)
	want := map[string]string{"stale-by-wall": "leader/clock/late-work", "stale-by-monotonic": ""}
	apptest.SideBySide(t, want, func(t *testing.T, program, want string) {
		a := subjects.Application{Command: []string{os.Args[0], serviceFlag, program, "{address}", "{lock}"}, Work: "tick"}
		s, err := apptest.Run(t, backend.TCPPrefix+store, a, "standby/0/clock-jump/slow-leader")
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, want)
	})
}
