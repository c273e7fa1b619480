//go:build linux

package leader_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
)

// A patient service waits long for each reply, and exits when its lease ends.
type patient struct {
	// take is SET, which states the lease, or TAKE, which does not.
	take string
	// fromReply is the operation whose lease the service wrongly counts from the reply.
	fromReply string
}

func (p patient) run(address, lock string) {
	const trusts = apptest.Lease * 9 / 10
	var until atomic.Pointer[time.Time]
	call := func(op string) bool {
		from := time.Now()
		lease := strconv.FormatInt(apptest.Lease.Milliseconds(), 10)
		if reply, _ := apptest.AskWithin(time.Minute, address, op, lock, strconv.Itoa(os.Getpid()), "NX", "PX", lease); reply != "+OK" {
			return false
		}
		if op == p.fromReply {
			from = time.Now()
		}
		until.Store(new(from.Add(trusts)))
		return true
	}
	for !call(p.take) {
		time.Sleep(apptest.Lease / 20)
	}
	go func() {
		for {
			time.Sleep(apptest.Lease / 5)
			// A renewal has two requests, of which only the second extends the lease.
			_, _ = apptest.AskWithin(time.Minute, address, "EXISTS", lock, "-", "XX", "PX", "0")
			call("RENEW")
		}
	}()
	for time.Now().Before(*until.Load()) {
		fmt.Println("tick")
		time.Sleep(apptest.Lease / 20)
	}
	os.Exit(1)
}

func TestLeaseCountsFromRequest(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	store := apptest.StartStore(t)
	type test struct{ only, want string }
	const late = "leader/late/late-work"
	apptest.SideBySide(t, map[string]test{
		"patient":               {"cut-off", ""},
		"late-grant":            {"cut-off", late},
		"late-renewal-unstated": {"leader/1/delay-reply/cut-off", late},
	}, func(t *testing.T, program string, c test) {
		a := subjects.Application{Command: []string{os.Args[0], serviceFlag, program, "{address}", "{lock}"}, Work: "tick"}
		s, err := apptest.Run(t, backend.TCPPrefix+store, a, strings.Split(c.only, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.want)
		if got := apptest.Violations(s); got != c.want {
			t.Errorf("got the findings %q, want %q", got, c.want)
		}
	})
}
