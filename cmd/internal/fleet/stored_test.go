package fleet

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// restoreSweep puts the sweep "nightly" of commit eb18968a on a server; see tests/formats/README.md.
// The names of streams and subjects are part of the format, so they are spelled out.
func restoreSweep(t *testing.T, conn *natsgo.Conn) {
	t.Helper()
	read := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join("testdata", "eb18968a", name))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name:     "lockproof-sweep-nightly",
		Subjects: []string{"lockproof.sweep.nightly.result.*", "lockproof.sweep.nightly.end"},
		Metadata: map[string]string{"lockproof-sweep": string(read("spec.json"))},
	})
	if err != nil {
		t.Fatal(err)
	}
	queue, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "lockproof-queue-nightly"})
	if err == nil {
		_, err = queue.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "workers"})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"seeds-1-2", "seeds-3-4"} {
		if _, err := js.Publish(t.Context(), "lockproof.sweep.nightly.result."+key, read(key+".gz")); err != nil {
			t.Fatal(err)
		}
	}
}

// Each result is labeled with a hash of the encoded Spec. So this test also fails if a Spec or a
// Scenario gains a field that is written when it is zero.
func TestStoredSweep(t *testing.T) {
	conn := connect(t)
	restoreSweep(t, conn)
	s, err := Open(t.Context(), conn, "nightly")
	if err != nil {
		t.Fatal(err)
	}
	if base := s.Spec.Base; base.Subject != "natslock" || base.TTL.D() != 10*time.Second || s.Spec.First != 1 || s.Spec.Seeds != 4 {
		t.Errorf("the sweep is %+v", s.Spec)
	}
	var failed []uint64
	var hashes, checked int
	c := Collector{Sweep: s, OnResult: func(r *search.ShardResult) {
		failed, hashes = append(failed, r.Failed...), hashes+len(r.Hashes)
		for _, p := range r.Properties {
			if p.Name == verdict.MutualExclusion && p.Verdict == verdict.Violation {
				checked += p.Checked
			}
		}
	}}
	progress, err := c.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want := Progress{Seeds: 4, Failed: 3, Last: time.Date(2027, 1, 9, 23, 19, 11, 159126454, time.UTC)}
	if progress != want {
		t.Errorf("the progress is %+v, want %+v", progress, want)
	}
	if !slices.Equal(failed, []uint64{1, 3, 4}) || hashes != 4 || checked != 155 {
		t.Errorf("seeds %v of %d failed in %d checks of mutual exclusion; want 1, 3 and 4 of 4, in 155", failed, hashes, checked)
	}
}
