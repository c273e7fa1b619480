// Package kubernetes implements a [lock.Store] on the Kubernetes API server.
//
// There are two layouts. [Open] keeps each lock in its own Lease object
// (coordination.k8s.io/v1), so `kubectl get leases` shows the holder.
// [OpenAnnotations] keeps locks in the annotations of one object, such as a
// ConfigMap. Begin with [Open] and [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest with Watch. Reads are quorum reads. All
// waits of a Store share one list and watch.
//
// In the Lease layout, a record's revision is the object's resourceVersion, which
// never repeats and increases, so RevisionOrder is declared. Every write names the
// resourceVersion that it replaces, and the server checks it. The record is an
// annotation. A write sends the last version that the Store saw, with the new
// record, so fields set by others are preserved; a concurrent change to them is a
// conflict. The Leases of a directory share a label, by which Scan lists them.
//
// A Lease may be created beforehand. As long as it has no record and no holderIdentity, its
// key does not exist. Creating the key then updates the Lease, and deleting the key leaves
// the Lease in place. A Lease with a holderIdentity but no record belongs to another elector,
// and is refused.
//
// If the user may not delete Leases, Delete removes only the record. For a key with a slash,
// such as that of a reader or a waiter, it fails instead.
//
// The Lease's spec mirrors the record for kubectl: holderIdentity,
// leaseDurationSeconds (rounded up), leaseTransitions (the fencing token) and, from
// the writer's wall clock, acquireTime and renewTime. The spec is informational
// only and no clocks are compared, so it may be wrong, edited or removed without
// harm.
//
// In the annotation layout, a revision is 128 random bits, generated for each write
// and stored next to the record. A write is a JSON patch that tests the old
// revision and sets the record and the new revision. The server evaluates the patch
// against one version of the object and re-evaluates it if the object has changed.
// A write is therefore applied if and only if its lock has the given revision,
// however often the rest of the object changes. Revisions never repeat, so a
// delayed duplicate of a write cannot match, even after a delete. A conflict
// carries the current record.
//
// # Caveats
//
// Restoring the cluster's storage from a backup, or deleting an object manually,
// loses holders and fencing tokens. In the annotation layout, a Store pins its
// object by UID and rejects a recreated object of the same name; a Store opened on
// the new object starts again at token 1. Mutating admission webhooks and
// controllers must not modify this package's annotations and label.
//
// In production, a Role needs get, create, update, delete, list and watch on leases,
// or get, patch, list and watch on the annotated object. An exclusive lock without
// [lock.Config.Fair], such as an election, can do with get and update on its own Lease, if
// that was created beforehand; its waiters then poll. The server's API Priority
// and Fairness can queue renewals behind the other requests of the same user, so give
// a busy program's Leases a FlowSchema of their own.
//
// # Failure model
//
// A request that may have been applied is never sent again. The client library's retries (up to ten, after status
// 429 and 5xx) and its rate limit (5 requests per second by default) are disabled
// whatever the configuration: a retry could conflict with its own first attempt,
// and a renewal must not be queued.
//
// Connections use HTTP/1.1. With HTTP/2, the library's default, all requests share
// one connection; if the network drops its packets, new requests keep using it
// until the library's ping fails after 45 seconds. Here a request that gets no
// response closes its connection and all idle ones, so the next request dials. The
// cost is one connection per request in flight and one for the watch.
//
// The definite errors are rejections by the server (status 400, 401, 403, 404, 409,
// 413, 415, 422 and 429), errors before the request reached the HTTP transport, and
// dial errors. Everything else is indefinite.
//
// A server that has just started denies every request, with status 401 or 403. The denial of a
// call that the Store was allowed before is therefore [lock.ErrUnavailable] for 30 seconds, and
// only then [lock.ErrRefused]. So is that of a new call while an allowed one fails too, which takes
// up to two more requests to find out. A Store that was never allowed anything believes a denial.
package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/cache"

	"github.com/lockproof/lockproof/backends/internal/outcome"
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

// Store keeps lock records in a cluster. It is safe for concurrent use.
type Store struct {
	place  outcome.Place
	api    *api
	layout layout
	watch  *watch.Hub[*object]
	// unwatchable maps the name of an object to the error with which its watch was forbidden.
	unwatchable *cache.LRUExpireCache
}

// layout maps records to objects. Its methods return classified errors.
type layout interface {
	String() string // for error messages
	capabilities() lock.Capabilities
	// fetch reads the object that holds key's record. It returns nil if there is
	// none.
	fetch(ctx context.Context, key string) (*object, error)
	swap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error)
	remove(ctx context.Context, key string, old lock.Revision) error
	// checkRevision rejects a malformed revision.
	checkRevision(revision lock.Revision) error
	// watched returns the path of the collection to list and watch, and the query
	// parameters that select the objects that may hold records.
	watched() (path string, selector map[string]string)
	// scan reads the objects that hold the records in dir. They may hold others too.
	scan(ctx context.Context, dir string) ([]*object, error)
	// nameFor returns the name of the object that would hold key's record.
	nameFor(key string) string
	// keys returns the keys whose records are in the object, quoted.
	keys(o *object) []string
	// remember caches what the next write needs from the object that holds key's
	// record. Get and Wait call it, but Scan does not: few of its records are then written.
	remember(key string, o *object)
	// read returns key's record in o. A nil o means that the object does not exist.
	// A record that does not exist has no revision.
	read(o *object, key string) (lock.Record, error)
}

