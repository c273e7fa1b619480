//go:build linux

package leader_test

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
)

// stepsDown returns a service that sends the given operations, as long as they succeed, whenever it stops
// leading. Its requests state no lease.
func stepsDown(release ...string) func(address, lock string) {
	return func(address, lock string) {
		stop := make(chan os.Signal, 1)
		signal.Notify(stop, syscall.SIGTERM)
		call := func(op string) string {
			lease := strconv.FormatInt(apptest.Lease.Milliseconds(), 10)
			reply, _ := apptest.Ask(address, op, lock, strconv.Itoa(os.Getpid()), "NX", "PX", lease)
			return reply
		}
		for len(stop) == 0 {
			renewed := time.Now()
			if call("TAKE") != "+OK" {
				time.Sleep(apptest.Lease / 5)
				continue
			}
			for time.Since(renewed) < apptest.Lease*3/4 && len(stop) == 0 {
				fmt.Println("tick")
				time.Sleep(apptest.Lease / 10)
				if len(stop) > 0 {
					break
				}
				sent := time.Now()
				if reply := call("RENEW"); reply == "+OK" {
					renewed = sent
				} else if reply != "" {
					break
				}
			}
			for _, op := range release {
				if call(op) != "+OK" {
					break
				}
			}
			time.Sleep(apptest.Lease)
		}
	}
}

func TestFormerLeaderFreesLock(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	store := apptest.StartStore(t)
	type test struct{ only, want string }
	apptest.SideBySide(t, map[string]test{
		"frees-own":   {"comes-back", ""},
		"frees-any":   {"leader/0/pause/comes-back", "late-work"},
		"looks-first": {"leader/0/terminate/comes-back", "late-work"},
	}, func(t *testing.T, program string, c test) {
		a := subjects.Application{Command: []string{os.Args[0], serviceFlag, program, "{address}", "{lock}"}, Work: "tick"}
		s, err := apptest.Run(t, backend.TCPPrefix+store, a, c.only)
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.want)
	})
}
