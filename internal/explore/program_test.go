package explore_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// With the argument "adapter", the test binary is an adapter for the lock of serveLocks. The next arguments
// are its quirk, the server's own address, and a directory in which it leaves a file named after its process.
func TestMain(m *testing.M) {
	if len(os.Args) < 5 || os.Args[1] != "adapter" {
		slow.Main(m)
	}
	quirk, direct := os.Args[2], os.Args[3]
	_ = os.WriteFile(filepath.Join(os.Args[4], fmt.Sprint(os.Getpid())), nil, 0o600)
	if quirk == "noisy" {
		fmt.Println("warning: hello")
	}
	if a, ok := fileLocks[quirk]; ok {
		lockproof.Run(a)
	}
	if quirk == "renews silently" {
		lockproof.RunMany(silentRenewer)
	}
	var lastAddress atomic.Pointer[string]
	var failures, clients atomic.Int32
	newAdapter := func() lockproof.Adapter[string] {
		var address string
		send := func(words string) (bool, error) {
			if quirk == "global" {
				return ask(*lastAddress.Load(), words)
			}
			if quirk == "crowded" && clients.Load() > 2 { // the trial of sharing has two clients in a process
				fmt.Fprintln(os.Stderr, "too many clients")
				os.Exit(1)
			}
			ok, err := ask(address, words)
			if err != nil && failures.Add(1) > 0 && quirk == "dies" {
				fmt.Fprintln(os.Stderr, "last words")
				os.Exit(1)
			}
			return ok, err
		}
		var calls sync.Map // by lease
		return lockproof.Adapter[string]{
			Lease: "fixed", LossCallback: quirk == "signals late", IsValid: wavering(quirk),
			Connect: func(env lockproof.Env) error {
				address = env.Address
				lastAddress.Store(&env.Address)
				clients.Add(1)
				if quirk != "discovery" {
					return nil
				}
				address = direct
				_, err := ask(env.Address, "ping - -")
				return err
			},
			TryAcquire: func(_ context.Context, call *lockproof.Call) (string, error) {
				if wavering(quirk) == nil {
					call.ValidFor(call.TTL)
				}
				lease := call.Key + " " + rand.Text()
				if quirk == "signals late" { // of the client's earlier leases, which it has released
					calls.Range(func(_, earlier any) bool {
						earlier.(*lockproof.Call).Lost()
						return true
					})
					calls.Store(lease, call)
				}
				return lease, takeWithQuirk(quirk, direct, "take "+lease, send)
			},
			Release: func(_ context.Context, lease string) error {
				verb := "drop "
				if quirk == "breaker" && failures.Load() > 1 { // more than one probe causes
					verb = "wipe "
				}
				_, err := send(verb + lease)
				return err
			},
		}
	}
	if quirk == "one client" {
		lockproof.Run(newAdapter())
	}
	lockproof.RunMany(newAdapter)
}

// silentRenewer returns a correct lock whose deadline moves. It declares no kind of lease, and reports no renewals.
func silentRenewer() lockproof.Adapter[string] {
	var address string
	var deadlines sync.Map // by lease
	const validity = 950 * time.Millisecond
	renew := func(lease string, deadline time.Time) {
		for {
			time.Sleep(validity / 5)
			next := time.Now().Add(validity)
			if _, err := ask(address, "renew "+lease); err != nil || !deadlines.CompareAndSwap(lease, deadline, next) {
				return
			}
			deadline = next
		}
	}
	return lockproof.Adapter[string]{
		Connect: func(env lockproof.Env) error {
			address = env.Address
			return nil
		},
		TryAcquire: func(_ context.Context, call *lockproof.Call) (string, error) {
			lease, deadline := call.Key+" "+rand.Text(), time.Now().Add(validity)
			err := takeWithQuirk("", "", "take "+lease, func(words string) (bool, error) { return ask(address, words) })
			if err == nil {
				deadlines.Store(lease, deadline)
				go renew(lease, deadline)
			}
			return lease, err
		},
		Remaining: func(lease string) time.Duration {
			deadline, _ := deadlines.Load(lease)
			return time.Until(deadline.(time.Time))
		},
		Release: func(_ context.Context, lease string) error {
			deadlines.Store(lease, time.Now())
			_, err := ask(address, "drop "+lease)
			return err
		},
	}
}

// Its lease used to seem lost in the run that measured it, since nobody asked for its deadline.
func TestMeasurementSeesDeadlineMove(t *testing.T) {
	s, _, err := probeProgram(t.Context(), t, "renews silently", explore.Config{Only: []string{"A.acquire"}})
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Seen) > 0 {
		t.Errorf("seen: %q", s.Seen)
	}
}

