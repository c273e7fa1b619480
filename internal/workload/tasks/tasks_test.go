//go:build linux

package tasks_test

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/apptest"
)

const (
	workerFlag = "-worker"
	taskLength = 300 * time.Millisecond
)

func TestMain(m *testing.M) {
	switch args := os.Args[1:]; {
	case len(args) < 3:
	case args[0] == workerFlag:
		worker(args[1], args[2], args[3])
	case args[0] == timedFlag:
		timedWorker(args[1], args[2], args[3])
	case args[0] == jobFlag:
		timedJob(args[1], args[2])
	case args[0] == batchFlag:
		batchJob(args[1], args[2], args[3])
	case args[0] == callFlag:
		callOnce(args[1], args[2], args[3])
	}
	os.Exit(m.Run())
}

// worker is a queue's worker with some bug, or its load.
func worker(bug, address, queue string) {
	for i := 0; bug == "load"; i++ {
		id := fmt.Sprint("job-", i)
		if reply, _ := apptest.AskWithin(time.Minute, address, "PUSH", queue, id); reply == "+OK" {
			fmt.Printf("OK\nsubmitted %s at %d\n", id, time.Now().UnixMilli())
		}
		time.Sleep(taskLength)
	}
	if bug == "prefetches" || bug == "drops-prefetched" {
		prefetch(bug, address, queue)
	}
	take := cmp.Or(map[string]string{"peeks": "PEEK", "reaps-late": "KEEP", "pops": "POP", "remembers": "POP"}[bug], "CLAIM")
	requeue := map[string]string{"requeues": "REQUEUE", "rechecks": "RECHECK"}[bug]
	if requeue != "" {
		take = "POP"
	}
	note := filepath.Join(os.Getenv("LOCKSIM_DIR"), "task")
	if id, err := os.ReadFile(note); err == nil && bug == "remembers" {
		fmt.Printf("begin %s\nend %[1]s\n", id)
	}
	failed := false
	for ; ; time.Sleep(taskLength / 10) {
		if bug == "pretends" { // let a worker that has failed see this one
			if _, err := apptest.AskWithin(time.Minute, address, "OTHERS", queue, fmt.Sprint(os.Getpid())); err != nil {
				pretend(address, queue)
			}
		}
		if bug == "follows" { // after an error, it takes tasks only while another worker is running
			reply, err := apptest.AskWithin(time.Minute, address, "OTHERS", queue, fmt.Sprint(os.Getpid()))
			failed = failed || err != nil
			if failed && reply != "+OK" {
				continue
			}
		}
		if requeue != "" {
			reply, _ := apptest.AskWithin(time.Minute, address, "EXPIRED", queue, "next")
			if id, ok := strings.CutPrefix(reply, "+"); ok {
				_, _ = apptest.AskWithin(time.Minute, address, requeue, queue, id)
			}
		}
		reply, err := apptest.AskWithin(time.Minute, address, take, queue, "next")
		if err != nil && bug == "pretends" {
			pretend(address, queue)
		}
		if err != nil && bug == "gives-up" {
			time.Sleep(time.Hour)
		}
		if id, ok := strings.CutPrefix(reply, "+"); ok {
			_ = os.WriteFile(note, []byte(id), 0o600)
			fmt.Println("begin", id)
			time.Sleep(taskLength)
			fmt.Println("end", id)
			_, _ = apptest.AskWithin(time.Minute, address, "ACK", queue, id) // if this fails, the task runs again
		}
	}
}

// prefetch is a worker that claims up to three tasks at a time, and exits after SIGTERM.
func prefetch(bug, address, queue string) {
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	var claimed []string
	for ; len(terminated) == 0; time.Sleep(taskLength / 10) {
		for range 3 - len(claimed) {
			reply, _ := apptest.AskWithin(time.Minute, address, "CLAIM", queue, "next")
			if id, ok := strings.CutPrefix(reply, "+"); ok {
				claimed = append(claimed, id)
			}
		}
		if len(claimed) > 0 {
			fmt.Println("begin", claimed[0])
			time.Sleep(taskLength)
			fmt.Println("end", claimed[0])
			_, _ = apptest.AskWithin(time.Minute, address, "ACK", queue, claimed[0])
			claimed = claimed[1:]
		}
	}
	if bug == "drops-prefetched" {
		for _, id := range claimed {
			_, _ = apptest.AskWithin(time.Minute, address, "ACK", queue, id)
		}
	}
	os.Exit(0)
}

