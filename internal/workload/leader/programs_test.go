//go:build linux

package leader_test

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/apptest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An elector is a service whose standbys ask so rarely that a leader's mistakes overlap only with the work of a
// rival that the probe brings in.
type elector struct {
	// take is SET, which states the lease, or TAKE, which does not.
	take string
	// trusts is for how long it works after a renewal. drains makes it work on after its release.
	trusts time.Duration
	drains bool
	// fenced makes its work a write that the store refuses without the lock.
	fenced bool
	// unfenced makes it a write that the store always applies.
	unfenced bool
	// fragile makes it give up its work, but not its lock, after one write has failed.
	fragile bool
	// resumes, if set, is how long after the loss of its lock it works again.
	resumes time.Duration
	// copies is for how long a standby needs its leader. If that goes earlier, it never asks for the lock.
	copies time.Duration
	// hangs is for how long after its start a standby that is granted the lock does not begin to work.
	hangs time.Duration
}

var electors = map[string]func(address, lock string){
	"careful":         elector{take: "TAKE", trusts: apptest.Lease / 2}.run,
	"overstays":       elector{take: "TAKE", trusts: 3 * apptest.Lease / 2}.run,
	"overstays-known": elector{take: "SET", trusts: 3 * apptest.Lease / 2}.run,
	"frees-own":       stepsDown("DEL"),
	"frees-any":       stepsDown("DROP"),
	"looks-first":     stepsDown("FCALL", "DROP"),
	"drains":          elector{take: "SET", trusts: apptest.Lease / 2, drains: true}.run,
	"fenced":          elector{take: "SET", trusts: time.Hour, fenced: true}.run,
	"unfenced":        elector{take: "SET", trusts: apptest.Lease / 2, unfenced: true}.run,
	"fragile":         elector{take: "SET", trusts: apptest.Lease / 2, fenced: true, fragile: true}.run,
	"resumes":         elector{take: "SET", trusts: apptest.Lease / 2, resumes: 6 * apptest.Lease}.run,
	"copies":          elector{take: "SET", trusts: apptest.Lease / 2, copies: 5 * apptest.Lease}.run,
	"hangs":           elector{take: "SET", trusts: apptest.Lease / 2, hangs: 5 * apptest.Lease}.run,
	"chatty":          chatty,

	"stale-by-wall":      breaksStale(wallClock),
	"stale-by-monotonic": breaksStale(time.Now),

	"patient":               patient{take: "SET"}.run,
	"late-grant":            patient{take: "SET", fromReply: "SET"}.run,
	"late-renewal-unstated": patient{take: "TAKE", fromReply: "RENEW"}.run,
}

// chatty is a service whose standby prints "no tick". The first replica must lead throughout, however
// busy the host is. So the lease outlasts the test, and nothing is printed before the store has replied.
func chatty(address, lock string) {
	const lease = time.Hour
	for op := "SET"; ; time.Sleep(apptest.Lease / 20) {
		reply, _ := apptest.AskWithin(lease, address, op, lock, strconv.Itoa(os.Getpid()), "NX", "PX", strconv.FormatInt(lease.Milliseconds(), 10))
		if reply == "+OK" {
			op = "RENEW"
			fmt.Println("tick")
		} else {
			fmt.Println("no tick")
		}
	}
}

func (e elector) run(address, lock string) {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	call := func(op, argument string) bool {
		reply, _ := apptest.Ask(address, op, lock, strconv.Itoa(os.Getpid()), argument, "PX", strconv.FormatInt(apptest.Lease.Milliseconds(), 10))
		return reply == "+OK"
	}
	failed := false
	work := func() {
		switch {
		case e.unfenced:
			call("APPEND", "tick")
		case !e.fenced:
			fmt.Println("tick")
		case !failed:
			failed = !call("FCALL", "tick") && e.fragile
		}
		time.Sleep(apptest.Lease / 20)
	}
	renewed, waited := time.Now(), time.Duration(0)
	for ; !call(e.take, "NX"); renewed = time.Now() {
		time.Sleep(2 * apptest.Lease)
		waited += 2 * apptest.Lease
		if waited < e.copies && !call("EXISTS", "XX") {
			time.Sleep(time.Hour)
		}
	}
	if 0 < waited && waited < e.hangs {
		time.Sleep(time.Hour)
	}
	for time.Since(renewed) < e.trusts && len(stop) == 0 {
		work()
		// A fenced elector does not exit when it has lost the lock, so it must ask for the lock again.
		sent := time.Now()
		if call("RENEW", "XX") || e.fenced && call(e.take, "NX") {
			renewed = sent
		}
	}
	if e.trusts > apptest.Lease { // or timeouts and a slow renewal could keep all its work within the lease
		work()
	}
	call("DEL", "XX")
	for end := time.Now().Add(apptest.Lease / 2); e.drains && time.Now().Before(end); {
		work()
	}
	for time.Sleep(e.resumes); e.resumes > 0; {
		work()
	}
	os.Exit(1)
}