func newStore(a *api, l layout) *Store {
	s := &Store{place: outcome.Place("kubernetes: " + l.String()), api: a, layout: l, unwatchable: cache.NewLRUExpireCache(cacheSize)}
	s.watch = watch.NewHub(watch.Config[*object]{Run: s.runWatch, MaxKeySessions: maxObjectWatches})
	return s
}

// Capabilities declares Watch, and RevisionOrder (Leases) or
// ConflictReturnsCurrent (annotations).
func (s *Store) Capabilities() lock.Capabilities { return s.layout.capabilities() }

// Close ends all waits and blocks until the watch has stopped. Get, CompareAndSwap
// and Delete keep working, so a lock can still be released. Idle connections are
// closed now, and later ones after 30 idle seconds. Close is idempotent.
func (s *Store) Close() {
	s.watch.Close()
	s.api.closeIdle()
}

// Get returns the current version of key, or [lock.ErrNotFound]. It is a quorum
// read.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	err := outcome.CheckKey(key, maxKey)
	var record lock.Record
	if err == nil {
		record, err = get(ctx, s.layout, key)
	}
	return s.place.Read("get", key, record, err)
}

func get(ctx context.Context, l layout, key string) (lock.Record, error) {
	o, err := l.fetch(ctx, key)
	if err != nil {
		return lock.Record{}, err
	}
	l.remember(key, o)
	return l.read(o, key)
}

// CompareAndSwap writes value if key's current revision is old; "" means that the
// record must not exist. It takes one round trip. In the Lease layout it takes two
// if this Store has not seen revision old, has seen it only in a Scan, or has seen 10,000
// other keys since. A conflict of a create, or in the annotation layout, takes a second
// one to read the record.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	err := s.check(key, old)
	var revision lock.Revision
	if err == nil {
		revision, err = s.layout.swap(ctx, key, old, value)
	}
	return s.place.Written("write", key, revision, err)
}

// Delete removes key's record if its current revision is old.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	err := cmp.Or(outcome.CheckKey(key, maxKey), s.layout.checkRevision(old))
	if err == nil {
		err = s.layout.remove(ctx, key, old)
	}
	return s.place.Deleted(key, err)
}

// check rejects an invalid key, or a revision that is neither empty nor valid.
func (s *Store) check(key string, revision lock.Revision) error {
	if err := outcome.CheckKey(key, maxKey); err != nil || revision == "" {
		return err
	}
	return s.layout.checkRevision(revision)
}

// List returns the keys that begin with prefix. The server sends all objects that may hold records.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	collection, selector := s.layout.watched()
	objects, err := s.api.listAll(ctx, collection, selector)
	if err != nil {
		return nil, fmt.Errorf("%s: list: %w", s.place, err)
	}
	var keys []string
	for _, o := range objects {
		for _, key := range s.keys(o) {
			if strings.HasPrefix(key, prefix) {
				keys = append(keys, key)
			}
		}
	}
	return keys, nil
}

// CanScan returns nil: both layouts support Scan. Leases need the verb list for it.
func (s *Store) CanScan() error { return nil }

// Scan returns the records in dir from a quorum read: a list of the directory's Leases,
// 500 at a time, or a get of the annotated object.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	records, err := s.scan(ctx, dir)
	return s.place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := outcome.CheckDir(dir, maxKey); err != nil {
		return nil, err
	}
	objects, err := s.layout.scan(ctx, dir)
	if err != nil {
		return nil, err
	}
	records := make(map[string]lock.Record)
	for _, o := range objects {
		for _, key := range s.keys(o) {
			if outcome.DirOf(key) != dir {
				continue
			}
			record, err := s.layout.read(o, key)
			if err != nil {
				return nil, err
			}
			if record.Revision != "" {
				records[key] = record
			}
		}
	}
	return records, nil
}

// keys returns the keys whose records are in o. A copy of a Lease under another name has none.
func (s *Store) keys(o *object) []string {
	var keys []string
	for _, quoted := range s.layout.keys(o) {
		if key, err := strconv.Unquote(quoted); err == nil && s.layout.nameFor(key) == o.Metadata.Name {
			keys = append(keys, key)
		}
	}
	return keys
}

func (l *leases) keys(o *object) []string { return []string{o.Metadata.Annotations[annotationLock]} }

func (l *annotations) keys(o *object) []string {
	var keys []string
	for name, stamp := range o.Metadata.Annotations {
		if _, quoted, ok := strings.Cut(stamp, " "); ok && strings.HasPrefix(name, prefixRevision) {
			keys = append(keys, quoted)
		}
	}
	return keys
}
