package random_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// lockServer is a small lock service with its own protocol. Each connection is a session: the client
// sends a line with the lock's name, receives an increasing grant number, and releases by
// disconnecting.
type lockServer struct {
	mu     sync.Mutex
	grants int
	held   map[string]chan struct{} // has room while the lock is free
}

func startLockServer(t *testing.T) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &lockServer{held: map[string]chan struct{}{}}
	var sessions sync.WaitGroup
	sessions.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			sessions.Go(func() { s.session(conn) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		sessions.Wait()
	})
	return listener.Addr().String()
}

func (s *lockServer) session(conn net.Conn) {
	defer conn.Close()
	lines := bufio.NewReader(conn)
	name, err := lines.ReadString('\n')
	if err != nil {
		return
	}
	s.mu.Lock()
	free := s.held[name]
	if free == nil {
		free = make(chan struct{}, 1)
		s.held[name] = free
	}
	s.mu.Unlock()
	over := make(chan struct{})
	go func() { // ends with the connection, awaited below
		defer close(over)
		_, _ = lines.ReadByte()
	}()
	select {
	case free <- struct{}{}:
		s.mu.Lock()
		s.grants++
		grant := s.grants
		s.mu.Unlock()
		_, _ = fmt.Fprintln(conn, grant)
		<-over
		<-free
	case <-over:
	}
}

// lockLibrary is the client library of a lockServer. It knows nothing of the harness.
type lockLibrary struct {
	dial func(ctx context.Context) (net.Conn, error)
}

type lockSession struct {
	conn  net.Conn
	grant uint64
	lost  context.Context
}