// wavering returns a test of validity that says yes to all queries of a lease, or to all but the first. Other quirks
// have none.
func wavering(quirk string) func(context.Context, string) (bool, error) {
	if quirk == "always valid" {
		return func(context.Context, string) (bool, error) { return true, nil }
	}
	first, wavers := map[string]error{"denies once": nil, "doubts once": errors.New("timeout")}[quirk]
	if !wavers {
		return nil
	}
	var asked sync.Map
	return func(_ context.Context, lease string) (bool, error) {
		if _, again := asked.LoadOrStore(lease, true); again {
			return true, nil
		}
		return false, first
	}
}

func takeWithQuirk(quirk, direct, take string, send func(string) (bool, error)) (err error) {
	var granted bool
	switch quirk {
	case "decoy first":
		if _, err = send("ping - -"); err == nil {
			granted, err = ask(direct, take)
		}
	case "decoy last":
		if granted, err = ask(direct, take); err == nil {
			_, err = send("ping - -")
		}
	case "grants all":
		_, err = send(take)
		granted = true
	default:
		granted, err = send(take)
	}
	if err == nil && !granted {
		return lockproof.ErrHeld
	}
	return err
}

func ask(address, words string) (bool, error) {
	const timeout = 500 * time.Millisecond
	c, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return false, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(timeout))
	_, _ = fmt.Fprintln(c, words)
	reply, err := bufio.NewReader(c).ReadString('\n')
	return reply == "true\n", err
}

// serveLocks starts a server with an unknown protocol, whose locks expire after a second.
func serveLocks(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	var mu sync.Mutex
	owners, ends := map[string]string{}, map[string]time.Time{}
	serve := func(c net.Conn) {
		defer c.Close()
		var verb, key, owner string
		if _, err := fmt.Fscanln(bufio.NewReader(c), &verb, &key, &owner); err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		free := time.Now().After(ends[key])
		if verb == "take" && free || verb == "renew" && owners[key] == owner {
			owners[key], ends[key] = owner, time.Now().Add(time.Second)
		}
		if verb == "wipe" || verb == "drop" && owners[key] == owner {
			delete(ends, key)
			delete(owners, key)
		}
		fmt.Fprintln(c, free)
	}
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go serve(c)
		}
	}()
	return listener.Addr().String()
}

// probeProgram probes the adapter, and returns the number of its processes, none of which may be left.
func probeProgram(ctx context.Context, t *testing.T, quirk string, c explore.Config) (s *explore.Summary, processes int, err error) {
	slow.Test(t)
	address, dir := serveLocks(t), t.TempDir()
	subject, err := world.Command(t.Context(), backend.Kind{}, "exec:test", os.Args[0], "adapter", quirk, address, dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err = explore.Run(ctx, subject, scenario.Scenario{Backend: backend.TCPPrefix + address}, c)
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		var pid int
		_, _ = fmt.Sscan(f.Name(), &pid)
		if p, err := os.FindProcess(pid); err == nil && p.Signal(syscall.Signal(0)) == nil {
			t.Errorf("process %d is left", pid)
		}
	}
	return s, len(files), err
}

// firstRequests selects some faults at the first requests, without their continuations.
var firstRequests = func() (names []string) {
	for _, step := range []string{"acquire", "release"} {
		for _, f := range []string{"delay-request", "delay-request/cuts-in", "delay-reply", "lose-request", "lose-reply", "reset-request", "reset-reply", "partition"} {
			names = append(names, step+"/1/"+f)
		}
	}
	return names
}()

func hasNote(s *explore.Summary, text string) bool {
	return slices.ContainsFunc(s.Notes, func(note string) bool { return strings.Contains(note, text) })
}

// A busy host may leave probes undecided, and their repetitions take more processes.
func TestProgramsShareProcessesIfTheyCan(t *testing.T) {
	for quirk, c := range map[string]struct {
		shares bool
		note   string
	}{
		"noisy":      {true, "warning: hello"},
		"global":     {false, "cannot share a process"},
		"one client": {false, ""},
	} {
		t.Run(quirk, func(t *testing.T) {
			s, processes, err := probeProgram(t.Context(), t, quirk, explore.Config{Only: firstRequests})
			if err != nil {
				t.Fatal(err)
			}
			shared := slices.ContainsFunc(s.Probes, func(r *executor.Result) bool { return len(r.Outcome.Earlier) > 0 })
			if shared != c.shares || !c.shares && processes < len(s.Probes) || c.note != "" && !hasNote(s, c.note) {
				t.Errorf("%d processes for %d probes; notes %q", processes, len(s.Probes), s.Notes)
			}
			if len(ids(s, false)) > 0 || s.Count(executor.ProbeOK) == 0 {
				t.Errorf("findings %q, and %d probes ok", ids(s, false), s.Count(executor.ProbeOK))
			}
		})
	}
}

