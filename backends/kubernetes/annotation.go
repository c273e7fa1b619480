package kubernetes

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/policy"
	"github.com/lockproof/lockproof/lock"
)

// Prefixes of the two annotations of a lock.
const (
	// prefixRecord plus the lock's name is the annotation that holds the record.
	prefixRecord = "lock.lockproof.dev/"
	// prefixRevision plus the lock's name is the annotation that holds the revision,
	// followed by the lock's name as a quoted Go string.
	prefixRevision = "revision.lockproof.dev/"
)

// The first byte of a revision gives the encoding of its record.
const (
	encodingText   = 't'
	encodingBase64 = 'b'
)

// maxPatchAttempts limits the attempts at a patch that the server rejects for
// reasons other than the lock's record. If the object changes during a patch, the
// server itself retries it on the new version.
const maxPatchAttempts = 8

// AnnotationConfig configures a Store that uses the annotations of one object.
type AnnotationConfig struct {
	// Resource identifies the object's kind, for example {Version: "v1", Resource:
	// "configmaps"}. Required.
	Resource schema.GroupVersionResource
	// Namespace is the object's namespace, or empty if it is cluster-scoped.
	Namespace string
	// Name is the name of an existing object. Required.
	Name string
	// AllowUnsafe accepts an object that [OpenAnnotations] would refuse with [lock.ErrUnsafe].
	AllowUnsafe bool
	// Logger receives the risks that AllowUnsafe accepts. The default is [slog.Default].
	Logger *slog.Logger
}

func (c AnnotationConfig) validate() error {
	r := c.Resource
	switch {
	case r.Version == "" || r.Resource == "" || c.Name == "":
		return fmt.Errorf("%w: AnnotationConfig needs a Name and a Resource with version and resource", lock.ErrRefused)
	case !isSubdomain(r.Version) || !isSubdomain(r.Resource) || r.Group != "" && !isSubdomain(r.Group):
		return fmt.Errorf("%w: AnnotationConfig.Resource %v is not a valid resource", lock.ErrRefused, r)
	case c.Name == "." || c.Name == ".." || strings.ContainsAny(c.Name, "/%"):
		return fmt.Errorf("%w: AnnotationConfig.Name %q is not a valid object name", lock.ErrRefused, c.Name)
	case c.Namespace != "":
		return checkNamespace("AnnotationConfig.Namespace", c.Namespace)
	}
	return nil
}

// collection returns the path of all objects of the kind in the namespace.
func (c AnnotationConfig) collection() string {
	path := "/apis/" + c.Resource.Group + "/" + c.Resource.Version
	if c.Resource.Group == "" {
		path = "/api/" + c.Resource.Version
	}
	if c.Namespace != "" {
		path += "/namespaces/" + c.Namespace
	}
	return path + "/" + c.Resource.Resource
}

// annotations is the layout of many locks in one object.
type annotations struct {
	api    *api
	config AnnotationConfig
	uid    types.UID
	// noAnnotations is set if the object had none when it was last read. It only
	// selects which patch is tried first.
	noAnnotations atomic.Bool
}

// OpenAnnotations returns a Store that keeps locks in the annotations of one
// existing object. It uses config as [Open] does.
//
// It needs the verbs get and patch on the object, and Wait and List need list and
// watch; resourceNames may restrict them to its name. OpenAnnotations reads the object,
// and fails with [lock.ErrRefused] if that is missing or forbidden. Other errors come
// from the request, which ctx limits.
//
// It fails with [lock.ErrUnsafe] if a controller or kubectl could rewind or replace the object.
// It accepts a ConfigMap, Secret, Namespace, ServiceAccount, Service, PersistentVolumeClaim or
// Lease that has no controlling owner, and whose applied manifest has no copy of a lock.
//
// All locks share the object's limit of 256 KiB of annotations, and each write
// sends a new version of the whole object to all of its watchers. For more than a
// few locks, use Open.
func OpenAnnotations(ctx context.Context, config *rest.Config, options AnnotationConfig) (*Store, error) {
	if err := options.validate(); err != nil {
		return nil, fmt.Errorf("kubernetes: %w", err)
	}
	a, err := connect(config)
	if err != nil {
		return nil, fmt.Errorf("kubernetes: %w", err)
	}
	l := &annotations{api: a, config: options}
	if err := l.pin(ctx); err != nil {
		a.closeIdle()
		return nil, fmt.Errorf("kubernetes: %v at %s: %w", l, config.Host, err)
	}
	return newStore(a, l), nil
}

