//go:build linux

package tasks_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/apptest"
)

const (
	timedFlag = "-timed-worker"
	jobFlag   = "-timed-job"
)

// work is a timed task.
func work(ctx context.Context, id string) error {
	q, _ := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv(subjects.WorkVariable), strings.NewReader(id))
	reply, err := http.DefaultClient.Do(q)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		return errors.New(reply.Status)
	}
	return nil
}

// timedWorker is like worker, with timed tasks. It finishes its task after SIGTERM, unless it cancels it.
func timedWorker(habit, address, queue string) {
	ask := func(op, id string) (string, bool) {
		reply, _ := apptest.AskWithin(time.Minute, address, op, queue, id)
		return strings.CutPrefix(reply, "+")
	}
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	requeue := map[string]string{"requeues": "REQUEUE", "rechecks": "RECHECK"}[habit]
	take := map[bool]string{false: "CLAIM", true: "POP"}[requeue != ""]
	for ; terminated.Err() == nil; time.Sleep(taskLength / 10) {
		if requeue != "" {
			if id, ok := ask("EXPIRED", "next"); ok {
				ask(requeue, id)
			}
		}
		id, ok := ask(take, "next")
		if !ok {
			continue
		}
		limit := cmp.Or(map[string]time.Duration{"times-out": apptest.Lease * 2 / 3}[habit], time.Hour)
		ctx, cancel := context.WithTimeout(cmp.Or(map[string]context.Context{"cancels": terminated}[habit], context.Background()), limit)
		fmt.Println("begin", id)
		err := work(ctx, id)
		cancel()
		fmt.Println("end", id)
		if err == nil || habit == "times-out" || habit == "cancels" { // otherwise the task is retried
			ask("ACK", id)
		}
	}
	os.Exit(0)
}

// timedJob is a periodic job under a lock in a file.
func timedJob(bug, dir string) {
	lock, err := os.Create(filepath.Join(dir, "lock"))
	if err != nil {
		panic(err)
	}
	unlock := func() { _ = syscall.Flock(int(lock.Fd()), syscall.LOCK_UN) }
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	if bug == "releases-early" {
		context.AfterFunc(terminated, unlock)
	}
	for ; terminated.Err() == nil; time.Sleep(taskLength / 2) {
		if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			continue
		}
		if bug == "expires" {
			time.AfterFunc(apptest.Lease, unlock)
			time.Sleep(taskLength / 10)
		}
		err := work(context.Background(), fmt.Sprint("run-", time.Now().UnixMicro()))
		switch {
		case err != nil && bug == "no-finally":
			time.Sleep(time.Hour)
		case bug == "expires":
			time.Sleep(apptest.Lease) // so that the timer ends no later lease
		}
		unlock()
	}
	os.Exit(0)
}

func timedWorkers(habit string) subjects.Application {
	a := workers(habit)
	a.Command[1] = timedFlag
	a.Task, a.Done = "", ""
	a.Timed = true
	return a
}

// A slowCase is a test of the probes "only", which must give violations of the kinds in want.
type slowCase struct {
	habit      string
	longest    time.Duration
	only, want string
	// limitation, if set, is the kind of a limitation that must be found, and note a part of a note.
	limitation, note string
}

func (c slowCase) check(t *testing.T, backendName string, a subjects.Application) {
	a.LongestTask = history.Duration(c.longest)
	s, err := apptest.Run(t, backendName, a, strings.Split(c.only, ",")...)
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, c.want)
	shows := func(r *executor.Result) bool { return r.Scenario.Probe.Name() == c.only && workload.Accuses(r) }
	if c.want != "" && !slices.ContainsFunc(s.Probes, shows) {
		t.Errorf("%s has no violation of its own", c.only)
	}
	if c.limitation != "" && !slices.ContainsFunc(s.Findings, func(f finding.Finding) bool { return f.Kind == c.limitation }) {
		t.Errorf("no finding has the kind %s", c.limitation)
	}
	if notes := strings.Join(s.Notes, "\n"); !strings.Contains(notes, c.note) {
		t.Errorf("got the notes %q, want %q", notes, c.note)
	}
}

func TestSlowTasksOfAQueue(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	queue := startQueue(t)
	apptest.SideBySide(t, map[string]slowCase{
		"a fixed lease":         {habit: "retries", only: "slow-task,task-error", limitation: "task/slow/ran-twice", note: "safe only if"},
		"too short a lease":     {habit: "retries", longest: 3 * apptest.Lease, only: "work/0/slow-task", want: "task/slow/ran-twice"},
		"a time limit":          {habit: "times-out", longest: 3 * apptest.Lease, only: "slow-task,task-error", note: "hung up"},
		"drops a canceled task": {habit: "cancels", only: "work/0/slow-task/terminate", want: "task/canceled/task-lost"},
		// Two replicas can also race at the same request, which is simpler, and so names the finding.
		"requeues when done":    {habit: "requeues", only: "requeue/2/slow-task", want: "task/late/ran-twice"},
		"checks as it requeues": {habit: "rechecks", only: "requeue/2/slow-task"},
	}, func(t *testing.T, _ string, c slowCase) { c.check(t, queue, timedWorkers(c.habit)) })
}

func TestSlowRunsOfAnExclusiveJob(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	apptest.SideBySide(t, map[string]slowCase{
		"correct":                 {habit: "none", longest: 3 * apptest.Lease, only: "slow-task,task-error", note: "ran once"},
		"a fixed lease":           {habit: "expires", only: "work/0/slow-task", limitation: "task/slow/overlap"},
		"too short a lease":       {habit: "expires", longest: 3 * apptest.Lease, only: "work/0/slow-task", want: "task/slow/overlap"},
		"keeps a failed lock":     {habit: "no-finally", only: "work/0/task-error", want: "task/failed/takes-no-tasks"},
		"releases before it ends": {habit: "releases-early", only: "work/0/terminate", want: "task/canceled/overlap"},
	}, func(t *testing.T, _ string, c slowCase) {
		c.check(t, "none", subjects.Application{
			Command: []string{os.Args[0], jobFlag, c.habit, "{shared}"},
			Timed:   true, Exclusive: true, Delivery: history.AtMostOnce, TTL: history.Duration(apptest.Lease),
		})
	})
}

func TestCallsTakeThePlaceOfLines(t *testing.T) {
	t.Parallel()
	a := workers("retries")
	a.Command[1] = timedFlag
	s, err := apptest.Run(t, startQueue(t), a, "together")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "")
	if !s.Profile.Work.Tasks.Timed {
		t.Errorf("the tasks are not timed: %+v", s.Profile)
	}
}

func TestMalformedCallIsASetupError(t *testing.T) {
	t.Parallel()
	for want, call := range map[string][]string{
		"has the method GET":          {http.MethodGet, "/job-1", ""},
		"has no ID":                   {http.MethodPost, "", " \n"},
		"in place of a bare ID":       {http.MethodPost, "", `{"id": 1}`},
		"did not come from a replica": {http.MethodPost, "x", "job-1"},
	} {
		a := subjects.Application{Command: append([]string{os.Args[0], callFlag}, call...), Timed: true}
		if s, err := apptest.Run(t, "none", a); s != nil || !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

const callFlag = "-call"

// callOnce calls the URL for tasks with a suffix, and then waits.
func callOnce(method, suffix, body string) {
	q, _ := http.NewRequestWithContext(context.Background(), method, os.Getenv(subjects.WorkVariable)+suffix, strings.NewReader(body))
	if reply, err := http.DefaultClient.Do(q); err == nil {
		reply.Body.Close()
	}
	time.Sleep(time.Hour)
}