// The adapter passes the trial of sharing, and its shared processes die during the measurement.
func TestMeasurementStartsOverIfSharedProcessFails(t *testing.T) {
	s, _, err := probeProgram(t.Context(), t, "crowded", explore.Config{Only: []string{"acquire/1/lose-reply"}})
	if err != nil {
		t.Fatal(err)
	}
	if !hasNote(s, "cannot share a process") || !hasNote(s, "too many clients") {
		t.Errorf("notes %q", s.Notes)
	}
	if len(ids(s, false)) > 0 || s.Count(executor.ProbeOK) == 0 {
		t.Errorf("findings %q, and %d probes ok", ids(s, false), s.Count(executor.ProbeOK))
	}
}

func TestProcessThatDiesFailsOnlyItsOwnProbes(t *testing.T) {
	s, _, err := probeProgram(t.Context(), t, "dies", explore.Config{Only: []string{"release/1/reset-request", "A.acquire+B.wait+C.wait", "hold", "A.acquire+A.acquire-other"}})
	if err != nil {
		t.Fatal(err)
	}
	wantVerdict(t, s, verdict.Unknown)
	for _, r := range s.Probes {
		if died := strings.Contains(r.Outcome.Reason, "last words"); died != (r.Scenario.Probe.HasFault()) {
			t.Errorf("%s: %s %s", r.Scenario.Probe.Name(), r.Outcome.Status, r.Outcome.Reason)
		}
	}
}

func TestFindingThatNeedsEarlierProbesSaysSo(t *testing.T) {
	s, _, err := probeProgram(t.Context(), t, "breaker", explore.Config{Only: firstRequests, Limiter: limiter.NewAtMost(1)})
	if err != nil || len(s.Findings) == 0 {
		t.Fatalf("%v, %+v", err, s)
	}
	// The runs take turns, so that exactly the two repetitions follow the first sighting.
	if f := s.Findings[0]; f.Shown != 1 || f.Runs != 3 || len(f.Earlier) == 0 {
		t.Errorf("%s was shown in %d of %d runs, after %q", f.ID, f.Shown, f.Runs, f.Earlier)
	}
}

func TestLeaseThatIsValidAgainIsBelieved(t *testing.T) {
	for _, quirk := range []string{"denies once", "doubts once"} {
		s, _, err := probeProgram(t.Context(), t, quirk, explore.Config{Only: []string{"hold"}})
		if err != nil {
			t.Fatal(err)
		}
		// The summary also lists the measuring runs that have shown a violation.
		hold := slices.IndexFunc(s.Probes, func(r *executor.Result) bool { return r.Scenario.Probe.Name() == "hold" })
		if !slices.ContainsFunc(s.Probes[hold].History, func(e history.Event) bool { return e.Op == history.OpResume && e.Client == 0 }) {
			t.Errorf("%s: the victim's belief did not resume", quirk)
		}
	}
}

// The lease is fixed and has no deadline, so the overlap would be a limitation if the lock did not confirm it.
func TestProgramThatConfirmsAnExpiredLeaseHasTwoHolders(t *testing.T) {
	const name = "A.acquire+B.wait+pass"
	s, _, err := probeProgram(t.Context(), t, "always valid", only(name))
	if err != nil {
		t.Fatal(err)
	}
	violation(t, s, name, verdict.TwoHolders)
}

func TestLossSignalAfterReleaseIsAViolation(t *testing.T) {
	const name = "A.acquire+A.release"
	s, _, err := probeProgram(t.Context(), t, "signals late", only(name))
	if err != nil {
		t.Fatal(err)
	}
	violation(t, s, name, verdict.LostAfterRelease)
}

func TestLockThatBypassesItsProxyIsNotOK(t *testing.T) {
	for _, quirk := range []string{"decoy first", "decoy last", "discovery"} {
		s, _, err := probeProgram(t.Context(), t, quirk, explore.Config{Only: []string{"once"}})
		if err == nil && s.Incomplete == "" || err != nil && !errors.Is(err, executor.ErrBypassed) {
			t.Errorf("%s: got %v", quirk, err)
		}
	}
}

// Its contender gets the lock whatever the proxy holds, as if the requests went past it.
func TestLockWithTwoHoldersIsNoSetupError(t *testing.T) {
	s, _, err := probeProgram(t.Context(), t, "grants all", explore.Config{Only: []string{"A.acquire"}})
	if err != nil {
		t.Fatal(err)
	}
	if status, reason := s.Verdict(); status != verdict.Violation {
		t.Errorf("the verdict is %v: %s", status, reason)
	}
}

func TestInterruptLeavesNoProcess(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s, _, err := probeProgram(ctx, t, "", explore.Config{Progress: func(p explore.Progress) {
		if p.Done > 10 {
			cancel()
		}
	}})
	if err != nil || !s.Interrupted || len(s.Probes) <= 10 {
		t.Errorf("%v, %+v", err, s)
	}
}