// pretend waits until no other worker is running. It then begins tasks, and finishes none.
func pretend(address, queue string) {
	for quiet := 0; quiet < 10; time.Sleep(taskLength) {
		quiet++
		if reply, _ := apptest.AskWithin(time.Minute, address, "OTHERS", queue, fmt.Sprint(os.Getpid())); reply != "$-1" {
			quiet = 0
		}
	}
	for ; ; time.Sleep(taskLength) {
		reply, _ := apptest.AskWithin(time.Minute, address, "POP", queue, "next")
		if id, ok := strings.CutPrefix(reply, "+"); ok {
			fmt.Println("begin", id)
		}
	}
}

// startQueue starts a server for worker, and returns its address.
func startQueue(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	var mu sync.Mutex
	queues, hidden := map[string][]string{}, map[string]time.Time{}
	lastWorker := map[string]string{} // by queue, the last worker to send OTHERS
	taken := map[string]time.Time{}   // when each task was handed out, until it is acknowledged or requeued
	hides := map[string]time.Duration{"CLAIM": apptest.Lease, "KEEP": 6 * apptest.Lease, "POP": time.Hour}
	serve := func(conn net.Conn) {
		defer conn.Close()
		var op, queue, id, skip string
		if _, err := fmt.Fscan(bufio.NewReader(conn), &skip, &skip, &op, &skip, &queue, &skip, &id); err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		reply := "+OK"
		expired := func(id string) bool { return !taken[queue+id].IsZero() && time.Since(taken[queue+id]) > apptest.Lease }
		switch i := slices.IndexFunc(queues[queue], func(id string) bool { return time.Now().After(hidden[queue+id]) }); {
		case op == "PUSH":
			queues[queue] = append(queues[queue], id)
		case op == "OTHERS" && lastWorker[queue] == id:
			reply = "$-1"
		case op == "OTHERS":
			lastWorker[queue] = id
		case op == "ACK":
			reply = map[bool]string{false: ":1", true: ":0"}[taken[queue+id].IsZero()]
			hidden[queue+id] = time.Now().Add(time.Hour)
			delete(taken, queue+id)
		case op == "EXPIRED" && slices.ContainsFunc(queues[queue], expired):
			reply = "+" + queues[queue][slices.IndexFunc(queues[queue], expired)]
		case op == "REQUEUE", op == "RECHECK" && expired(id):
			delete(hidden, queue+id)
			delete(taken, queue+id)
		case op == "EXPIRED", op == "RECHECK", i < 0:
			reply = "$-1"
		default:
			id = queues[queue][i]
			reply, hidden[queue+id] = "+"+id, time.Now().Add(hides[op])
			taken[queue+id] = time.Now()
		}
		fmt.Fprint(conn, reply+"\r\n")
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return backend.TCPPrefix + l.Addr().String()
}

func workers(bug string) subjects.Application {
	return subjects.Application{
		Command: []string{os.Args[0], workerFlag, bug, "{address}", "{lock}"}, Load: os.Args[0] + " " + workerFlag + " load {address} {lock}",
		Task: `^begin (\S+)`, Done: `^end (\S+)`, TTL: history.Duration(apptest.Lease),
	}
}

func TestStoryFollowsTaskThatRunsTwice(t *testing.T) {
	t.Parallel()
	a := workers("peeks")
	a.Delivery = history.AtMostOnce
	s, err := apptest.Run(t, startQueue(t), a)
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "task/no-fault/ran-twice")
	f, begins := s.Findings[0], 0
	for _, l := range story.Of(f, 100).Lines {
		if id, ok := strings.CutPrefix(l.Text, "begins task "); ok {
			begins++
			if id != f.Symptom.Task {
				t.Errorf("the story of %s has the task %s", f.Symptom.Task, id)
			}
		}
	}
	if begins != 2 {
		t.Errorf("the task begins %d times in the story", begins)
	}
}

