//go:build linux

package leader_test

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// release sets the length of a lease at the test's store. Like any function of Redis, it may refuse with nil.
const release = "FCALL_RO"

// shutsDown returns a service that works in pieces with pauses between them, and whose standbys rarely ask. It releases
// its lock by a request that only shortens the lease, which is not recognized as a release. bug is "none", or says what
// it does wrong after SIGTERM.
func shutsDown(bug string) func(address, lock string) {
	return func(address, lock string) {
		stop := make(chan os.Signal, 1)
		signal.Notify(stop, syscall.SIGTERM)
		me := strconv.Itoa(os.Getpid())
		call := func(op, owner string, lease time.Duration) bool {
			reply, _ := apptest.Ask(address, op, lock, owner, "NX", "PX", strconv.FormatInt(lease.Milliseconds(), 10))
			return reply == "+OK"
		}
		for !call("SET", me, apptest.Lease) {
			time.Sleep(3 * apptest.Lease / 2)
		}
		for leads := true; leads && len(stop) == 0; {
			fmt.Println("tick begins")
			for range 8 {
				time.Sleep(apptest.Lease / 40)
				if len(stop) > 0 && bug == "releases-first" && leads {
					leads = !call(release, me, 0)
				}
			}
			fmt.Println("tick ends")
			leads = leads && call("RENEW", me, apptest.Lease)
			if len(stop) > 0 && bug == "forgets-renewal" { // the signal has canceled the renewal
				me += "-before"
			}
			for i := 0; i < 8 && len(stop) == 0; i++ {
				time.Sleep(apptest.Lease / 40)
			}
		}
		if bug == "stale-release" {
			me += "-before"
		}
		call(release, me, 0)
		os.Exit(0)
	}
}

func TestShutdown(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	store := backend.TCPPrefix + apptest.StartStore(t)
	type test struct {
		only, violation string
		warns           bool
	}
	apptest.SideBySide(t, map[string]test{
		"none":            {"leader/0/terminate,leader/1/delay-reply/terminate,leader/1/delay-request/terminate", "", false},
		"releases-first":  {"leader/0/terminate", "leader/canceled/late-work", false},
		"stale-release":   {"leader/0/terminate", "", true},
		"forgets-renewal": {"leader/1/delay-reply/terminate", "", true},
	}, func(t *testing.T, bug string, c test) {
		command := []string{os.Args[0], serviceFlag, "shuts-down-" + bug, "{address}", "{lock}"}
		a := subjects.Application{Command: command, Work: "^tick", TTL: history.Duration(apptest.Lease)}
		s, err := apptest.Run(t, store, a, strings.Split(c.only, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.violation)
		warns := false
		for _, f := range s.Findings {
			warns = warns || f.Grade == verdict.GradeWarning && strings.Contains(f.Title, "release is refused")
		}
		if warns != c.warns {
			t.Errorf("got the findings %+v", s.Findings)
		}
	})
}
