package bench_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
)

// memoryPeer returns the reference lock under another name.
func memoryPeer(store *memory.Store, name string, settings subjects.Settings) bench.Peer {
	subject, err := registry.Find(reference.Name)
	open := func(_ context.Context, o bench.ClientOptions) (*bench.Client, error) {
		if err != nil {
			return nil, err
		}
		return bench.NewClient(subject, &backend.Connection{Store: store, Close: func() {}}, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: name, Settings: settings, Open: open}, Preset: bench.SameSettings}
}

func shortLease() subjects.Settings {
	s := bench.DefaultSettings(300 * time.Millisecond)
	s.PollEvery = 0
	return s
}

func smallPeersConfig() bench.PeersConfig {
	return bench.PeersConfig{Rounds: 9, Operations: 4, Clients: []int{2, 3}, HandOffs: 2, HandOffTime: time.Minute, Failovers: 9}
}

func measure(t *testing.T, s *bench.PeerServer, o bench.PeersConfig) map[string]result.Cell {
	t.Helper()
	cells, err := bench.MeasurePeers(t.Context(), s, o)
	if err != nil {
		t.Fatal(err)
	}
	res := result.Result{Kind: result.Peers, Cells: cells}
	if err := res.Validate(); err != nil {
		t.Fatal(err)
	}
	all := make(map[string]result.Cell)
	for _, c := range cells {
		all[c.Name] = c
	}
	return all
}

func TestPeersCells(t *testing.T) {
	slow.Test(t)
	store := memory.New()
	s := &bench.PeerServer{Name: "memory", Peers: []bench.Peer{
		memoryPeer(store, bench.ReferencePeer, shortLease()), memoryPeer(memory.New(), "twin", shortLease()),
	}}
	cells := measure(t, s, smallPeersConfig())
	if len(cells) != 8 {
		t.Fatalf("%d cells, want 4 measures of 2 peers", len(cells))
	}
	for _, c := range []struct{ measure, metric string }{
		{"uncontended", "acquire"}, {"uncontended", "acquire+release"},
		{"handoff/clients=2", "handoff"}, {"handoff/clients=3", "handoff"}, {"failover", "failover"},
	} {
		peer := cells["memory/"+c.measure+"/lock=twin/settings=same"]
		m, ok := peer.Metric(c.metric)
		if !ok || len(m.Samples) != 9 || m.Value <= 0 || m.Low > m.Value || m.High < m.Value || m.High == 0 {
			t.Errorf("%s: %s: %+v", c.measure, c.metric, m)
		}
		ratio, ok := peer.Metric("lockproof/peer " + c.metric)
		if !ok || len(ratio.Samples) != 9 || ratio.Unit != "x" {
			t.Errorf("%s: ratio of %s: %+v", c.measure, c.metric, ratio)
		}
		ref := cells["memory/"+c.measure+"/lock=lockproof/settings=same"]
		if _, ok := ref.Metric("lockproof/peer " + c.metric); ok {
			t.Errorf("%s: the reference lock is compared with itself", c.measure)
		}
		if len(peer.Notes) != 0 || len(peer.Distributions) != 1 {
			t.Errorf("%s: notes %v, %d distributions", c.measure, peer.Notes, len(peer.Distributions))
		}
	}
	part, _ := cells["memory/failover/lock=twin/settings=same"].Metric("failover/ttl")
	for _, x := range part.Samples {
		if x < 0.5 {
			t.Errorf("a failover after %v leases: the holder renewed at least once", x)
		}
	}
}

// A notified waiter's hand-off is CPU-bound, while a polling waiter's is mostly sleep.
func TestPeersNoRatioOfPollingToWatching(t *testing.T) {
	looks := memoryPeer(memory.New(), "looks", shortLease())
	looks.Settings.PollEvery = shortLease().RenewEvery
	s := &bench.PeerServer{Name: "memory", Peers: []bench.Peer{memoryPeer(memory.New(), bench.ReferencePeer, shortLease()), looks}}
	o := smallPeersConfig()
	o.Rounds, o.Clients = 1, []int{2}
	cells := measure(t, s, o)
	handOff := cells["memory/handoff/clients=2/lock=looks/settings=same"]
	if m, ok := handOff.Metric("lockproof/peer handoff"); ok || !strings.Contains(strings.Join(handOff.Notes, "\n"), "the other polls") {
		t.Errorf("%+v, notes %q", m, handOff.Notes)
	}
	if _, ok := cells["memory/uncontended/lock=looks/settings=same"].Metric("lockproof/peer acquire"); !ok {
		t.Error("uncontended acquire has no ratio")
	}
}

