package kubernetes

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Config connects a Server to its environment. Any field may be nil.
type Config struct {
	// Now is a monotonic clock, and Wall is the wall clock.
	Now  func() time.Duration
	Wall func() time.Time
	// Lag returns the delay before the next change reaches the cache, which is capped
	// at MaxLag. If it is nil, there is no delay.
	Lag func() time.Duration
	// NewWaiter returns the Waiter of one watch. If it is nil, watches block on real
	// timers.
	NewWaiter func() Waiter
	// Unsupported is called for each request that the real server would serve and
	// this one does not.
	Unsupported func(err error)
}

// MaxLag limits the lag of the cache. The real server has no such limit; it reports
// that it is not ready if it lags for long.
const MaxLag = time.Second

// Server is a fake API server and its storage. It is safe for concurrent use.
type Server struct {
	config     Config
	mu         sync.Mutex
	namespaces map[string]bool
	revision   uint64 // of the last change
	created    uint64 // objects created so far, for UIDs
	objects    state
	cache      cache
}

// state maps resource, namespace and name to objects.
type state map[string]*object

// firstRevision imitates a new cluster, which already has other objects.
const firstRevision = 1000

// New returns a server without namespaces.
func New(c Config) *Server {
	if c.Now == nil {
		started := time.Now()
		c.Now = func() time.Duration { return time.Since(started) }
	}
	if c.Wall == nil {
		c.Wall = time.Now
	}
	if c.Lag == nil {
		c.Lag = func() time.Duration { return 0 }
	}
	if c.NewWaiter == nil {
		c.NewWaiter = newChannelWaiter
	}
	if c.Unsupported == nil {
		c.Unsupported = func(error) {}
	}
	s := &Server{config: c, namespaces: map[string]bool{}, revision: firstRevision, objects: state{}}
	s.Restart()
	return s
}

// CreateNamespace creates a namespace, unless it exists.
func (s *Server) CreateNamespace(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.namespaces[name] = true
}

// Restart simulates a restart of the server, which keeps all objects but loses the
// history of changes.
func (s *Server) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache = cache{objects: maps.Clone(s.objects), revision: s.revision, oldest: s.revision}
}

// maxBody limits a request body, in bytes.
const maxBody = 3 << 20

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code, resp := http.StatusOK, any(nil)
	call, err := s.parse(w, r)
	switch {
	case err != nil:
	case call.watch:
		s.serveWatch(w, r, call)
		return
	default:
		code, resp, err = s.handle(call)
	}
	var refused *status
	var missing *unsupported
	switch {
	case errors.As(err, &refused):
		code, resp = refused.Code, refused
	case errors.As(err, &missing):
		s.config.Unsupported(err)
		code, resp = http.StatusNotImplemented, failed(http.StatusNotImplemented, "NotImplemented", nil, "%v", err)
	case err != nil:
		return // the client is gone
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(encode(resp))
}

// handle serves every request but a watch.
func (s *Server) handle(c *call) (code int, resp any, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache.advance(s.config.Now())
	var o *object
	switch {
	case c.method == http.MethodGet && c.name == "":
		resp, err = s.list(c)
		return http.StatusOK, resp, err
	case c.method == http.MethodGet:
		o, err = s.get(c)
	case c.method == http.MethodPost && c.name == "":
		code, o, err = s.create(c)
	case c.method == http.MethodPut && c.name != "":
		code, o, err = s.update(c)
	case c.method == http.MethodPatch && c.name != "":
		o, err = s.patch(c)
	case c.method == http.MethodDelete && c.name != "":
		resp, err = s.remove(c)
		return http.StatusOK, resp, err
	default:
		err = notSupported("%s of %s", c.method, c.path)
	}
	if err != nil {
		return 0, nil, err
	}
	if code == 0 {
		code = http.StatusOK
	}
	return code, c.render(o), nil
}

func (s *Server) get(c *call) (*object, error) {
	from, _, err := s.source(c)
	if err != nil {
		return nil, err
	}
	o := from[c.key()]
	if o == nil {
		return nil, c.kind.notFound(c.name)
	}
	return o, nil
}

// source returns the objects that a read sees, and their revision. A read that requires at
// least some resourceVersion is served from the cache.
func (s *Server) source(c *call) (state, uint64, error) {
	version := c.param("resourceVersion")
	if version == "" {
		return s.objects, s.revision, nil
	}
	asked, err := strconv.ParseUint(version, 10, 64)
	if err != nil || asked > s.cache.revision {
		return nil, 0, notSupported("a read at the resourceVersion %q, when the cache has %d", version, s.cache.revision)
	}
	return s.cache.objects, s.cache.revision, nil
}

// list is a list of objects.
type list struct {
	Kind       string       `json:"kind"`
	APIVersion string       `json:"apiVersion"`
	Metadata   listMetadata `json:"metadata"`
	Items      []any        `json:"items"`
}

type listMetadata struct {
	ResourceVersion    string `json:"resourceVersion"`
	Continue           string `json:"continue,omitempty"`
	RemainingItemCount int    `json:"remainingItemCount,omitempty"`
}

func (s *Server) list(c *call) (*list, error) {
	from, revision, err := s.source(c)
	if err != nil {
		return nil, err
	}
	l := &list{Kind: c.kind.name + "List", APIVersion: c.kind.apiVersion(), Items: []any{}}
	if c.partial {
		l.Kind, l.APIVersion = "PartialObjectMetadataList", metaVersion
	}
	l.Metadata.ResourceVersion = strconv.FormatUint(revision, 10)
	found := from.selected(c)
	if c.limit > 0 && len(found) > c.limit {
		l.Metadata.Continue = "more" // a token that parse rejects
		if len(c.selectors) == 0 {
			l.Metadata.RemainingItemCount = len(found) - c.limit
		}
		found = found[:c.limit]
	}
	for _, o := range found {
		item := *o
		item.Kind, item.APIVersion = "", "" // implied by the list
		if c.partial {
			l.Items = append(l.Items, c.render(o))
		} else {
			l.Items = append(l.Items, item)
		}
	}
	return l, nil
}

// selected returns the objects that match a call, sorted by name.
func (s state) selected(c *call) []*object {
	var found []*object
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if c.selects(s[key]) {
			found = append(found, s[key])
		}
	}
	return found
}

var errGone = errors.New("the client is gone")

func readAll(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	var tooLong *http.MaxBytesError
	if errors.As(err, &tooLong) {
		return nil, failed(http.StatusRequestEntityTooLarge, "RequestEntityTooLarge", nil, "Request entity too large: limit is %d", maxBody)
	}
	if err != nil {
		return nil, errGone
	}
	return body, nil
}
