// Package nats implements a [lock.Store] on a NATS JetStream key-value bucket. Begin with [Open]
// and [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest with Watch and RevisionOrder. A record's
// revision is the stream sequence of its last message, which increases with every
// write to the bucket, including deletes. Every write names the sequence that it
// replaces, and the stream leader checks it. Get always reads from the leader, even
// if the bucket allows direct gets. A conflict does not carry the current record,
// because the server does not return it. Scan is as consistent as Get.
//
// # Caveats
//
// A server acknowledges a write before it syncs it to disk, by default every two
// minutes. If the host, or a majority of a cluster, loses power, acknowledged
// writes are lost, which can lead to two holders and repeated fencing tokens
// (Jepsen, NATS 2.12.1). Servers that hold locks should run with
//
//	jetstream { sync_interval: always }
//
// A client cannot see that setting. [Open] refuses the risks that it can see.
//
// In a cluster, a partitioned leader may serve a stale Get until it steps down.
// That causes a conflict but never a second grant, because only CompareAndSwap
// grants a lock.
//
// Replies are ordinary messages, so a user who can subscribe to a client's inbox can
// reply in the server's place and grant a lock. Give locks their own account, or their
// clients an inbox prefix that other users are denied.
//
// # Limits
//
// A full bucket rejects renewals. So if a bucket has max_bytes or max_msgs when it is
// opened, the Store creates keys only while it is less than half full. A write that a
// limit of the bucket or of the account prevents fails with [lock.ErrRefused].
//
// # Failure model
//
// While the client is known to be disconnected, calls fail immediately with
// [lock.ErrUnavailable] and send nothing, because the client library would buffer
// the message and send it late, after reconnecting. The library's retries are
// disabled. The Store resends only writes that the server rejected: a create that
// hit a delete marker, and a write that hit another one in flight. A timeout, or a
// connection that breaks or is closed before the response, is indefinite. The
// server does not respond to a publish that its permissions forbid, so that ends in
// a timeout.
//
// # Delete markers
//
// A deleted key leaves a marker of about 200 bytes in the bucket. It is safe to remove the
// markers at any time with `nats kv compact`.
//
// Each reader and each waiter in a queue deletes a key in a directory. Those markers expire
// after a second if the bucket allows a time to live per message, as those of CreateBucket do
// from nats-server 2.11 on. Scan requires that. After a crash, a server may restore a key whose
// marker has expired, which delays a lock by up to two ttls.
package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Watcher = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Lister  = (*Store)(nil)
	_ lock.Scanner = (*Store)(nil)
)

// Headers of the key-value layout (NATS ADR-8).
const (
	headerOperation = "KV-Operation"
	operationDelete = "DEL"
	operationPurge  = "PURGE"
)

// markerTTL is how long the delete marker of a key in a directory stays. It is the shortest time
// that the server allows, because Scan has to read the markers too. A consumer that lags by more
// than this never gets the marker; Wait then notices the deletion at its next periodic read.
const markerTTL = time.Second

// Config configures a Store.
type Config struct {
	// Bucket is the name of an existing key-value bucket. Required.
	Bucket string
	// AllowUnsafe opens a bucket that would be refused with [lock.ErrUnsafe], and logs its risks.
	AllowUnsafe bool
	// Logger receives Open's warnings, such as the risks that AllowUnsafe accepts.
	// The default is [slog.Default].
	Logger *slog.Logger
}

// Store keeps lock records in a bucket, in the standard key-value layout, so `nats
// kv get` shows them under their encoded names. It is safe for concurrent use. It
// does not close the connection.
type Store struct {
	place      outcome.Place
	js         jetstream.JetStream
	conn       *natsgo.Conn
	status     *connection
	bucket     string
	stream     string
	stored     string // prefix of the subjects as the stream stores them
	publish    string // prefix of the subjects to publish to
	api        string // prefix of the API's subjects
	expires    bool   // the bucket lets delete markers expire
	direct     bool   // the bucket allows direct gets
	limited    bool   // the bucket has a limit on its size
	replicated bool   // the bucket has several replicas
	watch      *watch.Hub[entry]
}

