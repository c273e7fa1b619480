package fleet

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed/servers"
)

func TestMain(m *testing.M) {
	// nats.go 1.55 leaves it behind if the connection is closed just after the first message to an object store.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/nats-io/nats.go/jetstream.(*jetStream).resetPendingAcksOnReconnect"))
}

// testPatience is how long the server waits for a worker that says nothing.
const testPatience = time.Second

// connect starts a server for a test.
func connect(t *testing.T) *natsgo.Conn {
	t.Helper()
	server, err := servers.StartNATS(t.Context(), servers.NATSConfig{StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := server.Connect(t.Name())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	return conn
}

// short is a sweep of short runs.
func short(t *testing.T, subject string, seeds int) harness.Sweep {
	t.Helper()
	lock, err := registry.Find(subject)
	if err != nil {
		t.Fatal(err)
	}
	base := harness.Scenario{Subject: subject, Backend: harness.BackendSim, Kinds: fault.Kinds(), Duration: harness.Duration(10 * time.Second)}
	return harness.Sweep{Subject: lock, Base: base.WithDefaults(), First: 1, Seeds: seeds}
}

// begin starts a sweep in ranges of four seeds.
func begin(t *testing.T, conn *natsgo.Conn, run harness.Sweep, set Settings) *Sweep {
	t.Helper()
	set.Patience = testPatience
	if set.RunBytes == 0 {
		set.RunBytes = 64 << 20
	}
	s, err := Start(t.Context(), conn, "test", NewSpec(run, buildOf(t, run), 4), set)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func buildOf(t *testing.T, run harness.Sweep) Build {
	t.Helper()
	b, err := BuildOf(t.Context(), run, "v1", "binary")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// work runs a worker until the sweep is over.
func work(t *testing.T, s *Sweep, run harness.Sweep) <-chan error {
	t.Helper()
	w := &Worker{Sweep: s, Name: "worker", Run: run, Log: func(line string) { t.Log(line) }}
	build := buildOf(t, run)
	ended := make(chan error, 1)
	go func() { ended <- w.Work(t.Context(), build) }() // ends with the sweep; the caller waits
	return ended
}

// wantOf fails unless the parts are those of the whole sweep, each once.
func wantOf(t *testing.T, run harness.Sweep, parts *harness.Merged) {
	t.Helper()
	want, err := run.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got, err := run.Merge(t.Context(), parts)
	if err != nil {
		t.Fatal(err)
	}
	if got.Seeds != run.Seeds || got.HashOfHashes != want.HashOfHashes {
		t.Errorf("%d seeds counted with the hash %x, want %d with %x", got.Seeds, got.HashOfHashes, run.Seeds, want.HashOfHashes)
	}
}

func TestARangeThatIsDoneTwiceCountsOnce(t *testing.T) {
	run := short(t, reference.Name, 10)
	s := begin(t, connect(t), run, Settings{})
	early := &Worker{Sweep: s, Name: "early", Run: run}
	r, err := early.run(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := early.store(t.Context(), 1, r); err != nil {
			t.Fatal(err)
		}
	}
	ended := work(t, s, run)
	parts, err := (&Collector{Sweep: s}).Collect(t.Context())
	if err := errors.Join(err, <-ended); err != nil {
		t.Fatal(err)
	}
	wantOf(t, run, parts)
}

func TestTwoHashesForOneSeedEndTheSweep(t *testing.T) {
	run := short(t, reference.Name, 8)
	s := begin(t, connect(t), run, Settings{})
	w := &Worker{Sweep: s, Name: "first", Run: run}
	r, err := w.run(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.store(t.Context(), 1, r); err != nil {
		t.Fatal(err)
	}
	r.Part.Hashes[6]++
	w.Name = "second"
	err = w.store(t.Context(), 1, r)
	if err == nil || !strings.Contains(err.Error(), "seed 7 ") || !strings.Contains(err.Error(), "on first") {
		t.Fatalf("seed 7 has two hashes, and the error is %v", err)
	}
	var told *EndedError
	if err := w.give(t.Context(), err); !errors.As(err, &told) {
		t.Error(err)
	}
	if _, err := (&Collector{Sweep: s}).Collect(t.Context()); !errors.As(err, &told) || told.Worker != "second" {
		t.Errorf("the coordinator is told %v", err)
	}
	if err := <-work(t, s, run); err != nil {
		t.Errorf("a worker that comes later ends with %v", err)
	}
}

func TestAnotherBuildIsRefused(t *testing.T) {
	conn, run := connect(t), short(t, reference.Name, 8)
	s := begin(t, conn, run, Settings{})
	same := buildOf(t, run)
	for build, says := range map[Build]string{
		{Version: "v2", Probe: same.Probe}:                     "v2",
		{Version: "v1", Probe: "0"}:                            "another build of v1",
		{Version: "v1", Probe: same.Probe, Subject: "swapped"}: "program has changed",
	} {
		if err := (&Worker{Sweep: s, Run: run}).Work(t.Context(), build); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("a worker of %s: %v", build, err)
		}
		if _, err := Start(t.Context(), conn, "test", NewSpec(run, build, 4), Settings{}); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("a coordinator of %s: %v", build, err)
		}
	}
	rebuilt := same
	rebuilt.Binary = "rebuilt"
	if _, err := Start(t.Context(), conn, "test", NewSpec(run, rebuilt, 4), Settings{}); !errors.Is(err, ErrForeign) {
		t.Errorf("a coordinator with another binary: %v", err)
	}
	if err := same.refuse(rebuilt); err != nil {
		t.Errorf("a worker with another binary of the same source: %v", err)
	}
	if _, err := Start(t.Context(), conn, "test", NewSpec(run, same, 5), Settings{}); err == nil || !strings.Contains(err.Error(), "other settings") {
		t.Errorf("with other settings: %v", err)
	}
}

func TestASweepOfAnotherVersionIsRefusedAndCanBeRemoved(t *testing.T) {
	conn := connect(t)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	for name, metadata := range map[string]map[string]string{
		"later": {specKey: `{"schema":"lockproof.sweep/v9","build":{"version":"v9"}}`}, "broken": {specKey: "{"}, "other": nil,
		"empty": {specKey: `{"schema":"` + specSchema + `"}`},
	} {
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: sweepPrefix + name, Subjects: []string{name}, Metadata: metadata}); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(t.Context(), conn, name); err == nil || name == "later" && !strings.Contains(err.Error(), "another version of locksim, v9") {
			t.Errorf("%s: %v", name, err)
		}
		if err := Remove(t.Context(), conn, name); err != nil {
			t.Errorf("%s cannot be removed: %v", name, err)
		}
	}
	if _, err := Open(t.Context(), conn, "later"); !errors.Is(err, ErrNoSweep) {
		t.Errorf("after it was removed: %v", err)
	}
}

func TestAFullObjectStoreLosesOnlyRunFolders(t *testing.T) {
	run := short(t, "takeover-blind", 12)
	run.Base.Duration = harness.Duration(time.Minute)
	s := begin(t, connect(t), run, Settings{RunBytes: 100 << 10})
	ended := work(t, s, run)
	var last Progress
	parts, err := (&Collector{Sweep: s, Tell: func(p Progress) { last = p }}).Collect(t.Context())
	if err := errors.Join(err, <-ended); err != nil {
		t.Fatal(err)
	}
	wantOf(t, run, parts)
	if last.NotKept == 0 || last.NotKept >= last.Failed {
		t.Errorf("%d of %d run folders were not kept in 100 kB", last.NotKept, last.Failed)
	}
	store, err := s.js.ObjectStore(t.Context(), runsPrefix+s.Name)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := store.List(t.Context())
	if err != nil || len(kept) == 0 || !strings.HasSuffix(kept[0].Name, ".tar.gz") {
		t.Errorf("kept %v, %v", kept, err)
	}
}

func TestAQueueThatLostItsMessagesIsFilledAgain(t *testing.T) {
	run := short(t, reference.Name, 12)
	s := begin(t, connect(t), run, Settings{})
	ctx, cancel := context.WithCancel(t.Context())
	c := Collector{Sweep: s, Tell: func(Progress) { cancel() }}
	if _, err := c.Collect(ctx); !errors.Is(err, context.Canceled) {
		t.Fatalf("an interrupted coordinator: %v", err)
	}
	queue, err := s.js.Stream(t.Context(), queuePrefix+s.Name)
	if err != nil {
		t.Fatal(err)
	}
	var ended <-chan error
	c.Tell = func(Progress) {
		if ended != nil {
			return
		}
		if err := queue.Purge(t.Context()); err != nil {
			t.Error(err)
		}
		ended = work(t, s, run)
	}
	parts, err := c.Collect(t.Context())
	if err := errors.Join(err, <-ended); err != nil {
		t.Fatal(err)
	}
	wantOf(t, run, parts)
}

func TestARangeThatNobodyFinishesEndsTheSweep(t *testing.T) {
	run := short(t, reference.Name, 4)
	s := begin(t, connect(t), run, Settings{})
	queue, err := s.js.Consumer(t.Context(), queuePrefix+s.Name, consumerName)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.js.Publish(t.Context(), queueSubject(s.Name, strconv.Itoa(0)), nil); err != nil {
		t.Fatal(err)
	}
	for range mostTries {
		m, err := queue.Next()
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Nak(); err != nil {
			t.Fatal(err)
		}
	}
	var told *EndedError
	if err := <-work(t, s, run); !errors.As(err, &told) || !strings.Contains(told.Why, "seeds 1-4 were begun") {
		t.Errorf("the worker ends with %v", err)
	}
}

func TestARemovedSweepEndsItsWorkers(t *testing.T) {
	conn, run := connect(t), short(t, reference.Name, 4)
	s := begin(t, conn, run, Settings{})
	late := &Worker{Sweep: s, Name: "late", Run: run}
	r, err := late.run(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	ended := work(t, s, run)
	if err := Remove(t.Context(), conn, s.Name); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil && !errors.Is(err, ErrNoSweep) {
		t.Error(err)
	}
	if err := late.store(t.Context(), 0, r); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("a result that comes late: %v", err)
	}
	if names, err := List(t.Context(), conn); err != nil || len(names) > 0 {
		t.Errorf("left: %v, %v", names, err)
	}
}

func TestAWorkerDoesNotOutliveItsServerForEver(t *testing.T) {
	conn, run := connect(t), short(t, reference.Name, 4)
	ended := work(t, begin(t, conn, run, Settings{}), run)
	conn.Close() // as the client does when it has tried long enough
	if err := <-ended; !errors.Is(err, natsgo.ErrConnectionClosed) {
		t.Error(err)
	}
}

func TestAResultIsTheSameAfterItWasStored(t *testing.T) {
	run := short(t, "takeover-blind", 4)
	p, err := run.Part(t.Context(), 0, 4)
	if err != nil {
		t.Fatal(err)
	}
	data, err := compress(result{Worker: "w", Part: p, NotKept: 1})
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeResult(&jetstream.RawStreamMsg{Data: data})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(p, got.Part, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(harness.Part{}, "Failures")); diff != "" {
		t.Error(diff)
	}
	if _, err := decodeResult(&jetstream.RawStreamMsg{Data: data[:len(data)/2]}); err == nil {
		t.Error("half a result was read")
	}
}
