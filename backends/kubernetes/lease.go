package kubernetes

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"time"
	"unicode/utf8"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// Annotations and label of a Lease that holds a record.
const (
	// annotationLock holds the lock's name as a quoted Go string.
	annotationLock = "lockproof.dev/lock"
	// annotationRecord holds the record if it is valid UTF-8.
	annotationRecord = "lockproof.dev/record"
	// annotationRecordBase64 holds it otherwise.
	annotationRecordBase64 = "lockproof.dev/record-base64"
	// annotationWrite changes with each write, because the server does not create a
	// new version for a no-op update.
	annotationWrite = "lockproof.dev/write"
	// annotationKeep marks a Lease that existed before its record. Delete leaves it in
	// place, since its users may not be allowed to create it again.
	annotationKeep = "lockproof.dev/keep"
	// labelDirectory holds the hash of the key's directory, if it has one. Scan selects on it.
	labelDirectory = "lockproof.dev/directory"
)

// maxAnnotations is the server's limit on the total size of an object's annotation
// keys and values, in bytes (TotalAnnotationSizeLimitB).
const maxAnnotations = 256 << 10

const (
	typeJSON      = "application/json"
	typeJSONPatch = "application/json-patch+json"
)

const (
	// cacheSize is how many Leases a Store caches. Each takes about 2 KB, or more if
	// others add to it.
	cacheSize = 10_000
	// cacheTTL exists only because the cache requires an expiry.
	cacheTTL = 24 * time.Hour
)

// Config configures a Store that uses Leases.
type Config struct {
	// Namespace is the existing namespace of the Leases. Required.
	Namespace string
	// Unchecked makes Open skip its check of the server and the namespace, which takes
	// one request.
	Unchecked bool
}

// leases is the layout of one Lease for each lock.
type leases struct {
	api       *api
	namespace string
	path      string // of the collection
	// cache maps a lock's name to the last Lease read or written, without its record.
	// Cached objects must not be modified.
	cache *cache.LRUExpireCache
}

// Open returns a Store that keeps each lock in its own Lease. It copies config and
// uses its server, user and certificates, but not its timeouts, rate limit or
// protocol (see the failure model in the package documentation).
//
// Open sends one request, which changes nothing and which ctx limits. It fails with
// [lock.ErrRefused] if the credentials are rejected or the namespace is missing. It does
// not check permissions, because they depend on how the locks are used; a request that is
// forbidden later names the missing verb.
func Open(ctx context.Context, config *rest.Config, options Config) (*Store, error) {
	if problem := checkNamespace("Config.Namespace", options.Namespace); problem != nil {
		return nil, fmt.Errorf("kubernetes: %w", problem)
	}
	a, err := connect(config)
	if err != nil {
		return nil, fmt.Errorf("kubernetes: %w", err)
	}
	a.fullObjects = true
	l := &leases{
		api:       a,
		namespace: options.Namespace,
		path:      "/apis/coordination.k8s.io/v1/namespaces/" + options.Namespace + "/leases",
		cache:     cache.NewLRUExpireCache(cacheSize),
	}
	if !options.Unchecked {
		if err := l.checkServer(ctx); err != nil {
			a.closeIdle()
			return nil, fmt.Errorf("kubernetes: %v at %s: %w", l, config.Host, err)
		}
	}
	return newStore(a, l), nil
}

// checkNamespace validates a namespace name, which becomes part of a URL path.
func checkNamespace(what, namespace string) error {
	if len(namespace) > 63 || !isSubdomain(namespace) {
		return fmt.Errorf("%w: %s %q is not a valid namespace name", lock.ErrRefused, what, namespace)
	}
	return nil
}

// checkServer checks the server, the credentials and the namespace. Only a create reports a
// missing namespace, so it sends a dry run of one.
func (l *leases) checkServer(ctx context.Context) error {
	const name = "lockproof-check"
	err := l.api.do(ctx, request{
		verb: http.MethodPost, path: l.path, params: map[string]string{"dryRun": "All"}, contentType: typeJSON,
		body: leaseBody(&metav1.ObjectMeta{Name: name}, nil),
	}, nil)
	switch {
	case isAbout(err, name), statusCode(err) == http.StatusForbidden: // the user may not need to create Leases
		return nil
	case statusCode(err) == http.StatusNotFound:
		return fmt.Errorf("%w: create the namespace with `kubectl create namespace %s`: %w", lock.ErrRefused, l.namespace, err)
	}
	return err
}