// Open returns a Store on an existing bucket.
//
// It fails with [lock.ErrUnsafe] if the bucket can lose acknowledged writes: it is in
// memory, persists asynchronously, has one replica in a cluster, has a time to live, or
// discards old records. It fails with [lock.ErrRefused] if the bucket is missing or cannot
// hold locks, as a mirror cannot. These errors name the setting and the fix. Others come
// from the request for the bucket's settings, which ctx limits.
func Open(ctx context.Context, js jetstream.JetStream, config Config) (*Store, error) {
	if config.Bucket == "" {
		return nil, fmt.Errorf("nats: %w: Config.Bucket is empty", lock.ErrRefused)
	}
	stream, err := outcome.UntilDone(ctx, func() (jetstream.Stream, error) { return js.Stream(ctx, streamName(config.Bucket)) })
	if errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, jetstream.ErrInvalidStreamName) {
		return nil, fmt.Errorf("nats: %w: there is no bucket %q; create it with CreateBucket, or with `nats kv add %s` and, in a cluster, `--replicas 3`",
			lock.ErrRefused, config.Bucket, config.Bucket)
	}
	if err != nil {
		return nil, fmt.Errorf("nats: bucket %q: %w", config.Bucket, readError(ctx, err))
	}
	info := stream.CachedInfo()
	if err := config.accept(ctx, info.Config, clusterOf(info)); err != nil {
		return nil, err
	}
	return newStore(js, config.Bucket, info.Config), nil
}

func newStore(js jetstream.JetStream, bucket string, settings jetstream.StreamConfig) *Store {
	api, custom := apiPrefix(js.Options())
	s := &Store{
		place:      outcome.Place(fmt.Sprintf("nats: bucket %q", bucket)),
		js:         js,
		conn:       js.Conn(),
		status:     newConnection(js.Conn()),
		bucket:     bucket,
		stream:     streamName(bucket),
		stored:     "$KV." + bucket + ".",
		publish:    "$KV." + bucket + ".",
		api:        api,
		expires:    settings.AllowMsgTTL && settings.AllowRollup,
		direct:     settings.AllowDirect,
		limited:    limitsOf(settings).any(),
		replicated: settings.Replicas > 1,
	}
	if custom {
		s.publish = api + s.stored // as jetstream.KeyValue does
	}
	s.watch = watch.NewHub(watch.Config[entry]{Run: s.runWatch, MaxKeySessions: maxKeyConsumers})
	return s
}

const streamPrefix = "KV_"

func streamName(bucket string) string { return streamPrefix + bucket }

// apiPrefix returns the prefix of API subjects and whether it differs from the
// default.
func apiPrefix(options jetstream.JetStreamOptions) (prefix string, custom bool) {
	switch {
	case options.Domain != "":
		return "$JS." + options.Domain + ".API.", true
	case options.APIPrefix != "":
		prefix = strings.TrimSuffix(options.APIPrefix, ".") + "."
		return prefix, prefix != jetstream.DefaultAPIPrefix
	}
	return jetstream.DefaultAPIPrefix, false
}

// Capabilities declares Watch and RevisionOrder.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: true, RevisionOrder: true}
}

// Close ends all waits and blocks until their consumers are released, for at most a second. The
// connection stays open and Get, CompareAndSwap and Delete keep working, so a lock
// can still be released. Close is idempotent.
func (s *Store) Close() {
	ctx, closed := context.WithTimeout(context.Background(), cleanupTimeout)
	go func() {
		defer closed()
		s.watch.Close() // blocks while the library reconnects
	}()
	<-ctx.Done()
	go s.conn.RemoveStatusListener(s.status.changes) // blocks while the library reconnects
}

// Get returns the stream leader's current version of key, or [lock.ErrNotFound].
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	name, err := s.prepare(ctx, key)
	if err != nil {
		return lock.Record{}, s.place.Wrap("get", key, err)
	}
	e, err := s.last(ctx, name)
	return s.place.Read("get", key, e.record(), err)
}

// CompareAndSwap writes value if key's current revision is old; "" means that the
// key must not exist. A conflict is a *lock.ConflictError without the current
// record.
//
// An update or create takes one round trip. A create over a delete marker takes
// three. In a bucket with a limit on its size, a create takes one more.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	name, err := s.prepare(ctx, key)
	if err != nil {
		return "", s.place.Wrap("write", key, err)
	}
	var sequence uint64
	if old == "" {
		sequence, err = s.create(ctx, name, value)
	} else if sequence, err = version.ParseNumber[uint64](old); err == nil {
		sequence, err = s.swap(ctx, name, natsgo.Header{}, value, sequence)
	}
	return s.place.Written("write", key, version.Number(sequence), err)
}

