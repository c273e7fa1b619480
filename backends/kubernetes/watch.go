package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the
// record does not exist. If ctx is done first, it returns the context's cause.
//
// The waits for one object share a list and watch of it alone. Beyond eight objects,
// further waits share one of all. If the connection breaks or the missed versions
// have expired (status 410), the Store lists again, and waits continue or return what
// changed in between. An unresponsive watch is detected within 8 seconds. Wait fails
// with [lock.ErrRefused] after Close, and if list or watch is forbidden; it then repeats
// that error for a minute without asking the server.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	record, err := s.wait(ctx, key, after)
	return s.place.Read("wait", key, record, err)
}

func (s *Store) wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if err := s.check(key, after); err != nil {
		return lock.Record{}, err
	}
	name := s.layout.nameFor(key)
	if refusal, ok := s.unwatchable.Get(name); ok {
		return lock.Record{}, refusal.(error)
	}
	o, err := s.watch.Wait(ctx, watch.Wait[*object]{
		Key:   name,
		After: after,
		Differs: func(o *object) bool {
			record, err := s.layout.read(o, key)
			return err != nil || record.Revision != after
		},
		Read: func(ctx context.Context) (*object, error) { return s.layout.fetch(ctx, key) },
	})
	if lacksVerb(err) && ctx.Err() == nil {
		s.unwatchable.Add(name, err, refusalTTL)
	}
	if err != nil {
		return lock.Record{}, err
	}
	s.layout.remember(key, o)
	return s.layout.read(o, key)
}

const (
	// maxObjectWatches limits the watches of single objects, each of which needs a connection.
	// A watch of all begins by reading every Lease in the namespace, and gets each renewal.
	maxObjectWatches = 8
	// refusalTTL is how long a forbidden watch is not tried again. A lock that polls may call
	// Wait before each read, and every refusal goes to the server's audit log.
	refusalTTL = time.Minute
	// watchTimeout is the server-side timeout of one watch request; the next one
	// resumes where it ended. A watch that does not end on time reveals a dead
	// connection.
	watchTimeout = 5 * time.Second
	// watchGrace is how late a watch may end.
	watchGrace = 3 * time.Second
	// minBackoff and maxBackoff bound the exponential backoff after a failure.
	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second
)

var (
	errUnresponsive = errors.New("the watch stopped responding")
	errVersion      = errors.New("it has no resourceVersion")
	errEndedEarly   = errors.New("the watch ended early")
)

// reflector lists and watches the objects that may hold records, for the waits of a
// Store. Delivered objects must not be modified.
type reflector struct {
	api     *api
	layout  layout
	session *watch.Session[*object]
}

func (s *Store) runWatch(session *watch.Session[*object]) {
	reflector{api: s.api, layout: s.layout, session: session}.run()
}

// run lists, watches from the listed version, and lists again when the watch fails.
// It backs off between lists, and resets the backoff when a watch makes progress.
func (f reflector) run() {
	ctx, backoff := f.session.Context(), minBackoff
	for {
		version, err := f.list()
		if err == nil {
			f.session.Ready()
		}
		for err == nil {
			var next string
			if next, err = f.watch(version); err == nil || next != version {
				version, backoff = next, minBackoff
			}
		}
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, lock.ErrRefused):
			f.session.End(fmt.Errorf("the watch ended: %w", err))
			return
		case isExpired(err):
			backoff = minBackoff // a relist is enough
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// watched is like layout.watched, for the session's objects.
func (f reflector) watched() (path string, selector map[string]string) {
	path, selector = f.layout.watched()
	if name := f.session.Key(); name != "" {
		return path, selectName(name)
	}
	return path, selector
}

func selectName(name string) map[string]string {
	return map[string]string{"fieldSelector": "metadata.name=" + name}
}

// list delivers all objects from a quorum read and returns the collection's
// resourceVersion.
func (f reflector) list() (version string, err error) {
	path, selector := f.watched()
	list, err := f.api.list(f.session.Context(), path, selector)
	if err != nil {
		if statusCode(err) == http.StatusNotFound {
			err = fmt.Errorf("%w: %w", lock.ErrRefused, err)
		}
		return "", err
	}
	objects := make(map[string]*object, len(list.Items))
	for _, o := range list.Items {
		objects[o.Metadata.Name] = o
	}
	f.session.DeliverAll(func(name string) *object { return objects[name] })
	return list.Metadata.ResourceVersion, nil
}

// watch delivers the changes after version and returns the last version seen. It
// returns nil if the server ended the watch on time.
func (f reflector) watch(version string) (last string, err error) {
	ctx, cancel := context.WithCancelCause(f.session.Context())
	defer cancel(nil)
	watchdog := time.AfterFunc(watchTimeout+watchGrace, func() { cancel(errUnresponsive) })
	defer watchdog.Stop()
	begun := time.Now()
	path, selector := f.watched()
	params := map[string]string{
		"watch": "1", "allowWatchBookmarks": "true", "resourceVersion": version,
		"timeoutSeconds": strconv.Itoa(int(watchTimeout / time.Second)),
	}
	maps.Copy(params, selector)
	body, err := f.api.stream(ctx, request{verb: http.MethodGet, path: path, params: params})
	if err != nil {
		return version, err
	}
	defer body.Close()
	for lines := json.NewDecoder(body); ; {
		var e metav1.WatchEvent
		if err := lines.Decode(&e); err != nil {
			if ctx.Err() != nil {
				return version, context.Cause(ctx)
			}
			if time.Since(begun) < watchTimeout/2 {
				return version, fmt.Errorf("%w: %w", errEndedEarly, err)
			}
			return version, nil
		}
		if version, err = f.handle(e, version); err != nil {
			return version, err
		}
	}
}

// handle applies one event and returns the new version.
func (f reflector) handle(e metav1.WatchEvent, version string) (string, error) {
	if e.Type == "ERROR" {
		var status metav1.Status
		if err := json.Unmarshal(e.Object.Raw, &status); err != nil {
			return version, fmt.Errorf("malformed error in the watch: %w", err)
		}
		return version, &apierrors.StatusError{ErrStatus: status}
	}
	var o object
	err := json.Unmarshal(e.Object.Raw, &o)
	if err == nil && o.Metadata.ResourceVersion == "" {
		err = errVersion
	}
	if err != nil {
		return version, fmt.Errorf("malformed event %q in the watch: %w", e.Type, err)
	}
	switch e.Type {
	case "ADDED", "MODIFIED":
		f.session.Deliver(o.Metadata.Name, &o)
	case "DELETED":
		f.session.Deliver(o.Metadata.Name, nil)
	case "BOOKMARK":
	default:
		return version, fmt.Errorf("unknown event %q in the watch", e.Type)
	}
	return o.Metadata.ResourceVersion, nil
}

// isExpired reports whether the resourceVersion to watch from is too old.
func isExpired(err error) bool { return apierrors.IsGone(err) || apierrors.IsResourceExpired(err) }