// pin checks the object, and records its UID.
func (l *annotations) pin(ctx context.Context) error {
	o, err := l.fetch(ctx, "")
	if err != nil {
		return err
	}
	l.uid = o.Metadata.UID
	if l.uid == "" {
		return fmt.Errorf("%w: it has no uid", lock.ErrRefused)
	}
	l.remember("", o)
	return policy.Check(ctx, "kubernetes", l.config.AllowUnsafe, l.config.Logger, l.config.risks(o))
}

func (l *annotations) path() string { return l.config.collection() + "/" + l.config.Name }

func (l *annotations) String() string {
	name := l.config.Name
	if l.config.Namespace != "" {
		name = l.config.Namespace + "/" + name
	}
	return fmt.Sprintf("annotations of %s %q", l.config.Resource.GroupResource(), name)
}

func (l *annotations) capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: true, ConflictReturnsCurrent: true}
}

func (l *annotations) watched() (path string, selector map[string]string) {
	return l.config.collection(), selectName(l.config.Name)
}

func (l *annotations) nameFor(string) string { return l.config.Name }

func (l *annotations) checkRevision(revision lock.Revision) error {
	if len(revision) < 2 || revision[0] != encodingText && revision[0] != encodingBase64 || !isQualifiedName(string(revision)) {
		return fmt.Errorf("%w: %q is not a revision of this store", lock.ErrRefused, revision)
	}
	return nil
}

// fetch reads the object with a quorum read.
func (l *annotations) fetch(ctx context.Context, _ string) (*object, error) {
	o := new(object)
	if err := l.api.do(ctx, request{verb: http.MethodGet, path: l.path()}, o); err != nil {
		return nil, l.explain(err)
	}
	return o, nil
}

// scan reads the object, and checks that it is the one that was opened.
func (l *annotations) scan(ctx context.Context, _ string) ([]*object, error) {
	o, err := l.fetch(ctx, "")
	if err != nil {
		return nil, err
	}
	return []*object{o}, l.checkPinned(o)
}

func (l *annotations) remember(_ string, o *object) {
	l.noAnnotations.Store(o != nil && len(o.Metadata.Annotations) == 0)
}

// checkPinned fails if o is not the object that was opened, whose holders and tokens are then lost.
func (l *annotations) checkPinned(o *object) error {
	switch {
	case o == nil:
		return fmt.Errorf("%w: the object is gone, and its locks with it", lock.ErrRefused)
	case o.Metadata.UID != l.uid:
		return fmt.Errorf("%w: the object was deleted and recreated, and its locks are gone; make sure that no client holds one, and open it again", lock.ErrRefused)
	}
	return nil
}

func (l *annotations) read(o *object, key string) (lock.Record, error) {
	if err := l.checkPinned(o); err != nil {
		return lock.Record{}, err
	}
	name := annotationName(key)
	stored, hasRecord := o.Metadata.Annotations[prefixRecord+name]
	stamp, hasStamp := o.Metadata.Annotations[prefixRevision+name]
	if !hasRecord && !hasStamp {
		return lock.Record{}, nil
	}
	text, quoted, _ := strings.Cut(stamp, " ")
	revision := lock.Revision(text)
	if !hasRecord || quoted != quoteKey(key) || l.checkRevision(revision) != nil {
		return lock.Record{}, foreignAnnotation(name)
	}
	value := []byte(stored)
	if revision[0] == encodingBase64 {
		var err error
		if value, err = base64.StdEncoding.DecodeString(stored); err != nil {
			return lock.Record{}, foreignAnnotation(name)
		}
	}
	return lock.Record{Value: value, Revision: revision}, nil
}

func foreignAnnotation(name string) error {
	return fmt.Errorf("%w: the annotations %s%s and %s%s were not written together by this package; remove both, or use another name",
		lock.ErrRefused, prefixRecord, name, prefixRevision, name)
}

// stamp returns the value of the revision annotation.
func stamp(revision lock.Revision, key string) string {
	return string(revision) + " " + quoteKey(key)
}