func (l lockLibrary) lock(ctx context.Context, name string) (*lockSession, error) {
	conn, err := l.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	s := &lockSession{conn: conn}
	if _, err = fmt.Fprintln(conn, name); err == nil {
		_, err = fmt.Fscanln(conn, &s.grant)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	var lose context.CancelFunc
	s.lost, lose = context.WithCancel(context.Background())
	go func() { // ends with the connection
		defer lose()
		_, _ = conn.Read(make([]byte, 1))
	}()
	return s, nil
}

// libraryLock returns a subject that uses lockLibrary unmodified.
func libraryLock() subjects.Subject {
	return subjects.Subject{
		Name: "library", RealServer: true, Contract: history.Contract{Lease: history.Connection},
		Promises: func(subject.Settings) history.Promises {
			return history.Promises{Tokens: true, FencedOnly: true, EndIsFinal: true}
		},
		New: func(env subject.Env) (subject.Locker, error) {
			dial := func(ctx context.Context) (net.Conn, error) { return env.Server.Dial(ctx, "tcp", "locks.example:1") }
			return libraryLocker{env.Server.Namespace, lockLibrary{dial}}, nil
		}}
}

type libraryLocker struct {
	prefix string
	lockLibrary
}

func (l libraryLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	callCtx := ctx
	if o.Try {
		limited, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		callCtx = limited
	}
	s, err := l.lock(callCtx, l.prefix+"/"+name)
	if o.Try && err != nil && ctx.Err() == nil {
		return nil, &lock.HeldError{Name: name}
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (s *lockSession) Token() uint64                     { return s.grant }
func (s *lockSession) ValidUntil() (time.Duration, bool) { return 0, false }
func (s *lockSession) Lost() context.Context             { return s.lost }
func (s *lockSession) Release(context.Context) error     { return s.conn.Close() }

func TestLibrarySurvivesCrashesAndOutage(t *testing.T) {
	takesRealTime(t)
	kind := backend.Server("locks", startLockServer(t))
	s := liveScenario(t, "locks", "latency,partition,partition-replies,hold,crash,store-down", 300*time.Millisecond, 3*time.Second)
	s.Subject, s.Prologue = "library", nil
	s.Plan = fault.Plan{
		{Effect: fault.Crash, Target: 0, Start: 500 * time.Millisecond, Duration: 300 * time.Millisecond},
		{Effect: fault.Crash, Target: 1, Start: 900 * time.Millisecond, Duration: 300 * time.Millisecond},
		{Effect: fault.Crash, Target: 2, Start: 1300 * time.Millisecond, Duration: 300 * time.Millisecond},
		{Effect: fault.StoreDown, Target: fault.Store, Start: 2 * time.Second, Duration: 900 * time.Millisecond},
	}
	r, err := random.Run(t.Context(), libraryLock(), s, kind)
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, r)
	if r.Coverage.Crashes < 3 || r.Coverage.Takeovers == 0 {
		t.Errorf("%d crashes, %d takeovers", r.Coverage.Crashes, r.Coverage.Takeovers)
	}
	late := 0
	for _, e := range r.History {
		at := time.Duration(e.At)
		if e.Op != history.OpAcquire || e.Phase != history.OK {
			continue
		}
		if at > 2100*time.Millisecond && at < 2900*time.Millisecond {
			t.Errorf("c%d was granted the lock at %s, while the store was down", e.Client, at)
		}
		if at > 3*time.Second {
			late++
		}
	}
	if late == 0 {
		t.Error("no grant after the faults ended")
	}
}

// placeSubject returns a subject that reports its Env.Server to seen, and then behaves like libraryLock on the
// server that dial reaches.
func placeSubject(seen func(subject.Env), dial func(context.Context, subject.Server) (net.Conn, error)) subjects.Subject {
	tested := libraryLock()
	tested.New = func(env subject.Env) (subject.Locker, error) {
		seen(env)
		return libraryLocker{env.Server.Namespace, lockLibrary{func(ctx context.Context) (net.Conn, error) { return dial(ctx, env.Server) }}}, nil
	}
	return tested
}

func TestSeveralServersHaveOwnProxies(t *testing.T) {
	takesRealTime(t)
	idle, err := net.Listen("tcp", "127.0.0.1:0") // never answers, so a grant comes from the second server
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	servers := []string{idle.Addr().String(), startLockServer(t)}
	var mu sync.Mutex
	known := map[string]bool{servers[0]: true, servers[1]: true}
	subject := placeSubject(func(env subject.Env) {
		mu.Lock()
		defer mu.Unlock()
		for _, address := range env.Server.Addresses {
			if known[address] || env.Server.Addresses[0] != env.Server.Address {
				t.Errorf("c%d has %s and %v, which are not its own proxies", env.Client, env.Server.Address, env.Server.Addresses)
			}
			known[address] = true
		}
	}, func(ctx context.Context, s subject.Server) (net.Conn, error) {
		return s.Dial(ctx, "tcp", s.Addresses[1])
	})
	s := liveScenario(t, "tcp://"+strings.Join(servers, ","), "latency", 300*time.Millisecond, 300*time.Millisecond)
	s.Subject = subject.Name
	r, err := random.Run(t.Context(), subject, s) // the name alone is enough
	if err != nil {
		t.Fatal(err)
	}
	if r.Coverage.Grants == 0 || r.Bypassed || len(known) != 2+2*s.Clients {
		t.Errorf("%d grants, bypassed %t, addresses %v", r.Coverage.Grants, r.Bypassed, known)
	}
}

func TestNoServerSharesDirectory(t *testing.T) {
	takesRealTime(t)
	address := startLockServer(t)
	var mu sync.Mutex
	directories := map[string]bool{}
	subject := placeSubject(func(env subject.Env) {
		mu.Lock()
		defer mu.Unlock()
		directories[env.Server.Directory] = true
		if _, err := os.Stat(env.Server.Directory); err != nil || env.Server.Address != "" || env.Server.Namespace == "" {
			t.Errorf("%+v: %v", env.Server, err)
		}
	}, func(ctx context.Context, _ subject.Server) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	s := liveScenario(t, "none", "none", 300*time.Millisecond, 300*time.Millisecond)
	s.Subject = subject.Name
	r, err := random.Run(t.Context(), subject, s, backend.None())
	if err != nil {
		t.Fatal(err)
	}
	if r.Coverage.Grants == 0 || r.Bypassed || len(directories) != 1 {
		t.Errorf("%d grants, bypassed %t, directories %v", r.Coverage.Grants, r.Bypassed, directories)
	}
	for directory := range directories {
		if _, err := os.Stat(directory); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is left behind: %v", directory, err)
		}
	}
}

// Each client has a lock of its own, so they overlap.
func TestLibraryViolationShowsRequests(t *testing.T) {
	takesRealTime(t)
	tested := libraryLock()
	tested.Promises = func(subject.Settings) history.Promises { return history.Promises{EndIsFinal: true} }
	open := tested.New
	var clients atomic.Int64
	tested.New = func(env subject.Env) (subject.Locker, error) {
		env.Server.Namespace += fmt.Sprint(clients.Add(1))
		return open(env)
	}
	s := liveScenario(t, "locks", "none", 300*time.Millisecond, 2*time.Second)
	s.Subject = "library"
	r, err := (&random.Runner{Backends: []backend.Kind{backend.Server("locks", startLockServer(t))}}).Run(t.Context(), tested, s)
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	if err := report.Terminal(&text, report.TerminalOptions{}, report.Section{Result: r}); err != nil {
		t.Fatal(err)
	}
	if story := text.String(); !regexp.MustCompile(`write \d+ bytes -> \d+ bytes`).MatchString(story) {
		t.Errorf("the story shows no request:\n%s", story)
	}
}

func TestLibraryUnsupportedSetups(t *testing.T) {
	takesRealTime(t)
	address := startLockServer(t)
	kinds := []backend.Kind{backend.Memory(), backend.Server("locks", address), backend.Server("nowhere", "localhost")}
	reference := reference.Subject()
	for _, c := range []struct {
		subject         subjects.Subject
		backend, faults string
		want            string
	}{
		{libraryLock(), scenario.BackendSim, "none", "subject library needs a real server"},
		{libraryLock(), "memory", "none", "backend memory has no network address"},
		{libraryLock(), "nowhere", "none", `the address "localhost" is not host:port`},
		{libraryLock(), "locks", "clock-rate", "clock-rate cannot be injected: it needs a client with a clock of its own"},
		{libraryLock(), "locks", "duplicate-request", "duplicate-request cannot be injected: it needs a lock.Store, or a server whose protocol"},
		{reference, "locks", "none", "needs a store, and backend locks has none"},
	} {
		faultKinds, err := sim.ParseEffects(c.faults)
		if err != nil {
			t.Fatal(err)
		}
		s := scenario.Scenario{Subject: c.subject.Name, Backend: c.backend, Kinds: faultKinds, TTL: scenario.Duration(300 * time.Millisecond), Duration: scenario.Duration(time.Second)}
		if s, err = s.WithDefaults().Draw(c.subject, 1, 0); err != nil {
			t.Fatal(err)
		}
		if _, err := random.Run(t.Context(), c.subject, s, kinds...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s on %s with %s: %v, want an error with %q", c.subject.Name, c.backend, c.faults, err, c.want)
		}
	}
}