// Delete writes a delete marker for key if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	name, err := s.prepare(ctx, key)
	if err != nil {
		return s.place.Wrap("delete", key, err)
	}
	sequence, err := version.ParseNumber[uint64](old)
	if err != nil {
		return s.place.Wrap("delete", key, err)
	}
	_, err = s.swap(ctx, name, s.marker(key), nil, sequence)
	if errors.Is(err, lock.ErrConflict) {
		err = s.deleteError(ctx, name, err)
	}
	return s.place.Deleted(key, err)
}

// marker returns the header of key's delete marker. A marker that expires must also purge the
// key's history. Otherwise the previous version would become current again when it expires.
func (s *Store) marker(key string) natsgo.Header {
	if !s.expires || outcome.DirOf(key) == "" {
		return natsgo.Header{headerOperation: {operationDelete}}
	}
	return natsgo.Header{
		headerOperation:        {operationPurge},
		jetstream.MsgRollup:    {jetstream.MsgRollupSubject},
		jetstream.MsgTTLHeader: {markerTTL.String()},
	}
}

// Put writes value unconditionally. Models of published locks use it; the reference
// lock does not.
func (s *Store) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	name, err := s.prepare(ctx, key)
	if err != nil {
		return "", s.place.Wrap("put", key, err)
	}
	sequence, err := s.write(ctx, name, natsgo.Header{}, value)
	return s.place.Written("put", key, version.Number(sequence), err)
}

// Remove deletes key unconditionally. A missing key is not an error. Models of
// published locks use it; the reference lock does not.
func (s *Store) Remove(ctx context.Context, key string) error {
	name, err := s.prepare(ctx, key)
	if err != nil {
		return s.place.Wrap("remove", key, err)
	}
	header := natsgo.Header{
		headerOperation:     []string{operationPurge},
		jetstream.MsgRollup: []string{jetstream.MsgRollupSubject},
	}
	_, err = s.write(ctx, name, header, nil)
	return s.place.Wrap("remove", key, err)
}

// List returns the keys that begin with prefix. The server sends the names of all keys in the
// bucket.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	// The library's watcher ignores ctx while it reconnects, and while it deletes its consumer.
	names, err := outcome.UntilDone(ctx, func() (map[string]bool, error) { return s.names(ctx) })
	if err != nil {
		return nil, fmt.Errorf("%s: list: %w", s.place, cmp.Or(outcome.CheckContext(ctx), err))
	}
	var keys []string
	for name := range names {
		if key, ok := decodeKey(name); ok && strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// names returns the encoded keys of the bucket. In a cluster they may come from a
// lagging replica, so names reads until it has seen the message that was the
// leader's last at the start. That message may be a delete marker that expires before it is
// delivered, so names asks the leader again whenever nothing has arrived for markerTTL.
func (s *Store) names(ctx context.Context) (map[string]bool, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, err
	}
	if err := s.status.check(ctx); err != nil {
		return nil, err
	}
	newest, err := s.last(ctx, allKeys)
	if err != nil || newest.sequence == 0 {
		return nil, err
	}
	bucket, err := s.js.KeyValue(ctx, s.bucket)
	if err != nil {
		return nil, readError(ctx, err)
	}
	watcher, err := bucket.WatchAll(ctx, jetstream.MetaOnly())
	if err != nil {
		return nil, readError(ctx, err)
	}
	defer watcher.Stop() //nolint:errcheck // it fails if the connection was closed, and then nothing is left to stop
	names := map[string]bool{}
	var ended bool
	var received uint64
	for want := newest.sequence; !ended || received < want; {
		select {
		case <-time.After(markerTTL):
			if newest, err = s.last(ctx, allKeys); err != nil {
				return nil, err
			}
			want = min(want, newest.sequence)
		case entry, open := <-watcher.Updates():
			switch {
			case !open:
				return nil, fmt.Errorf("%w: the key listing ended early", lock.ErrUnavailable)
			case entry == nil: // end of the initial values
				ended = true
				continue
			case entry.Operation() == jetstream.KeyValuePut:
				names[entry.Key()] = true
			default:
				delete(names, entry.Key())
			}
			received = entry.Revision()
		case <-ctx.Done():
			return nil, outcome.CheckContext(ctx)
		}
	}
	return names, nil
}