func TestLeaseEnds(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	store := apptest.StartStore(t)
	type test struct {
		program, only string
		ttl           time.Duration
		want          string
		untested      bool
	}
	apptest.SideBySide(t, map[string]test{
		"within a declared lease": {program: "careful", only: "leader/0/partition,leader/0/terminate", ttl: apptest.Lease},
		"after a declared lease":  {program: "overstays", only: "leader/0/partition", ttl: apptest.Lease, want: "late-work"},
		"after a stated lease":    {program: "overstays-known", only: "leader/0/partition", want: "late-work"},
		"an unknown lease":        {program: "careful", only: "in-turn", untested: true},
		"after a release":         {program: "drains", only: "leader/0/terminate", want: "late-work"},
		"refused writes":          {program: "fenced", only: "leader/1/lose-request"},
	}, func(t *testing.T, _ string, c test) {
		a := subjects.Application{Command: []string{os.Args[0], serviceFlag, c.program, "{address}", "{lock}"}, Work: "tick"}
		a.TTL = scenario.Duration(c.ttl)
		s, err := apptest.Run(t, backend.TCPPrefix+store, a, strings.Split(c.only, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.want)
		if got := slices.ContainsFunc(s.NotTested, func(n workload.NotTested) bool { return strings.Contains(n.Why, "--ttl") }); got != c.untested {
			t.Errorf("not tested: %v", s.NotTested)
		}
		if r := s.Probes[0]; !c.untested && (r.Params.TTL != apptest.Lease || r.Scenario.Application.TTL != a.TTL) {
			t.Errorf("the ttl is %s, and %s in the scenario", r.Params.TTL, r.Scenario.Application.TTL)
		}
	})
}

func TestLateEffects(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	store := apptest.StartStore(t)
	type test struct{ only, want string }
	apptest.SideBySide(t, map[string]test{
		"fragile": {"leader/3/error-reply", "leader/interrupted/stuck"},
		"resumes": {"leader/0/partition", "leader/interrupted/late-work"},
		"copies":  {"leader/0/crash", ""},
		"hangs":   {"leader/0/crash", "stuck"},
	}, func(t *testing.T, program string, c test) {
		a := subjects.Application{Command: []string{os.Args[0], serviceFlag, program, "{address}", "{lock}"}, Work: "tick"}
		s, err := apptest.Run(t, backend.TCPPrefix+store, a, c.only)
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.want)
		if said := strings.Contains(fmt.Sprint(s.NotTested), "a standby that has run for less than"); said != (program == "copies") {
			t.Errorf("not tested: %v", s.NotTested)
		}
		if said := strings.Contains(fmt.Sprint(s.Seen), "no takeover"); said != (program == "copies") {
			t.Errorf("seen: %v", s.Seen)
		}
	})
}

// The leader stops in time, but its last write is still on its way.
func TestLateWriteNeedsFence(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	store := apptest.StartStore(t)
	apptest.SideBySide(t, map[string]int{"unfenced": 1, "fenced": 0}, func(t *testing.T, program string, want int) {
		a := subjects.Application{Command: []string{os.Args[0], serviceFlag, program, "{address}", "{lock}"}, Work: "tick"}
		s, err := apptest.Run(t, backend.TCPPrefix+store, a, "leader/2/delay-request")
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, "")
		if got := s.Count(executor.ProbeLimitation); got != want {
			t.Errorf("%d limitations, want %d: %v", got, want, s.Probes[0].History)
		}
	})
}