func leaseBody(metadata *metav1.ObjectMeta, spec map[string]any) map[string]any {
	return map[string]any{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec}
}

func (l *leases) String() string { return fmt.Sprintf("leases of namespace %q", l.namespace) }

func (l *leases) capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: true, RevisionOrder: true}
}

func (l *leases) watched() (path string, selector map[string]string) {
	return l.path, nil // a label to select on could be removed, and would look like a delete
}

func (l *leases) nameFor(key string) string { return objectName(key) }

func (l *leases) object(key string) string { return l.path + "/" + objectName(key) }

// checkRevision accepts only a decimal resourceVersion other than 0, which means
// "any version" to the server.
func (l *leases) checkRevision(revision lock.Revision) error {
	_, err := version.ParseNumber[uint64](revision)
	return err
}

func (l *leases) fetch(ctx context.Context, key string) (*object, error) {
	o := new(object)
	err := l.api.do(ctx, request{verb: http.MethodGet, path: l.object(key)}, o)
	if err == nil {
		return o, nil
	}
	if err = l.explain(err, key, ""); errors.Is(err, lock.ErrNotFound) {
		return nil, nil
	}
	return nil, err
}

func (l *leases) read(o *object, key string) (lock.Record, error) {
	if o == nil || isVacant(o) {
		return lock.Record{}, nil
	}
	annotations := o.Metadata.Annotations
	if !isOurs(o) {
		return lock.Record{}, fmt.Errorf("%w: lease %q is held by %q, which does not use this package; "+
			"stop that program and clear spec.holderIdentity, or use another name or namespace", lock.ErrRefused, objectName(key), holderIdentity(o))
	}
	text, isText := annotations[annotationRecord]
	encoded, isBinary := annotations[annotationRecordBase64]
	if annotations[annotationLock] != quoteKey(key) || isText == isBinary || o.Metadata.ResourceVersion == "" || o.Metadata.UID == "" {
		return lock.Record{}, l.foreign(key)
	}
	record := lock.Record{Value: []byte(text), Revision: lock.Revision(o.Metadata.ResourceVersion)}
	if isBinary {
		var err error
		if record.Value, err = base64.StdEncoding.DecodeString(encoded); err != nil {
			return lock.Record{}, l.foreign(key)
		}
	}
	return record, nil
}

// isOurs reports whether a Lease has any part of a record.
func isOurs(o *object) bool {
	return metav1.HasAnnotation(o.Metadata, annotationLock) || metav1.HasAnnotation(o.Metadata, annotationRecord) ||
		metav1.HasAnnotation(o.Metadata, annotationRecordBase64)
}

// isVacant reports whether a Lease has neither a record nor another elector's holder. Whether
// such a holder has expired could only be decided by comparing clocks.
func isVacant(o *object) bool { return o != nil && !isOurs(o) && holderIdentity(o) == "" }

func holderIdentity(o *object) (holder string) {
	_ = json.Unmarshal(o.Spec["holderIdentity"], &holder) // it may be absent
	return holder
}

func (l *leases) foreign(key string) error {
	return fmt.Errorf("%w: lease %q was not written by this package: it needs the annotations %s=%s and %s; delete it, or use another name or namespace",
		lock.ErrRefused, objectName(key), annotationLock, quoteKey(key), annotationRecord)
}

// remember caches the object for the next write. It drops the record, which that
// write replaces, and managedFields, which the server keeps if an update omits
// them. A foreign Lease is not cached, because it could look vacant without its record.
func (l *leases) remember(key string, o *object) {
	if o == nil || o.Metadata.UID == "" || !isVacant(o) && !metav1.HasAnnotation(o.Metadata, annotationLock) {
		l.cache.Remove(key)
		return
	}
	stored := *o
	stored.Metadata.ManagedFields = nil
	stored.Metadata.Annotations = maps.Clone(o.Metadata.Annotations)
	delete(stored.Metadata.Annotations, annotationRecord)
	delete(stored.Metadata.Annotations, annotationRecordBase64)
	l.cache.Add(key, &stored, cacheTTL)
}

