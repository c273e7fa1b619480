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

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed/servers"
)

func TestMain(m *testing.M) {
	// nats.go 1.55 leaks this goroutine if the connection closes right after the first
	// message to an object store.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/nats-io/nats.go/jetstream.(*jetStream).resetPendingAcksOnReconnect"))
}

// server starts a NATS server, sets NATS_URL to it and returns a function that connects to it.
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
	t.Setenv("NATS_URL", s.URL())
	return func() *natsgo.Conn {
		conn, err := natsgo.Connect(s.URL(), natsgo.NoReconnect())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.Close)
		return conn
	}
}

// config returns a configuration for tests that end before the measurement starts.
func config(conn *natsgo.Conn, log func(string)) Config {
	return Config{Conn: conn, Name: "test", Build: "v1", Subject: "reference", Backend: "nats", Agents: 2, Clients: 2, Trials: 1, Duration: time.Second, Log: log}
}

func agent(conn *natsgo.Conn, build string, log func(string)) *Agent {
	return &Agent{Conn: conn, Measurement: "test", Name: "agent-of-" + build, Build: build, Now: lock.SystemRuntime{}.Now, Log: log}
}

func TestJoinRejectsOtherBuild(t *testing.T) {
	connect := server(t)
	ctx, cancel := context.WithCancel(t.Context())
	logged := make(chan string, 10)
	ended := make(chan error, 1)
	go func() { // exits with ctx; awaited below
		_, err := Measure(ctx, config(connect(), func(line string) { logged <- line }))
		ended <- err
	}()
	if err := agent(connect(), "v2", func(string) {}).Run(ctx); err == nil || !strings.Contains(err.Error(), "another build of lockbench, v1; this is v2") {
		t.Errorf("Agent.Run returned %v", err)
	}
	<-logged // "waiting for agents"
	if line := <-logged; !strings.Contains(line, "refused agent-of-v2: it is another build of lockbench, v2; this is v1") {
		t.Errorf("coordinator logged %q", line)
	}
	old := connect()
	if _, err := old.Request(joinSubject("test"), encode(joinRequest{Schema: "lockproof.agents/v0", Build: "v0", ID: "x", Name: "old"}), peerTimeout); err != nil {
		t.Error(err)
	}
	if line := <-logged; !strings.Contains(line, `refused old: it is another version of lockbench, v0, which speaks "lockproof.agents/v0"`) {
		t.Errorf("coordinator logged %q", line)
	}
	if _, err := Measure(t.Context(), config(connect(), func(string) {})); err == nil || !strings.Contains(err.Error(), "another lockbench machines --name test is running") {
		t.Errorf("second Measure returned %v", err)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestJoinReplacesDepartedAgent(t *testing.T) {
	connect := server(t)
	ctx, cancel := context.WithCancel(t.Context())
	logged := make(chan string, 10)
	ended := make(chan error, 1)
	go func() { // exits with ctx; awaited below
		_, err := Measure(ctx, config(connect(), func(line string) { logged <- line }))
		ended <- err
	}()
	short, leave := context.WithCancel(ctx)
	first := agent(connect(), "v1", func(line string) {
		if strings.Contains(line, "joined") {
			leave()
		}
	})
	if err := first.Run(short); !errors.Is(err, context.Canceled) {
		t.Errorf("Agent.Run returned %v", err)
	}
	first.Conn.Close()
	var lines []string
	for !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, "is gone") }) {
		lines = append(lines, <-logged)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestAgentStopsWhenConnectionCloses(t *testing.T) {
	conn := server(t)()
	waits := func(string) { go conn.Close() } // must not block Run
	if err := agent(conn, "v1", waits).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "connection") {
		t.Errorf("Agent.Run returned %v", err)
	}
}

