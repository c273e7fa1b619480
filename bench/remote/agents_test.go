package remote

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed/servers"
)

func TestMain(m *testing.M) {
	// nats.go 1.55 leaves it behind if the connection is closed just after the first message to an object store.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/nats-io/nats.go/jetstream.(*jetStream).resetPendingAcksOnReconnect"))
}

// server starts a NATS server for a test, and returns how to connect to it.
func server(t *testing.T) (connect func() *natsgo.Conn) {
	t.Helper()
	s, err := servers.StartNATS(t.Context(), servers.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	return func() *natsgo.Conn {
		conn, err := natsgo.Connect(s.URL(), natsgo.NoReconnect())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.Close)
		return conn
	}
}

// config is for a measurement that never gets as far as the store.
func config(conn *natsgo.Conn, tell func(string)) Config {
	return Config{Conn: conn, Name: "test", Build: "v1", Agents: 2, Clients: 2, Trials: 1, Duration: time.Second, Tell: tell}
}

func agent(conn *natsgo.Conn, build string, log func(string)) *Agent {
	return &Agent{Conn: conn, Measurement: "test", Name: "agent-of-" + build, Build: build, Now: lock.SystemRuntime{}.Now, Log: log}
}

func TestAnotherBuildIsRefusedByBothSides(t *testing.T) {
	connect := server(t)
	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan string, 10)
	ended := make(chan error, 1)
	go func() { // ends with ctx; awaited below
		_, err := Measure(ctx, config(connect(), func(line string) { told <- line }))
		ended <- err
	}()
	if err := agent(connect(), "v2", func(string) {}).Run(ctx); err == nil || !strings.Contains(err.Error(), "another build of lockbench, v1, and this is v2") {
		t.Errorf("the agent ends with %v", err)
	}
	<-told // that it waits
	if line := <-told; !strings.Contains(line, "refused agent-of-v2: it is another build of lockbench, v2, and this is v1") {
		t.Errorf("the coordinator says %q", line)
	}
	old := connect()
	if _, err := old.Request(joinSubject("test"), encode(hello{Schema: "lockproof.agents/v0", Build: "v0", ID: "x", Name: "old"}), silence); err != nil {
		t.Error(err)
	}
	if line := <-told; !strings.Contains(line, `refused old: it is another version of lockbench, v0, which speaks "lockproof.agents/v0"`) {
		t.Errorf("the coordinator says %q", line)
	}
	if _, err := Measure(t.Context(), config(connect(), func(string) {})); err == nil || !strings.Contains(err.Error(), "another lockbench machines --name test runs") {
		t.Errorf("a second coordinator ends with %v", err)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestAnAgentThatLeavesBeforeItBeginsIsReplaced(t *testing.T) {
	connect := server(t)
	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan string, 10)
	ended := make(chan error, 1)
	go func() { // ends with ctx; awaited below
		_, err := Measure(ctx, config(connect(), func(line string) { told <- line }))
		ended <- err
	}()
	short, leave := context.WithCancel(ctx)
	first := agent(connect(), "v1", func(line string) {
		if strings.Contains(line, "joined") {
			leave()
		}
	})
	if err := first.Run(short); !errors.Is(err, context.Canceled) {
		t.Errorf("the agent ends with %v", err)
	}
	first.Conn.Close()
	var lines []string
	for !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, "is gone") }) {
		lines = append(lines, <-told)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestAnAgentEndsWithItsConnection(t *testing.T) {
	conn := server(t)()
	waits := func(string) { go conn.Close() } // Run has to go on
	if err := agent(conn, "v1", waits).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "connection") {
		t.Errorf("it ends with %v", err)
	}
}

// even is a clock that is known to so much, with an offset of 0.
func even(t *testing.T, known time.Duration) *Clock {
	t.Helper()
	c, err := NewClock([]Reading{{0, Span{-known, known}}, {time.Second, Span{time.Second - known, time.Second + known}}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestGrantsAreHandOffsInTheOrderOfTheirTokens(t *testing.T) {
	const ms = time.Millisecond
	h := handOffs{clocks: []*Clock{even(t, 10*time.Microsecond), even(t, 20*time.Microsecond)}}
	h.add([][]grant{
		{
			{Client: 0, Token: 1, Asked: 0, Granted: 1 * ms, Releasing: 10 * ms},
			{Client: 2, Token: 3, Asked: 5 * ms, Granted: 22 * ms, Releasing: 30 * ms},  // from the other machine
			{Client: 0, Token: 4, Asked: 25 * ms, Granted: 33 * ms, Releasing: 40 * ms}, // on the same one
			{Client: 0, Token: 5, Asked: 41 * ms, Granted: 42 * ms, Releasing: 50 * ms}, // nobody waited
		}, {
			{Client: 1, Token: 2, Asked: 2 * ms, Granted: 12 * ms, Releasing: 20 * ms},  // from the other machine
			{Client: 1, Token: 6, Asked: 45 * ms, Granted: 47 * ms, Releasing: 60 * ms}, // while client 0 had it
		},
	})
	if len(h.between) != 2 || len(h.within) != 1 || h.doubled != 1 || h.retaken != 0 || h.within[0] != (Span{3 * ms, 3 * ms}) {
		t.Errorf("%+v", h)
	}
	for _, s := range h.between {
		if s.From > 2*ms-30*time.Microsecond || s.To < 2*ms+30*time.Microsecond || s.Error() > 100*time.Microsecond {
			t.Errorf("2ms with 30µs of doubt are %v", s)
		}
	}
}

func TestAFigureThatTheClocksDecideIsWithheld(t *testing.T) {
	r := &run{result: &bench.Result{}}
	for known, shown := range map[time.Duration]bool{4 * time.Millisecond: true, 6 * time.Millisecond: false} {
		var c bench.Cell
		spans := slices.Repeat([]Span{{10*time.Millisecond - known, 10*time.Millisecond + known}}, 9)
		r.addSpans(&c, "hand-off", spans)
		if d, ok := c.Distribution("hand-off"); ok != shown || shown != (len(c.Notes) == 0) {
			t.Errorf("10ms ± %s: %+v, %v", known, d, c.Notes)
		} else if q, _ := d.Quantile(0.5); ok && (q.Low != int64(10*time.Millisecond-known) || q.High != int64(10*time.Millisecond+known)) {
			t.Errorf("10ms ± %s are shown as %+v", known, q)
		}
	}
	if !r.result.Incomplete {
		t.Error("a result without a figure is complete")
	}
}

func TestPrepareRefusesForeignTargets(t *testing.T) {
	t.Setenv("NATS_URL", "nats://127.0.0.1:1")
	for says, s := range map[string]spec{
		"local to this machine": {Backend: "file", Container: t.TempDir()},
		"does not belong":       {Backend: "nats", Container: "locks"},
		"negative":              {Backend: "nats", Container: bench.NewContainer(), Think: -time.Second},
	} {
		s.Lock = "reference"
		err := newSession(lock.SystemRuntime{}.Now).prepare(t.Context(), order{Spec: &s, Clients: []int{0}})
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
}

// An order to hold would use the spec with no subject, and panic.
func TestPrepareKeepsNoSpecOfUnknownLock(t *testing.T) {
	t.Setenv("NATS_URL", "nats://127.0.0.1:1")
	s := newSession(lock.SystemRuntime{}.Now)
	err := s.prepare(t.Context(), order{Spec: &spec{Backend: "nats", Container: bench.NewContainer(), Lock: "exec:true"}, Clients: []int{0}})
	if err == nil || s.spec.Backend != "" {
		t.Errorf("got %v, and the spec %+v", err, s.spec)
	}
}
