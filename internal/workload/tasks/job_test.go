//go:build linux

package tasks_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

const batchFlag = "-batch"

// batchJob does the first of two batches that is left, and exits. bug is "none", or says what is wrong with it.
func batchJob(bug, address, lock string) {
	ask := func(op, key string, lease time.Duration) bool {
		reply, _ := apptest.AskWithin(2*apptest.Lease, address, op, key, strconv.Itoa(os.Getpid()), "NX", "PX", strconv.FormatInt(lease.Milliseconds(), 10))
		if reply != "+OK" && reply != "$-1" && bug != "ignores-errors" {
			os.Exit(1)
		}
		return reply == "+OK"
	}
	next := func() string {
		for _, batch := range []string{"first", "second"} {
			if !ask("EXISTS", batch+"-"+lock, 0) {
				return batch
			}
		}
		return ""
	}
	var batch string
	if bug == "reads-first" {
		batch = next()
	}
	for !ask("SET", lock, apptest.Lease) {
		time.Sleep(apptest.Lease / 20)
	}
	if bug != "reads-first" {
		batch = next()
	}
	record := func(now bool) {
		if now && batch != "" {
			ask("TAKE", batch+"-"+lock, time.Hour)
		}
	}
	record(bug == "records-first")
	if batch != "" {
		fmt.Println("begin", batch)
		time.Sleep(taskLength)
		fmt.Println("end", batch)
	}
	record(bug != "records-last" && bug != "records-first")
	ask("DEL", lock, 0)
	record(bug == "records-last")
	os.Exit(0)
}

func TestJobs(t *testing.T) {
	t.Parallel()
	store := backend.TCPPrefix + apptest.StartStore(t)
	type test struct {
		bug, only, want string
		quick           bool
	}
	apptest.SideBySide(t, map[string]test{
		"correct":                         {"none", "finishing/1/delay-request/cuts-in,finishing/2/delay-request/cuts-in", "", true},
		"correct, under faults":           {"none", "together,starting,finishing,waiting/1,waiting/2,work/0/pause,work/0/partition,work/0/terminate", "", false},
		"reads its cursor before locking": {"reads-first", "in-turn", "task/no-fault/ran-twice", true},
		"records after the release":       {"records-last", "finishing/2/delay-request/cuts-in", "/ran-twice", true}, // may show without a fault
		"takes an error for a no":         {"ignores-errors", "waiting/2/error-reply", "task/interrupted/ran-twice", false},
		"records before the work":         {"records-first", "work/0/crash", "task/crashed/task-lost", false},
	}, func(t *testing.T, _ string, c test) {
		if !c.quick {
			slow.Test(t)
		}
		a := subjects.Application{
			Command: []string{os.Args[0], batchFlag, c.bug, "{address}", "{lock}"},
			Task:    `^begin (\S+)`, Done: `^end (\S+)`, TTL: history.Duration(apptest.Lease),
		}
		s, err := apptest.Run(t, store, a, strings.Split(c.only, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.want)
		shows := func(r *executor.Result) bool {
			return r.Scenario.Probe.Name() == c.only && r.Verdict.Verdict == verdict.Violation
		}
		if c.want != "" && !slices.ContainsFunc(s.Probes, shows) {
			t.Errorf("%s does not show the bug", c.only)
		}
		if got := s.Profile.Work.Tasks.Total; got != 2 {
			t.Errorf("the job has %d tasks, want 2", got)
		}
	})
}

// wholeJob returns a shell script as a job whose patterns have no group. In it, WORK stands for the work and its record.
func wholeJob(script string) subjects.Application {
	const work = "test -e {shared}/done || { echo job begins; sleep 0.4; echo job ends; : >{shared}/done; }"
	return subjects.Application{Command: []string{"sh", "-c", strings.ReplaceAll(script, "WORK", work)}, Task: "^job"}
}

func TestWholeJobs(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const (
		open      = "exec 9>{shared}/lock; "
		permanent = "mkdir {shared}/lock || exit 1; WORK; rmdir {shared}/lock"
		races     = "test -d {shared}/table || { sleep 0.2; mkdir {shared}/table 2>/dev/null || { echo error: table already exists; exit 1; }; }; "
	)
	type test struct {
		script string
		lease  history.LeaseKind
		want   string
	}
	apptest.SideBySide(t, map[string]test{
		"waits":                  {open + "flock 9; WORK", "", ""},
		"skips":                  {open + "flock -n 9 || exit 0; WORK", "", ""},
		"fails if held":          {open + "flock -n 9 || { echo error: duplicate key $$; exit 1; }; WORK", "", ""},
		"also fails in a race":   {races + open + "flock -n 9 || exit 1; WORK", "", "task/no-fault/replica-fails"},
		"has no common lock":     {"exec 9>{dir}/lock; flock 9; WORK", "", "task/no-fault/ran-twice"},
		"stays locked":           {permanent, "", "task/any/stuck"},
		"declares that it stays": {permanent, history.Permanent, ""},
	}, func(t *testing.T, _ string, c test) {
		a := wholeJob(c.script)
		a.Lease, a.TTL = c.lease, history.Duration(time.Second)
		s, err := apptest.Run(t, "none", a, "together", "work/0/crash")
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.want)
	})
}

