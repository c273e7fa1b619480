package fleet

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"runtime/debug"
	"slices"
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
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // simulations have a small heap, and allocate a lot
	// nats.go 1.55 leaks this goroutine if the connection is closed right after the first
	// write to an object store.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/nats-io/nats.go/jetstream.(*jetStream).resetPendingAcksOnReconnect"))
}

const testWorkerTimeout = time.Second

// connect starts a server for a test.
func connect(t *testing.T) *natsgo.Conn {
	t.Helper()
	server, err := local.StartNATS(t.Context(), local.NATSConfig{StoreDir: t.TempDir()})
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

// shortCampaign returns a sweep of short runs.
func shortCampaign(t *testing.T, subject string, seeds int) search.Campaign {
	t.Helper()
	lock, err := registry.Find(subject)
	if err != nil {
		t.Fatal(err)
	}
	kinds := slices.DeleteFunc(fault.Effects(), func(e fault.Effect) bool { return sim.Check(e.Forms()[0]) != nil })
	base := scenario.Scenario{Subject: subject, Backend: scenario.BackendSim, Kinds: kinds, Duration: scenario.Duration(10 * time.Second)}
	base = base.WithDefaults()
	base.Workload.Crowd, base.Workload.Uneven = 0, 0 // they take long to simulate, and do not matter to the queue
	return search.Campaign{Subject: lock, Base: base, First: 1, Seeds: seeds}
}

// startSweep starts a sweep with ranges of four seeds.
func startSweep(t *testing.T, conn *natsgo.Conn, run search.Campaign, cfg Config) *Sweep {
	t.Helper()
	cfg.WorkerTimeout = testWorkerTimeout
	if cfg.MaxRunBytes == 0 {
		cfg.MaxRunBytes = 64 << 20
	}
	s, err := Start(t.Context(), conn, "test", NewSpec(run, testBuild(t, run), 4), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func testBuild(t *testing.T, run search.Campaign) Build {
	t.Helper()
	b, err := NewBuild(t.Context(), run, "v1", "binary")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func seedWorker(t *testing.T, s *Sweep, name string, run search.Campaign) *Worker {
	w := &Worker{Sweep: s, Name: name, Log: func(line string) { t.Log(line) }}
	w.RunSeeds(run)
	return w
}

// startWorker runs a worker until the sweep is over.
func startWorker(t *testing.T, s *Sweep, run search.Campaign) <-chan error {
	t.Helper()
	w := seedWorker(t, s, "worker", run)
	build := testBuild(t, run)
	done := make(chan error, 1)
	go func() { done <- w.Work(t.Context(), build) }() // ends with the sweep; the caller waits
	return done
}

// wantComplete checks that the merged shards cover each seed of the sweep exactly once.
func wantComplete(t *testing.T, run search.Campaign, merged *search.ShardResult) {
	t.Helper()
	want, err := run.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got, err := run.Merge(t.Context(), merged)
	if err != nil {
		t.Fatal(err)
	}
	if got.Seeds != run.Seeds || got.HashOfHashes != want.HashOfHashes {
		t.Errorf("%d seeds counted with the hash %x, want %d with %x", got.Seeds, got.HashOfHashes, run.Seeds, want.HashOfHashes)
	}
}

func TestDuplicateResultCountsOnce(t *testing.T) {
	run := shortCampaign(t, reference.Name, 10)
	s := startSweep(t, connect(t), run, Config{})
	early := seedWorker(t, s, "early", run)
	r, err := early.Run(t.Context(), []byte("1"), nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := early.store(t.Context(), s.Spec.rangeKey(1), r); err != nil {
			t.Fatal(err)
		}
	}
	done := startWorker(t, s, run)
	merged, err := (&Collector{Sweep: s}).Collect(t.Context())
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
	wantComplete(t, run, merged)
}

func TestHashMismatchAbortsSweep(t *testing.T) {
	run := shortCampaign(t, reference.Name, 8)
	s := startSweep(t, connect(t), run, Config{})
	w := seedWorker(t, s, "first", run)
	r, err := w.Run(t.Context(), []byte("1"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.store(t.Context(), s.Spec.rangeKey(1), r); err != nil {
		t.Fatal(err)
	}
	changed, _ := decodeRange(r)
	changed.Shard.Hashes[6]++
	r, _ = json.Marshal(changed)
	w.Name = "second"
	err = w.store(t.Context(), s.Spec.rangeKey(1), r)
	if err == nil || !strings.Contains(err.Error(), "seed 7 ") || !strings.Contains(err.Error(), "on first") {
		t.Fatalf("seed 7 has two hashes, and the error is %v", err)
	}
	var aborted *AbortError
	if err := w.abort(t.Context(), err); !errors.As(err, &aborted) {
		t.Error(err)
	}
	if _, err := (&Collector{Sweep: s}).Collect(t.Context()); !errors.As(err, &aborted) || aborted.Worker != "second" {
		t.Errorf("coordinator: got %v, want an AbortError from the second worker", err)
	}
	if err := <-startWorker(t, s, run); err != nil {
		t.Errorf("late worker: %v", err)
	}
}

func TestResultOfAnotherJobIsAnError(t *testing.T) {
	conn := connect(t)
	start := func(name, subject string) *Sweep {
		s, err := Start(t.Context(), conn, name, NewProbeSpec(subject, Build{}), Config{WorkerTimeout: testWorkerTimeout})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	honest := start("honest", "a lock")
	if _, err := honest.storeResult(t.Context(), nil, "job", Result{Data: []byte("ok")}); err != nil {
		t.Fatal(err)
	}
	stored, err := honest.lastMessage(t.Context(), resultSubject(honest.Name, "job"))
	if err != nil {
		t.Fatal(err)
	}
	for key, s := range map[string]*Sweep{"other-job": honest, "job": start("other", "another lock")} {
		copied := &natsgo.Msg{Subject: resultSubject(s.Name, key), Data: stored.Data}
		if _, err := s.publishOnce(t.Context(), nil, copied); err != nil {
			t.Fatal(err)
		}
		if _, err := (&Coordinator{sweep: s}).Do(t.Context(), key, nil); err == nil || !strings.Contains(err.Error(), "another job") {
			t.Errorf("%s of the sweep %s: got %v", key, s.Name, err)
		}
	}
}

func TestInconsistentRangeIsAnError(t *testing.T) {
	conn, run := connect(t), shortCampaign(t, reference.Name, 8)
	s := startSweep(t, conn, run, Config{})
	w := seedWorker(t, s, "worker", run)
	var honest [2][]byte
	for n := range honest {
		var err error
		if honest[n], err = w.Run(t.Context(), []byte(strconv.Itoa(n)), nil); err != nil {
			t.Fatal(err)
		}
	}
	for name, change := range map[string]func(*search.ShardResult){
		"other seeds":            func(p *search.ShardResult) { p.Hashes = map[int]uint64{0: 1, 1: 1, 2: 1, 3: 1} },
		"too few seeds":          func(p *search.ShardResult) { delete(p.Hashes, 5) },
		"no properties":          func(p *search.ShardResult) { p.Properties = nil },
		"other properties":       func(p *search.ShardResult) { p.Properties = p.Properties[1:] },
		"another undecided seed": func(p *search.ShardResult) { p.Undecided, p.UndecidedCount = []uint64{1}, 1 },
		"a violation of no seed": func(p *search.ShardResult) { p.Properties[0].Verdict = verdict.Violation },
		"a failure without a violation": func(p *search.ShardResult) {
			p.Failed, p.Mechanisms = []uint64{6}, []search.Mechanism{{Seeds: 1, First: 6}}
		},
		"a failure that does not recur": func(p *search.ShardResult) {
			p.Failed, p.Mechanisms = []uint64{6}, []search.Mechanism{{Seeds: 1, First: 6}}
			p.Properties[0].Verdict = verdict.Violation
		},
	} {
		t.Run(name, func(t *testing.T) {
			forged, _ := decodeRange(honest[1])
			change(forged.Shard)
			data, _ := json.Marshal(forged)
			if err := errors.Join(s.purge(t.Context(), sweepPrefix),
				w.store(t.Context(), s.Spec.rangeKey(0), honest[0]), w.store(t.Context(), s.Spec.rangeKey(1), data)); err != nil {
				t.Fatal(err)
			}
			merged, err := (&Collector{Sweep: s}).Collect(t.Context())
			if err == nil {
				_, err = run.Merge(t.Context(), merged)
			}
			if err == nil {
				t.Error("the result was accepted")
			}
		})
	}
}

func TestIncompatibleBuildIsRejected(t *testing.T) {
	conn, run := connect(t), shortCampaign(t, reference.Name, 8)
	s := startSweep(t, conn, run, Config{})
	same := testBuild(t, run)
	for build, want := range map[Build]string{
		{Version: "v2", Fingerprint: same.Fingerprint}: "v2",
		{Version: "v1", Fingerprint: "0"}:              "another build of v1",
	} {
		if err := (&Worker{Sweep: s}).Work(t.Context(), build); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a worker of %s: %v", build, err)
		}
		if _, err := Start(t.Context(), conn, "test", NewSpec(run, build, 4), Config{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a coordinator of %s: %v", build, err)
		}
	}
	rebuilt := same
	rebuilt.Binary = "rebuilt"
	if _, err := Start(t.Context(), conn, "test", NewSpec(run, rebuilt, 4), Config{}); !errors.Is(err, ErrIncompatible) {
		t.Errorf("a coordinator with another binary: %v", err)
	}
	if err := same.checkCompatible(rebuilt); err != nil {
		t.Errorf("a worker with another binary of the same source: %v", err)
	}
	if _, err := Start(t.Context(), conn, "test", NewSpec(run, same, 5), Config{}); err == nil || !strings.Contains(err.Error(), "other settings") {
		t.Errorf("with other settings: %v", err)
	}
}

func TestIncompatibleSchemaIsRejectedButRemovable(t *testing.T) {
	conn := connect(t)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	// Keep one stream: after deleting the last, the server removes the account's directory
	// in the background, which races with creating the next stream.
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "placeholder"}); err != nil {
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

func TestFullObjectStoreDropsOnlyRunFolders(t *testing.T) {
	run := shortCampaign(t, "takeover-blind", slow.Size(5, 12))
	run.Base.Duration = scenario.Duration(time.Minute)
	s := startSweep(t, connect(t), run, Config{MaxRunBytes: 100 << 10})
	done := startWorker(t, s, run)
	var last Progress
	merged, err := (&Collector{Sweep: s, OnProgress: func(p Progress) { last = p }}).Collect(t.Context())
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
	wantComplete(t, run, merged)
	if last.Dropped == 0 || last.Dropped >= last.Failed {
		t.Errorf("%d of %d run folders were dropped with 100 kB of space", last.Dropped, last.Failed)
	}
	store, err := s.js.ObjectStore(t.Context(), runsPrefix+s.Name)
	if err != nil {
		t.Fatal(err)
	}
	objects, err := store.List(t.Context())
	if err != nil || len(objects) == 0 || !strings.HasSuffix(objects[0].Name, ".tar.gz") {
		t.Errorf("stored objects: %v, %v", objects, err)
	}
}

func TestQueueIsRefilledAfterMessageLoss(t *testing.T) {
	run := shortCampaign(t, reference.Name, 12)
	s := startSweep(t, connect(t), run, Config{})
	queue, err := s.consumer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() {
		m, err := queue.Next()
		if err == nil {
			err = errors.Join(m.Ack(), s.purge(t.Context(), queuePrefix))
		}
		done <- errors.Join(err, <-startWorker(t, s, run))
	}()
	merged, err := (&Collector{Sweep: s}).Collect(t.Context())
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
	wantComplete(t, run, merged)
}

func TestMaxDeliveriesAbortsSweep(t *testing.T) {
	run := shortCampaign(t, reference.Name, 4)
	s := startSweep(t, connect(t), run, Config{})
	queue, err := s.js.Consumer(t.Context(), queuePrefix+s.Name, consumerName)
	if err != nil {
		t.Fatal(err)
	}
	job := &natsgo.Msg{Subject: queueSubject(s.Name, s.Spec.rangeKey(0)), Header: natsgo.Header{specHeader: {s.Spec.ShortHash()}}}
	if _, err := s.js.PublishMsg(t.Context(), job); err != nil {
		t.Fatal(err)
	}
	for range maxDeliveries {
		m, err := queue.Next()
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Nak(); err != nil {
			t.Fatal(err)
		}
	}
	var aborted *AbortError
	if err := <-startWorker(t, s, run); !errors.As(err, &aborted) || !strings.Contains(aborted.Reason, "seeds-1-4 was started") {
		t.Errorf("the worker ends with %v", err)
	}
}

func TestRemoveStopsWorkers(t *testing.T) {
	conn, run := connect(t), shortCampaign(t, reference.Name, 4)
	s := startSweep(t, conn, run, Config{})
	late := seedWorker(t, s, "late", run)
	r, err := late.Run(t.Context(), []byte("0"), nil)
	if err != nil {
		t.Fatal(err)
	}
	done := startWorker(t, s, run)
	if err := Remove(t.Context(), conn, s.Name); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil && !errors.Is(err, ErrNoSweep) {
		t.Error(err)
	}
	if err := late.store(t.Context(), s.Spec.rangeKey(0), r); !errors.Is(err, ErrNoSweep) {
		t.Errorf("a result that comes late: %v", err)
	}
	if names, err := List(t.Context(), conn); err != nil || len(names) > 0 {
		t.Errorf("left: %v, %v", names, err)
	}
}

func TestWorkerExitsWhenConnectionCloses(t *testing.T) {
	conn, run := connect(t), shortCampaign(t, reference.Name, 4)
	done := startWorker(t, startSweep(t, conn, run, Config{}), run)
	conn.Close() // as the client does after its last reconnect attempt
	if err := <-done; !errors.Is(err, natsgo.ErrConnectionClosed) {
		t.Error(err)
	}
}

func TestResultRoundTrip(t *testing.T) {
	run := shortCampaign(t, "takeover-blind", 4)
	p, err := run.RunShard(t.Context(), 0, 4)
	if err != nil {
		t.Fatal(err)
	}
	data, err := json.Marshal(rangeResult{Shard: p, Dropped: 1})
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeRange(data)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(p, got.Shard, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(search.ShardResult{})); diff != "" {
		t.Error(diff)
	}
	if _, err := decodeRange(data[:len(data)/2]); err == nil {
		t.Error("a truncated result was decoded")
	}
}

// The results are random, and too large for a message.
func TestProbesResumeButStartOverOnceEnded(t *testing.T) {
	conn := connect(t)
	do := func(interrupt bool) (result []byte) {
		s, err := Start(t.Context(), conn, "test", NewProbeSpec("lock", Build{}), Config{WorkerTimeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w := &Worker{Sweep: s, Name: "worker", Run: func(context.Context, []byte, func()) ([]byte, error) {
			return io.ReadAll(io.LimitReader(rand.Reader, conn.MaxPayload()))
		}}
		done := make(chan error)
		go func() { done <- w.Work(ctx, Build{}) }()
		err = s.Coordinate(ctx, func(c *Coordinator) (err error) {
			result, err = c.Do(ctx, "key", nil)
			if interrupt {
				cancel()
			}
			return err
		})
		if worked := <-done; err != nil { // the worker may have come too late
			t.Fatalf("coordinator: %v; worker: %v", err, worked)
		}
		return result
	}
	first := do(true)
	if !bytes.Equal(do(false), first) {
		t.Error("an interrupted sweep has lost its result")
	}
	if bytes.Equal(do(false), first) {
		t.Error("a sweep that had ended has reused its result")
	}
}

func TestWorkerOfEndedSweepTakesNoJobOfTheNext(t *testing.T) {
	conn, cfg := connect(t), Config{WorkerTimeout: time.Minute}
	old, err := Start(t.Context(), conn, "test", NewProbeSpec("old", Build{}), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := old.end(t.Context(), "test", ""); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	w := &Worker{Sweep: old, Log: func(string) { cancel() }, Run: func(context.Context, []byte, func()) ([]byte, error) { return nil, nil }}
	if err := w.Work(ctx, Build{}); err == nil {
		t.Error("a worker has joined a sweep that had ended")
	}
	next, err := Start(ctx, conn, "test", NewProbeSpec("new", Build{}), cfg)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- w.Work(t.Context(), Build{}) }()
	err = next.Coordinate(ctx, func(c *Coordinator) error {
		_, err := c.Do(ctx, "key", nil)
		return err
	})
	if worked := <-done; worked != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("coordinator: %v; worker: %v", err, worked)
	}
}