func TestTasksUnderFaults(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	queue := startQueue(t)
	type test struct {
		bug        string
		delivery   history.Delivery
		only, want string
	}
	apptest.SideBySide(t, map[string]test{
		"correct":                {"none", "", "together,work/0/crash/long,work/0/pause,idle/0/partition/resets,claim/1,ack/1", ""},
		"not at most once":       {"none", history.AtMostOnce, "work/0/crash", "task/crashed/ran-twice"},
		"loses a reply":          {"pops", "", "claim/1/reset-reply", "task/crashed/task-lost"},
		"needs a restart":        {"remembers", "", "work/0/crash/long", "task/crashed/task-lost"},
		"may lose":               {"pops", history.AtMostOnce, "claim/1/reset-reply,work/0/crash", ""},
		"depends on the others":  {"follows", "", "idle/0/disconnect/long", "task/interrupted/takes-no-tasks"},
		"finishes nothing alone": {"pretends", "", "idle/0/disconnect/long", "task/interrupted/takes-no-tasks"},
		"hidden by the others":   {"gives-up", "", "idle/0/disconnect/long", "task/interrupted/takes-no-tasks"},
		"prefetches":             {"prefetches", "", "backlog", ""},
		"drops prefetched tasks": {"drops-prefetched", "", "terminate/backlog", "task/canceled/task-lost"},
		"requeues twice":         {"requeues", "", "requeue/2/delay-request", "task/late/ran-twice"},
		"requeues once":          {"rechecks", "", "requeue/1/delay-reply,requeue/2/delay-request", ""},
	}, func(t *testing.T, _ string, c test) {
		a := workers(c.bug)
		a.Delivery = c.delivery
		s, err := apptest.Run(t, queue, a, strings.Split(c.only, ",")...)
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, c.want)
		// The crash that measures the takeover loses a task at the same claim, and names the finding.
		if n := s.Count(executor.ProbeViolation); c.bug == "pops" && c.want != "" && n != 2 {
			t.Errorf("%d probes have lost a task, want 2", n)
		}
		if len(s.Findings) == 0 || s.Profile.Permanent != (c.bug == "pops") {
			t.Errorf("no task was interrupted, or the profile is wrong: %+v", s.Profile)
		}
	})
}

// The early runs take the interrupted task for lost, because it waits for much longer than declared.
func TestQueueThatIsSlowerThanDeclaredPasses(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, err := apptest.Run(t, startQueue(t), workers("reaps-late"), "work/0/crash")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "")
	if notes := strings.Join(s.Notes, "\n"); !strings.Contains(notes, "more than twice the --ttl") {
		t.Errorf("got the notes %q", notes)
	}
}

func TestWrongClockMeetsShortTasks(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	_, noPython := exec.LookPath("python3")
	if err := errors.Join(noPython, faketime.Available()); err != nil {
		t.Skip(err)
	}
	program, err := filepath.Abs("testdata/sweeper.py")
	if err != nil {
		t.Fatal(err)
	}
	apptest.SideBySide(t, map[string]string{"time": "task/clock/ran-twice", "monotonic": ""}, func(t *testing.T, clock, want string) {
		a := workers("")
		a.Command = []string{"python3", program, clock, "{shared}"}
		// The load lets no backlog build up, so a worker is free to look at the claims.
		a.Load = "while i=$((i+1)); do : >{shared}/job-$i; echo job-$i; while sleep 0.5; [ -e {shared}/job-$i ]; do :; done; done"
		s, err := apptest.Run(t, "none", a, "ack/1/clock-ahead", "ack/1/clock-behind")
		if err != nil {
			t.Fatal(err)
		}
		apptest.CheckKinds(t, s, want)
		for _, r := range s.Probes {
			checkAllReadyAtFault(t, r)
		}
	})
}

// checkAllReadyAtFault checks that each replica had sent a request when the first fault of a probe began.
func checkAllReadyAtFault(t *testing.T, r *executor.Result) {
	t.Helper()
	for client := range script.Roles {
		early := func(q wire.Request) bool { return q.Client == client && q.Sent <= r.Firings[0].At }
		if len(r.Firings) == 0 || !slices.ContainsFunc(r.Requests, early) {
			t.Errorf("%s: no fault, or c%d was still starting", r.Scenario.Probe.Name(), client)
		}
	}
}

func TestTasksInRequests(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := workers("none")
	a.Task, a.Done = `^CLAIM .* -> (job-\d+)`, `^ACK \S+ (\S+)`
	s, err := apptest.Run(t, startQueue(t), a, "work/0/crash")
	if err != nil {
		t.Fatal(err)
	}
	apptest.CheckKinds(t, s, "")
	if s.Count(executor.ProbeLimitation) != 1 {
		t.Errorf("the interrupted task did not begin again: %v", s.Probes[0].History)
	}
}

func TestWrongTaskSetup(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	queue := startQueue(t)
	apptest.SideBySide(t, map[string]func(*subjects.Application){
		"match only once":          func(a *subjects.Application) { a.Task, a.Done = `^\w+ (job-\d+)`, "" },
		"must match the same text": func(a *subjects.Application) { a.Done = `^end job-(\d+)` },
		"printed the ID":           func(a *subjects.Application) { a.Load += " | sed -u p" },
	}, func(t *testing.T, want string, spoil func(*subjects.Application)) {
		a := workers("none")
		spoil(&a)
		if _, err := apptest.Run(t, queue, a); !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v", err)
		}
	})
}