func TestStrictGivesStandbyNoMoreTime(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := subjects.Application{Command: []string{os.Args[0], serviceFlag, "copies", "{address}", "{lock}"}, Work: "tick"}
	s, err := explore.Run(t.Context(), subjects.Subject{Name: scenario.ApplicationPrefix + "test", Application: &a},
		scenario.Scenario{Backend: backend.TCPPrefix + apptest.StartStore(t)}, explore.Config{Strict: true, Only: []string{"leader/0/crash"}})
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "stuck")
}

const flockService = "exec 9>{shared}/lock; flock 9; while :; do echo tick; sleep 0.1 9>&-; done"

func TestProbeWithoutTakeoverSaysSo(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, err := apptest.Run(t, "none", subjects.Application{Command: []string{"sh", "-c", flockService}, Work: "tick"}, "leader/0/crash", "leader/0/pause")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "")
	if s.Count(executor.ProbeOK) != 1 || !strings.Contains(fmt.Sprint(s.NotTested), "a takeover during pause") {
		t.Errorf("%d probes are ok; not tested: %v", s.Count(executor.ProbeOK), s.NotTested)
	}
}

// runInOrder probes a on the given backend, which it passes off as the user's. The runs then take turns, and no
// probe runs early, so a test can tell the runs apart by counting them.
func runInOrder(t *testing.T, kind backend.Kind, a subjects.Application, only string) (*explore.Summary, error) {
	kind.Restarts = func() bool { return false }
	return explore.Run(t.Context(), subjects.Subject{Name: scenario.ApplicationPrefix + "test", Application: &a},
		scenario.Scenario{Backend: kind.Name}, explore.Config{Backends: []backend.Kind{kind}, Only: []string{only}})
}

// The first run after the measurement has a leader that hangs, and the next one a set-up that is slow.
func TestSlowStartCostsOneRun(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := subjects.Application{Command: []string{"sh", "-c", "[ -e {shared}/slow ] && sleep 600; " + flockService}, Work: "tick"}
	a.Setup = "cd " + t.TempDir() + "; echo >>runs; case $(wc -l <runs) in 3) touch {shared}/slow;; [4-9]) sleep 25;; esac"
	s, err := runInOrder(t, backend.None(), a, "leader/0/terminate")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "")
}

// Each run has a server of its own. Those of the first crash and of the first probe do not come up.
func TestSlowServerCostsOneRun(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	var starts atomic.Int32
	kind := backend.None()
	kind.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		if n := starts.Add(1); n == 2 || n == 4 {
			return nil, context.DeadlineExceeded
		}
		return backend.None().Open(ctx, o)
	}
	s, err := runInOrder(t, kind, subjects.Application{Command: []string{"sh", "-c", flockService}, Work: "tick"}, "leader/0/terminate")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "")
}

// After the measurement, the first replica gives up its lock before the fault. That used to pass as a takeover.
func TestFaultAtFormerLeaderIsNotReached(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	// Lines that a stalled host reads together are one unit of work, and the script waits for three.
	const resigns = "rmdir {shared}/resign 2>/dev/null && { for i in 1 2 3; do sleep 1; echo tick; done; sleep 600; }; "
	a := subjects.Application{Command: []string{"sh", "-c", resigns + flockService}, Work: "tick"}
	a.Setup = "cd " + t.TempDir() + "; echo >>runs; [ $(wc -l <runs) -lt 3 ] || mkdir {shared}/resign"
	s, err := runInOrder(t, backend.None(), a, "leader/0/pause")
	if err != nil {
		t.Fatal(err)
	}
	if status, _ := s.Verdict(); status != verdict.Unknown {
		t.Errorf("the verdict is %s, though no leader was paused", status)
		for _, f := range s.Findings {
			t.Logf("%s: %s: %v", f.ID, f.Symptom.Detail, f.Run.History)
		}
	}
}

// Only in the run that first measures a crash do the replicas ignore the lock.
func TestOverlapInRepeatedMeasurementCounts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := subjects.Application{Command: []string{"sh", "-c", "while [ -e {shared}/open ]; do echo tick; sleep 0.1; done; " + flockService}, Work: "tick"}
	a.Setup = "cd " + t.TempDir() + "; echo >>runs; [ $(wc -l <runs) -ne 2 ] || touch {shared}/open"
	s, err := runInOrder(t, backend.None(), a, "leader/0/crash")
	if err != nil {
		t.Fatal(err)
	}
	if status, _ := s.Verdict(); status == verdict.OK {
		t.Error("the verdict is ok, though two replicas have worked at once")
	}
}