func TestPeersFailureBecomesNote(t *testing.T) {
	broken := memoryPeer(memory.New(), "broken", shortLease())
	broken.Open = func(context.Context, bench.ClientOptions) (*bench.Client, error) {
		return nil, errors.New("no such thing")
	}
	refused := memoryPeer(memory.New(), "immortal", shortLease())
	refused.NoFailover = "it never dies"
	s := &bench.PeerServer{Name: "memory", Peers: []bench.Peer{broken, refused}}
	o := smallPeersConfig()
	o.Rounds = 1
	cells := measure(t, s, o)
	for _, measure := range []string{"uncontended", "handoff/clients=2", "failover"} {
		c := cells["memory/"+measure+"/lock=broken/settings=same"]
		if _, ok := c.Metric("acquire"); ok || !strings.Contains(strings.Join(c.Notes, "\n"), "no such thing") {
			t.Errorf("%s: %+v", measure, c)
		}
	}
	if c := cells["memory/handoff/clients=2/lock=immortal/settings=same"]; len(c.Metrics) == 0 {
		t.Error("the other peer was not measured")
	}
	if c := cells["memory/failover/lock=immortal/settings=same"]; len(c.Metrics) != 0 || !strings.Contains(strings.Join(c.Notes, "\n"), "it never dies") {
		t.Errorf("%+v", c)
	}
}

// brokenLocker grants every request immediately.
type brokenLocker struct{}

func (brokenLocker) Acquire(context.Context, string, subjects.Options) (subjects.Lease, error) {
	return brokenLease{}, nil
}

type brokenLease struct{}

func (brokenLease) Token() uint64                     { return 0 }
func (brokenLease) ValidUntil() (time.Duration, bool) { return 0, false }
func (brokenLease) Lost() context.Context             { return context.Background() }
func (brokenLease) Release(context.Context) error     { return nil }

func TestPeersDetectOverlappingHolders(t *testing.T) {
	c := memoryPeer(memory.New(), "anybody", shortLease())
	c.Open = func(context.Context, bench.ClientOptions) (*bench.Client, error) {
		return &bench.Client{Locker: brokenLocker{}, Kill: func() {}, Close: func() {}}, nil
	}
	o := smallPeersConfig()
	o.Rounds, o.HandOffs, o.HandOffTime, o.Clients = 1, 20, 100*time.Millisecond, []int{3}
	cells := measure(t, &bench.PeerServer{Name: "memory", Peers: []bench.Peer{c}}, o)
	two, _ := cells["memory/handoff/clients=3/lock=anybody/settings=same"].Metric("held by two")
	if two.Value == 0 {
		t.Error("overlapping holders were not detected")
	}
	failover := cells["memory/failover/lock=anybody/settings=same"]
	if !strings.Contains(strings.Join(failover.Notes, "\n"), "before the injected failure") {
		t.Errorf("a failover without a crash: %v", failover.Notes)
	}
}

func TestPeersInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	s := &bench.PeerServer{Name: "memory", Peers: []bench.Peer{memoryPeer(memory.New(), bench.ReferencePeer, shortLease())}}
	o := smallPeersConfig()
	enough := errors.New("enough")
	o.Progress = func(line string) {
		if strings.Contains(line, "hand-off, 2 clients: round 2") {
			cancel(enough)
		}
	}
	cells, err := bench.MeasurePeers(ctx, s, o)
	if !errors.Is(err, enough) || len(cells) != 1 {
		t.Errorf("%d cells, error %v", len(cells), err)
	}
}

func TestPeersInvalidConfig(t *testing.T) {
	for _, o := range []bench.PeersConfig{{Rounds: -1}, {Failovers: -1}, {Clients: []int{1}}} {
		if _, err := bench.MeasurePeers(t.Context(), &bench.PeerServer{}, o); err == nil {
			t.Errorf("%+v", o)
		}
	}
}