// cached returns the last Lease that was seen for key, or nil.
func (l *leases) cached(key string) *object {
	cached, _ := l.cache.Get(key)
	o, _ := cached.(*object)
	return o
}

// version returns key's Lease at revision old, from the cache or by reading it.
func (l *leases) version(ctx context.Context, key string, old lock.Revision) (*object, error) {
	if o := l.cached(key); o != nil && isOurs(o) && o.Metadata.ResourceVersion == string(old) {
		return o, nil
	}
	o, err := l.fetch(ctx, key)
	if err != nil {
		return nil, outcome.NotApplied(err)
	}
	l.remember(key, o)
	current, err := l.read(o, key)
	switch {
	case err != nil:
		return nil, err
	case current.Revision != old:
		return nil, &lock.ConflictError{Current: current, Known: true}
	}
	return o, nil
}

func (l *leases) swap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if old == "" {
		return l.create(ctx, key, value)
	}
	before, err := l.version(ctx, key, old)
	if err != nil {
		return "", err
	}
	return l.write(ctx, key, before, value)
}

// maxCreateAttempts limits the attempts to create a record while others keep changing or
// deleting its Lease.
const maxCreateAttempts = 4

// create creates key's Lease, or updates it if it is vacant. It guesses from the cache which of
// the two is needed. A rejection may only mean that the guess was wrong, so create then reads
// the Lease, and tries again if the key still does not exist.
func (l *leases) create(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	var vacant *object
	if o := l.cached(key); isVacant(o) {
		vacant = o
	}
	for try := 1; ; try++ {
		revision, err := l.write(ctx, key, vacant, value)
		forbidden := errors.Is(err, lock.ErrRefused) && statusCode(err) == http.StatusForbidden
		if !forbidden && !errors.Is(err, lock.ErrConflict) || try == maxCreateAttempts {
			return revision, err
		}
		o, readErr := l.fetch(ctx, key)
		switch {
		case forbidden && errors.Is(readErr, lock.ErrRefused):
			return "", err
		case readErr != nil:
			return "", outcome.NotApplied(readErr)
		}
		l.remember(key, o)
		switch {
		case o != nil && !isVacant(o):
			current, readErr := l.read(o, key)
			return "", &lock.ConflictError{Current: current, Known: readErr == nil}
		case forbidden && (o == nil) == (vacant == nil): // the guess was right
			return "", err
		}
		vacant = o
	}
}

// write stores value in a new Lease if before is nil. Otherwise it updates the Lease, provided
// that before is still its current version, and preserves the fields set by others.
func (l *leases) write(ctx context.Context, key string, before *object, value []byte) (lock.Revision, error) {
	metadata := &metav1.ObjectMeta{Name: objectName(key)}
	var spec map[string]json.RawMessage
	if before != nil {
		metadata = before.Metadata.DeepCopy()
		spec = before.Spec
	}
	if isVacant(before) {
		metav1.SetMetaDataAnnotation(metadata, annotationKeep, "true")
	}
	if dir := outcome.DirOf(key); dir != "" {
		metav1.SetMetaDataLabel(metadata, labelDirectory, hash(dir))
	}
	metav1.SetMetaDataAnnotation(metadata, annotationLock, quoteKey(key))
	if size := setRecord(metadata.Annotations, value); size > maxAnnotations {
		return "", tooLarge(size)
	}
	return l.send(ctx, key, metadata, mirror(spec, value))
}

// send creates a Lease, or updates it if metadata has a resourceVersion. An update is faster
// than a patch. It would recreate a deleted Lease, but the UID in metadata prevents that.
func (l *leases) send(ctx context.Context, key string, metadata *metav1.ObjectMeta, spec map[string]any) (lock.Revision, error) {
	metadata.ManagedFields = nil
	r := request{verb: http.MethodPost, path: l.path, contentType: typeJSON, body: leaseBody(metadata, spec)}
	if metadata.ResourceVersion != "" {
		r.verb = http.MethodPut
		r.path = l.object(key)
	}
	after := new(object)
	if err := l.api.do(ctx, r, after); err != nil {
		return "", l.explain(err, key, lock.Revision(metadata.ResourceVersion))
	}
	if after.Metadata.ResourceVersion == "" {
		return "", errors.New("the response has no resourceVersion")
	}
	l.remember(key, after)
	return lock.Revision(after.Metadata.ResourceVersion), nil
}