func (l *annotations) swap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	revision, stored := lock.Revision(string(encodingText)+rand.Text()), string(value)
	if !utf8.Valid(value) {
		revision, stored = lock.Revision(string(encodingBase64)+rand.Text()), base64.StdEncoding.EncodeToString(value)
	}
	name := annotationName(key)
	set := map[string]string{prefixRecord + name: stored, prefixRevision + name: stamp(revision, key)}
	size := len(prefixRecord) + len(prefixRevision) + 2*len(name) + len(stored) + len(stamp(revision, key))
	if size > maxAnnotations {
		return "", tooLarge(size)
	}
	err := l.patch(ctx, key, old, func() []operation {
		ops := append(l.testUID(), testStamp(name, old, key))
		if old == "" && l.noAnnotations.Load() {
			return append(l.testUID(), operation{Op: "test", Path: annotationsPath}, operation{Op: "add", Path: annotationsPath, Value: set})
		}
		for _, prefix := range []string{prefixRecord, prefixRevision} {
			ops = append(ops, operation{Op: "add", Path: pointer(prefix + name), Value: set[prefix+name]})
		}
		return ops
	})
	if err != nil {
		return "", err
	}
	l.noAnnotations.Store(false)
	return revision, nil
}

func (l *annotations) remove(ctx context.Context, key string, old lock.Revision) error {
	name := annotationName(key)
	return l.patch(ctx, key, old, func() []operation {
		return append(l.testUID(), testStamp(name, old, key),
			operation{Op: "remove", Path: pointer(prefixRecord + name)},
			operation{Op: "remove", Path: pointer(prefixRevision + name)})
	})
}

// operation is a JSON patch operation (RFC 6902). A test for null passes if the
// path is absent.
type operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value"`
}

const annotationsPath = "/metadata/annotations"

// pointer returns the JSON pointer of an annotation (RFC 6901).
func pointer(annotation string) string {
	return annotationsPath + "/" + strings.ReplaceAll(annotation, "/", "~1")
}

// testUID returns a patch that tests that the object is the one that was opened.
func (l *annotations) testUID() []operation {
	return []operation{{Op: "test", Path: "/metadata/uid", Value: l.uid}}
}

// testStamp returns a test that key's revision is old, or absent if old is empty.
func testStamp(name string, old lock.Revision, key string) operation {
	op := operation{Op: "test", Path: pointer(prefixRevision + name)}
	if old != "" {
		op.Value = stamp(old, key)
	}
	return op
}

// patch sends the patch that next returns until it is applied or the record
// explains the rejection. A rejected patch was not applied (422: a test failed or a
// path was missing; 409: the object changed concurrently). If the record still has
// revision old, the cause was elsewhere in the object and may be transient.
func (l *annotations) patch(ctx context.Context, key string, old lock.Revision, next func() []operation) error {
	for try := 1; ; try++ {
		err := l.api.do(ctx, request{verb: http.MethodPatch, path: l.path(), contentType: typeJSONPatch, body: next()}, nil)
		status := statusCode(err)
		switch {
		case err == nil:
			return nil
		case isInvalid(err):
			return fmt.Errorf("%w: %w", lock.ErrRefused, err)
		case status != http.StatusUnprocessableEntity && status != http.StatusConflict:
			return l.explain(err)
		}
		current, readErr := get(ctx, l, key)
		switch {
		case readErr != nil:
			return outcome.NotApplied(readErr)
		case current.Revision != old:
			return &lock.ConflictError{Current: current, Known: true}
		case try == maxPatchAttempts && status == http.StatusConflict:
			return fmt.Errorf("%w: the object keeps changing: %w", lock.ErrUnavailable, err)
		case try == maxPatchAttempts:
			return fmt.Errorf("%w: %w", lock.ErrRefused, err)
		}
	}
}

// explain classifies the statuses that classify leaves to the layout. A 404 means
// that the object, its namespace or its kind is missing.
func (l *annotations) explain(err error) error {
	switch statusCode(err) {
	case http.StatusNotFound:
		return fmt.Errorf("%w: there is no such object; create it first: %w", lock.ErrRefused, err)
	case http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: %w", lock.ErrRefused, err)
	case http.StatusConflict:
		return fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
	}
	return err
}
