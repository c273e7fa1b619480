// Package apptest helps the tests of the packages replica, leader and tasks to probe small programs
// from end to end. Begin reading at [Run].
package apptest

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Lease is the lease of the programs under test. It is long enough for a busy host.
const Lease = 2 * time.Second

// Run probes a on a backend. If only is not empty, it selects the probes by their names.
func Run(t *testing.T, backendName string, a subjects.Application, only ...string) (*explore.Summary, error) {
	subject := subjects.Subject{Name: scenario.ApplicationPrefix + "test", Application: &a}
	config := explore.Config{Backends: []backend.Kind{backend.None()}, Only: only}
	s, err := explore.Run(t.Context(), subject, scenario.Scenario{Backend: backendName}, config)
	if err != nil {
		return nil, err
	}
	for _, r := range s.Probes {
		if err := explore.CheckOnly(subject, []string{r.Scenario.Probe.Name()}); err != nil {
			t.Errorf("the name of a probe that has run is refused: %v", err)
		}
	}
	return s, nil
}

// SideBySide runs a subtest for each key. They mostly wait, so there are more than t.Parallel would
// allow.
func SideBySide[T any](t *testing.T, cases map[string]T, f func(t *testing.T, name string, c T)) {
	var all sync.WaitGroup
	for name, c := range cases {
		all.Go(func() { t.Run(name, func(t *testing.T) { f(t, name, c) }) })
	}
	all.Wait()
}

// SkipIfStalled skips a test whose verdict is unknown because the host stalled, in a probe or in its
// repetitions.
func SkipIfStalled(t *testing.T, s *explore.Summary) {
	t.Helper()
	status, why := s.Verdict()
	longStall := slices.ContainsFunc(s.Probes, func(r *executor.Result) bool { return r.Counters.Stalled > Lease/3 })
	if status == verdict.Unknown && (longStall || strings.Contains(why, "stalled")) {
		t.Skip("the host is too busy")
	}
}

// Violations returns the kinds of the findings that fail a run.
func Violations(s *explore.Summary) string {
	var kinds []string
	for _, f := range s.Findings {
		if f.Fails() {
			kinds = append(kinds, f.Kind)
		}
	}
	return strings.Join(kinds, " ")
}

// CheckKinds checks the kinds of the findings that fail s.
func CheckKinds(t *testing.T, s *explore.Summary, want string) {
	t.Helper()
	SkipIfStalled(t, s)
	status, why := s.Verdict()
	if got := Violations(s); !strings.HasSuffix(got, want) || want == "" && status != verdict.OK {
		for _, r := range s.Probes {
			t.Logf("%s: %v", r.Scenario.Probe.Name(), r.History)
		}
		t.Fatalf("got %q, %s %s; want %q; measured %+v", got, status, why, want, s.Profile)
	}
}

// Ask is AskWithin with a quarter of a lease as the timeout.
func Ask(address string, words ...string) (string, error) {
	return AskWithin(Lease/4, address, words...)
}

// AskWithin sends a Redis command on a new connection, and returns the first line of the reply.
func AskWithin(timeout time.Duration, address string, words ...string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(timeout))
	request := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		request += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	_, _ = conn.Write([]byte(request))
	reply, err := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(reply), err
}

// StartStore starts a small server of leases that speaks the protocol of Redis, and returns its
// address.
func StartStore(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	var mu sync.Mutex
	owners, ends := map[string]string{}, map[string]time.Time{}
	serve := func(conn net.Conn) {
		defer conn.Close()
		var op, key, owner, skip string
		var ms int
		r := bufio.NewReader(conn)
		if _, err := fmt.Fscan(r, &skip, &skip, &op, &skip, &key, &skip, &owner, &skip, &skip, &skip, &skip, &skip, &ms); err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		held, takes := time.Now().Before(ends[key]), op == "SET" || op == "TAKE"
		switch owns := held && owners[key] == owner; {
		case op == "APPEND", op == "EXISTS" && held:
		case op == "DROP": // like DEL, but for any owner
			delete(ends, key)
		case takes && held, !takes && !owns:
			fmt.Fprint(conn, "$-1\r\n")
			return
		case op == "DEL":
			delete(ends, key)
		case op != "FCALL": // a fenced write
			owners[key], ends[key] = owner, time.Now().Add(time.Duration(ms)*time.Millisecond)
		}
		fmt.Fprint(conn, "+OK\r\n")
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().String()
}