// setRecord replaces the record in annotations, and returns their total size.
func setRecord(annotations map[string]string, value []byte) (size int) {
	annotations[annotationWrite] = rand.Text()
	delete(annotations, annotationRecord)
	delete(annotations, annotationRecordBase64)
	if utf8.Valid(value) {
		annotations[annotationRecord] = string(value)
	} else {
		annotations[annotationRecordBase64] = base64.StdEncoding.EncodeToString(value)
	}
	for name, value := range annotations {
		size += len(name) + len(value)
	}
	return size
}

func tooLarge(size int) error {
	return fmt.Errorf("%w: the annotations would have %d bytes, more than the %d that an object may have", lock.ErrRefused, size, maxAnnotations)
}

func (l *leases) remove(ctx context.Context, key string, old lock.Revision) error {
	before, err := l.version(ctx, key, old)
	if err != nil {
		return err
	}
	err = l.deleteOrVacate(ctx, key, before)
	if conflict, ok := errors.AsType[*lock.ConflictError](err); !ok || conflict.Known {
		return err
	}
	current, err := get(ctx, l, key) // the Lease has changed, but may be vacant
	if err != nil {
		return outcome.NotApplied(err)
	}
	return &lock.ConflictError{Current: current, Known: true}
}

// deleteOrVacate deletes key's Lease, provided that before is still its current version. If the
// Lease must be kept, or the user may not delete it, only the record is removed.
//
// A key in a directory does need the permission to delete. Readers and waiters use each such
// key only once, so their vacant Leases would pile up.
func (l *leases) deleteOrVacate(ctx context.Context, key string, before *object) error {
	if !metav1.HasAnnotation(before.Metadata, annotationKeep) {
		old := before.Metadata.ResourceVersion
		body := map[string]any{"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": map[string]any{"resourceVersion": old}}
		err := l.api.do(ctx, request{verb: http.MethodDelete, path: l.object(key), contentType: typeJSON, body: body}, nil)
		if err == nil {
			l.cache.Remove(key)
		}
		if !lacksVerb(err) || outcome.DirOf(key) != "" {
			return l.explain(err, key, lock.Revision(old))
		}
	}
	metadata := before.Metadata.DeepCopy()
	delete(metadata.Labels, labelDirectory)
	for _, name := range []string{annotationLock, annotationRecord, annotationRecordBase64, annotationWrite, annotationKeep} {
		delete(metadata.Annotations, name)
	}
	_, err := l.send(ctx, key, metadata, mirror(before.Spec, nil))
	return err
}

// scan lists the Leases with dir's label. Labels have no index, so the server filters all Leases
// of the namespace. From version 1.31 on, it does that in its cache instead of reading them from etcd.
func (l *leases) scan(ctx context.Context, dir string) ([]*object, error) {
	return l.api.listAll(ctx, l.path, map[string]string{"labelSelector": labelDirectory + "=" + hash(dir)})
}

// explain classifies the statuses that classify leaves to the layout. A missing
// Lease is lock.ErrNotFound for a read (old is "") and a conflict for a write. A
// conflict on something else, such as a contended quota, occurred before the Lease
// was touched.
func (l *leases) explain(err error, key string, old lock.Revision) error {
	switch mine := isAbout(err, objectName(key)); statusCode(err) {
	case http.StatusNotFound:
		switch {
		case !mine:
			return fmt.Errorf("%w: is there a namespace %q (`kubectl create namespace %s`)? %w", lock.ErrRefused, l.namespace, l.namespace, err)
		case old == "":
			return lock.ErrNotFound
		}
		return &lock.ConflictError{Known: true}
	case http.StatusConflict:
		if !mine {
			return fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
		}
		return &lock.ConflictError{}
	case http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: %w", lock.ErrRefused, err)
	}
	return err
}