// Nothing records that this job is done, so each start is a run of its own.
func TestJobThatEveryStartRuns(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	apptest.SideBySide(t, map[string]string{"{shared}": "", "{dir}": "task/no-fault/overlap"}, func(t *testing.T, dir, want string) {
		a := wholeJob("exec 9>" + dir + "/lock; flock 9; echo job begins; sleep 0.3; echo job ends")
		a.Done, a.Exclusive, a.Delivery = "ends$", true, history.AtMostOnce
		s, err := apptest.Run(t, "none", a, "together")
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, want)
	})
}

func TestWrongJobSetup(t *testing.T) {
	t.Parallel()
	apptest.SideBySide(t, map[string]string{
		"begins twice":         "echo job; sleep 0.3",
		"fails although":       "echo job; sleep 0.3; false",
		"over too soon":        "test -e {shared}/done || { : >{shared}/done; exec echo job; }",
		"none of its tasks ha": "WORK",
	}, func(t *testing.T, want, script string) {
		a := wholeJob(script)
		if script == "WORK" {
			a.Done = "^never"
		}
		_, err := apptest.Run(t, "none", a, "in-turn")
		if want == "over too soon" && err == nil {
			t.Skip("the host is so busy that even an exit takes long")
		}
		if !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v", err)
		}
	})
}

// The failure is noticed only when the next process has begun to work.
func TestFailureOfAJobShowsItsOutput(t *testing.T) {
	t.Parallel()
	const script = "test -e {shared}/ran || { : >{shared}/ran; echo no such table; exit 1; }; echo job; sleep 9"
	a := subjects.Application{Command: []string{"sh", "-c", script}, Task: "^job"}
	if _, err := apptest.Run(t, "none", a, "in-turn"); err == nil || !strings.Contains(err.Error(), "no such table") {
		t.Errorf("got %v", err)
	}
}

// The first run sees no end of this job, but a probe with a long fault does.
func TestLongJobIsNotBlamedForItsEnd(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	const script = `exec 9>{shared}/lock; flock 9
		while i=$(ls {shared} | wc -l); test $i -le 24; do echo begin $i; sleep 0.3; echo end $i; : >{shared}/$i; done`
	a := subjects.Application{Command: []string{"sh", "-c", script}, Task: `^begin (\d+)`, Done: `^end (\d+)`, TTL: history.Duration(5 * time.Second)}
	s, err := apptest.Run(t, "none", a, "work/0/pause")
	if err == nil { // on a busy host, the first run may last until the end
		apptest.CheckKinds(t, s, "")
	} else if !strings.Contains(err.Error(), "less to do") {
		t.Error(err)
	}
}