// exactClock returns a clock with zero offset and the given uncertainty.
func exactClock(t *testing.T, known time.Duration) *agentClock {
	t.Helper()
	c, err := newAgentClock([]clockSample{{0, interval{-known, known}}, {time.Second, interval{time.Second - known, time.Second + known}}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestHandOffsOrderedByToken(t *testing.T) {
	const ms = time.Millisecond
	h := handOffs{clocks: []*agentClock{exactClock(t, 10*time.Microsecond), exactClock(t, 20*time.Microsecond)}}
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
	if len(h.remote) != 2 || len(h.local) != 1 || h.overlaps != 1 || h.reacquired != 0 || h.local[0] != (interval{3 * ms, 3 * ms}) {
		t.Errorf("%+v", h)
	}
	for _, s := range h.remote {
		if s.From > 2*ms-30*time.Microsecond || s.To < 2*ms+30*time.Microsecond || s.halfWidth() > 100*time.Microsecond {
			t.Errorf("got %v, want 2ms ± 30µs", s)
		}
	}
}

func TestUncertainDistributionIsWithheld(t *testing.T) {
	r := &coordinator{result: &result.Result{}}
	for known, shown := range map[time.Duration]bool{4 * time.Millisecond: true, 6 * time.Millisecond: false} {
		var c result.Cell
		intervals := slices.Repeat([]interval{{10*time.Millisecond - known, 10*time.Millisecond + known}}, 9)
		r.addIntervals(&c, "hand-off", intervals)
		if d, ok := c.Distribution("hand-off"); ok != shown || shown != (len(c.Notes) == 0) {
			t.Errorf("10ms ± %s: %+v, %v", known, d, c.Notes)
		} else if q, _ := d.Quantile(0.5); ok && (q.Low != int64(10*time.Millisecond-known) || q.High != int64(10*time.Millisecond+known)) {
			t.Errorf("10ms ± %s are shown as %+v", known, q)
		}
	}
	if !r.result.Incomplete {
		t.Error("a result with a withheld distribution is not marked incomplete")
	}
}

func TestSummary(t *testing.T) {
	cell := func(name string, samples int, d time.Duration) result.Cell {
		all := slices.Repeat([]time.Duration{d}, samples)
		dist, _ := result.DistributionBetween(name, all, all)
		return result.Cell{Distributions: []result.Distribution{dist}}
	}
	handOff, failover := cell(result.HandOffName, 9, 1200*time.Microsecond), cell(result.FailoverName, 9, 850*time.Millisecond)
	overlap := result.Cell{Metrics: []result.Metric{{Name: overlapsName, Value: 1}}}
	for want, cells := range map[string][]result.Cell{
		"Across 2 machines: hand-off p50 1.2ms; failover p50 850ms.":                {handOff, cell(localName, 9, time.Second), failover},
		"Across 2 machines: no reliable timings.":                                   {cell(result.FailoverName, 5, time.Second)},
		"Two clients held the lock at once; across 2 machines: failover p50 850ms.": {overlap, failover},
	} {
		if got := summary(2, cells); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestValidateRejectsTarget(t *testing.T) {
	t.Setenv("NATS_URL", "nats://127.0.0.1:1")
	for want, change := range map[string]func(*Config){
		"only built-in subjects": func(c *Config) { c.Subject = "exec:true" },
		"has no fencing tokens":  func(c *Config) { c.Subject = "natslock" },
		"cannot be reached":      func(c *Config) { c.Backend = "memory" },
		"RenewEvery":             func(c *Config) { c.TTL, c.RenewEvery = time.Second, time.Minute },
	} {
		c := config(nil, nil)
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPrepareRefusesForeignTargets(t *testing.T) {
	t.Setenv("NATS_URL", "nats://127.0.0.1:1")
	for want, s := range map[string]spec{
		"local to this host": {Backend: "file", Namespace: t.TempDir()},
		"does not belong":    {Backend: "nats", Namespace: "locks"},
		"negative":           {Backend: "nats", Namespace: newNamespace(), Think: -time.Second},
	} {
		s.Subject = "reference"
		err := newSession(lock.SystemRuntime{}.Now).prepare(t.Context(), command{Spec: &s, Clients: []int{0}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// Otherwise a later hold command would use the spec without a subject, and panic.
func TestPrepareDiscardsSpecOfCommand(t *testing.T) {
	t.Setenv("NATS_URL", "nats://127.0.0.1:1")
	s := newSession(lock.SystemRuntime{}.Now)
	err := s.prepare(t.Context(), command{Spec: &spec{Backend: "nats", Namespace: newNamespace(), Subject: "exec:true"}, Clients: []int{0}})
	if err == nil || !strings.Contains(err.Error(), "only built-in subjects") || s.spec.Backend != "" {
		t.Errorf("got %v, and the spec %+v", err, s.spec)
	}
}
