// Package natspeer has the locks on an embedded NATS server: the reference
// lock on its backend, and the model of natslock's protocol.
package natspeer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/servers"
)

// ourBucket holds the reference lock's records; natslock needs a bucket for each
// length of a lease, for there the bucket's age limit is the lease.
const ourBucket = "lockproof"

// Peers starts a server and names the locks on it. ttl is the lease of those
// with the same settings.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	srv, err := servers.StartNATS(ctx, servers.NATSConfig{})
	if err != nil {
		return nil, err
	}
	s := &site{srv: srv}
	if err := s.prepare(ctx, ttl); err != nil {
		return nil, errors.Join(err, srv.Stop())
	}
	same := bench.DefaultSettings(ttl)
	published := s.natslock(bench.PublishedSettings, bench.NATSLockSettings())
	published.NoFailover = "its documentation gives the bucket a TTL of an hour"
	return &bench.PeerServer{
		Name: "nats", Describe: "embedded NATS server " + s.version + ", one server, synced every two minutes (its default)", Stop: srv.Stop,
		Peers: []bench.Peer{
			s.ours(bench.PublishedSettings, adapter.Watching(bench.DefaultSettings(0))),
			published,
			s.ours(bench.SameSettings, adapter.Watching(same)),
			s.natslock(bench.SameSettings, same),
		},
	}, nil
}

// site is the server with its buckets.
type site struct {
	srv     *servers.NATS
	version string
}

// connect opens a connection that line cuts.
func (s *site) connect(name string, line *adapter.Line) (*natsgo.Conn, jetstream.JetStream, error) {
	conn, err := s.srv.Connect(name, natsgo.SetCustomDialer(line))
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return conn, js, nil
}

func (s *site) prepare(ctx context.Context, ttl time.Duration) error {
	conn, js, err := s.connect("prepare", &adapter.Line{})
	if err != nil {
		return err
	}
	defer conn.Close()
	s.version = conn.ConnectedServerVersion()
	if err := nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: ourBucket}); err != nil {
		return err
	}
	for _, d := range []time.Duration{ttl, bench.NATSLockSettings().TTL} {
		if _, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: natslockBucket(d), TTL: d}); err != nil {
			return fmt.Errorf("natslock's bucket: %w", err)
		}
	}
	return nil
}

func natslockBucket(ttl time.Duration) string {
	return "natslock-" + strconv.FormatInt(ttl.Milliseconds(), 10)
}

func (s *site) ours(preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		line := &adapter.Line{}
		conn, js, err := s.connect(ownerOf(o), line)
		if err != nil {
			return nil, err
		}
		store, err := nats.Open(ctx, js, nats.Config{Bucket: ourBucket})
		if err != nil {
			conn.Close()
			return nil, err
		}
		return adapter.Subject(reference.Name, store, line, func() {
			store.Close()
			conn.Close()
		}, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.Ours, Settings: settings, Open: open}, Preset: preset}
}

func (s *site) natslock(preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		line := &adapter.Line{}
		conn, js, err := s.connect(ownerOf(o), line)
		if err != nil {
			return nil, err
		}
		bucket, err := js.KeyValue(ctx, natslockBucket(settings.TTL))
		if err != nil {
			conn.Close()
			return nil, err
		}
		return adapter.Subject("natslock", &plainBucket{bucket: bucket}, line, conn.Close, settings, o)
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "natslock", Settings: settings, Open: open}, Preset: preset,
		Module: "a model of the protocol of natslock v0.1.1, not the library itself",
		Notes:  []string{"two can hold it at once: Get, then Put without a condition", "the period of its loop is its user's; " + settings.PollEvery.String() + " here"},
	}
}

// ownerOf names a client's connection in the server's lists.
func ownerOf(o bench.ClientOptions) string { return "c" + strconv.Itoa(o.Number) }

// plainBucket is a bucket as natslock uses it. Its conditional writes are never
// called.
type plainBucket struct{ bucket jetstream.KeyValue }

var errUnconditional = errors.New("natslock does not write with a condition")

func (b *plainBucket) Get(ctx context.Context, key string) (lock.Record, error) {
	entry, err := b.bucket.Get(ctx, key)
	if errors.Is(err, jetstream.ErrKeyNotFound) {
		return lock.Record{}, lock.ErrNotFound
	}
	if err != nil {
		return lock.Record{}, err
	}
	return lock.Record{Value: entry.Value(), Revision: revision(entry.Revision())}, nil
}

func (b *plainBucket) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	sequence, err := b.bucket.Put(ctx, key, value)
	if err != nil {
		return "", err
	}
	return revision(sequence), nil
}

func (b *plainBucket) Remove(ctx context.Context, key string) error { return b.bucket.Purge(ctx, key) }

func (b *plainBucket) CompareAndSwap(context.Context, string, lock.Revision, []byte) (lock.Revision, error) {
	return "", errUnconditional
}

func (b *plainBucket) Delete(context.Context, string, lock.Revision) error { return errUnconditional }

func revision(sequence uint64) lock.Revision {
	return lock.Revision(strconv.FormatUint(sequence, 10))
}
