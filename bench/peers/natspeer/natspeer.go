// Package natspeer compares the reference lock with the model of natslock, on NATS.
package natspeer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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

// referenceBucket holds the reference lock's records. natslock needs one bucket per TTL,
// because its lease is the bucket's maximum age.
const referenceBucket = "lockproof"

// Peers starts a server and returns its peers. ttl applies to bench.SameSettings.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	srv, err := servers.StartNATS(ctx, servers.NATSConfig{})
	if err != nil {
		return nil, err
	}
	s := &server{srv: srv}
	if err := s.prepare(ctx, ttl); err != nil {
		return nil, errors.Join(err, srv.Stop())
	}
	same := bench.DefaultSettings(ttl)
	published := s.natslock(bench.PublishedSettings, bench.NATSLockSettings())
	published.NoFailover = "its documentation gives the bucket a TTL of an hour"
	return &bench.PeerServer{
		Name: "nats", Description: "embedded NATS server " + s.version + ", one server, synced every two minutes (its default)", Stop: srv.Stop,
		Peers: []bench.Peer{
			s.referencePeer(bench.PublishedSettings, adapter.Watching(bench.DefaultSettings(0))),
			published,
			s.referencePeer(bench.SameSettings, adapter.Watching(same)),
			s.natslock(bench.SameSettings, same),
		},
	}, nil
}

// server is a NATS server with the peers' buckets.
type server struct {
	srv     *servers.NATS
	version string
}

// connect opens a connection through dialer.
func (s *server) connect(name string, dialer *adapter.Dialer) (*natsgo.Conn, jetstream.JetStream, error) {
	conn, err := s.srv.Connect(name, natsgo.SetCustomDialer(dialer))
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

func (s *server) prepare(ctx context.Context, ttl time.Duration) error {
	conn, js, err := s.connect("prepare", &adapter.Dialer{})
	if err != nil {
		return err
	}
	defer conn.Close()
	s.version = conn.ConnectedServerVersion()
	if err := nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: referenceBucket}); err != nil {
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

func (s *server) referencePeer(preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		conn, js, err := s.connect(connectionName(o), dialer)
		if err != nil {
			return nil, err
		}
		store, err := nats.Open(ctx, js, nats.Config{Bucket: referenceBucket, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			conn.Close()
			return nil, err
		}
		return adapter.Subject(reference.Name, store, dialer, func() {
			store.Close()
			conn.Close()
		}, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.ReferencePeer, Settings: settings, Open: open}, Preset: preset}
}

func (s *server) natslock(preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		conn, js, err := s.connect(connectionName(o), dialer)
		if err != nil {
			return nil, err
		}
		bucket, err := js.KeyValue(ctx, natslockBucket(settings.TTL))
		if err != nil {
			conn.Close()
			return nil, err
		}
		return adapter.Subject("natslock", &plainBucket{bucket: bucket}, dialer, conn.Close, settings, o)
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "natslock", Settings: settings, Open: open}, Preset: preset,
		Module: "a model of the protocol of natslock v0.1.1, not the library itself",
		Notes:  []string{"two clients can hold it at once: it uses Get, then an unconditional Put", "the caller chooses its retry interval; " + settings.PollEvery.String() + " here"},
	}
}

// connectionName returns the name of a client's connection.
func connectionName(o bench.ClientOptions) string { return "c" + strconv.Itoa(o.Number) }

// plainBucket is a bucket as natslock uses it, without conditional writes.
type plainBucket struct{ bucket jetstream.KeyValue }

var errUnconditional = errors.New("natslock uses no conditional writes")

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
