package kubernetes

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Config is what a server takes from where it runs. All may be nil.
type Config struct {
	// Now is a clock that is never set back, Wall the one that people read.
	Now  func() time.Duration
	Wall func() time.Time
	// Lag returns how long the cache needs to learn of the next change, at most MostLag. Without it, it
	// knows at once.
	Lag func() time.Duration
	// NewWaiter returns what one watch waits with. Without it, watches wait as goroutines do.
	NewWaiter func() Waiter
	// Unsupported is told of requests that the real server would serve and this one does not.
	Unsupported func(err error)
}

// MostLag is how late the cache learns of a change. The real server has no such limit; it reports itself as not
// ready when it falls behind for long.
const MostLag = time.Second

// Server is an API server with its storage. Its methods may be called from any goroutine.
type Server struct {
	config     Config
	mu         sync.Mutex
	namespaces map[string]bool
	revision   uint64 // of the last change
	made       uint64 // objects, for their uids
	objects    state
	cache      cache
}

// state has the objects by resource, namespace and name.
type state map[string]*object

// firstRevision is that of a cluster which has just begun to serve: there is more than these objects.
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

// CreateNamespace makes a namespace, if there is none of that name.
func (s *Server) CreateNamespace(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.namespaces[name] = true
}

// Restart is what a new process of the server begins with: all objects, and no changes.
func (s *Server) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache = cache{objects: state{}, revision: s.revision, floor: s.revision}
	for key, o := range s.objects {
		s.cache.objects[key] = o
	}
}

// mostBody is the longest body of a request.
const mostBody = 3 << 20

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code, answer := http.StatusOK, any(nil)
	call, err := s.parse(w, r)
	switch {
	case err != nil:
	case call.watch:
		s.serveWatch(w, r, call)
		return
	default:
		code, answer, err = s.answer(call)
	}
	var refused *status
	var missing *unsupported
	switch {
	case errors.As(err, &refused):
		code, answer = refused.Code, refused
	case errors.As(err, &missing):
		s.config.Unsupported(err)
		code, answer = http.StatusNotImplemented, failed(http.StatusNotImplemented, "NotImplemented", nil, "%v", err)
	case err != nil:
		return // the client is gone
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(encode(answer))
}

// answer serves all but watches.
func (s *Server) answer(c *call) (code int, answer any, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache.advance(s.config.Now())
	var o *object
	switch {
	case c.method == http.MethodGet && c.name == "":
		answer, err = s.list(c)
		return http.StatusOK, answer, err
	case c.method == http.MethodGet:
		o, err = s.get(c)
	case c.method == http.MethodPost && c.name == "":
		code, o, err = s.create(c)
	case c.method == http.MethodPut && c.name != "":
		code, o, err = s.update(c)
	case c.method == http.MethodPatch && c.name != "":
		o, err = s.patch(c)
	case c.method == http.MethodDelete && c.name != "":
		answer, err = s.remove(c)
		return http.StatusOK, answer, err
	default:
		err = cannot("%s of %s", c.method, c.path)
	}
	if err != nil {
		return 0, nil, err
	}
	if code == 0 {
		code = http.StatusOK
	}
	return code, c.form(o), nil
}

func (s *Server) get(c *call) (*object, error) {
	from := s.objects
	if version := c.param("resourceVersion"); version != "" {
		if _, err := s.cached(version); err != nil {
			return nil, err
		}
		from = s.cache.objects
	}
	o := from[c.key()]
	if o == nil {
		return nil, c.kind.notFound(c.name)
	}
	return o, nil
}

// cached returns the version of the cache, which may answer a read that asks for version or a later one.
func (s *Server) cached(version string) (uint64, error) {
	asked, err := strconv.ParseUint(version, 10, 64)
	if err != nil || asked > s.cache.revision {
		return 0, cannot("a read at the resourceVersion %q, when the cache has %d", version, s.cache.revision)
	}
	return s.cache.revision, nil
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
	from, revision := s.objects, s.revision
	if version := c.param("resourceVersion"); version != "" {
		var err error
		if revision, err = s.cached(version); err != nil {
			return nil, err
		}
		from = s.cache.objects
	}
	l := &list{Kind: c.kind.name + "List", APIVersion: c.kind.apiVersion(), Items: []any{}}
	if c.partial {
		l.Kind, l.APIVersion = "PartialObjectMetadataList", metaVersion
	}
	l.Metadata.ResourceVersion = strconv.FormatUint(revision, 10)
	found := from.selected(c)
	if c.limit > 0 && len(found) > c.limit {
		l.Metadata.Continue = "more" // which parse does not take
		if len(c.selectors) == 0 {
			l.Metadata.RemainingItemCount = len(found) - c.limit
		}
		found = found[:c.limit]
	}
	for _, o := range found {
		item := *o
		item.Kind, item.APIVersion = "", "" // the list says it
		if c.partial {
			l.Items = append(l.Items, c.form(o))
		} else {
			l.Items = append(l.Items, item)
		}
	}
	return l, nil
}

// selected returns the objects that a call is about, by name.
func (s state) selected(c *call) []*object {
	var keys []string
	for key, o := range s {
		if c.selects(o) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	found := make([]*object, len(keys))
	for i, key := range keys {
		found[i] = s[key]
	}
	return found
}

var errGone = errors.New("the client is gone")

func readAll(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, mostBody))
	var tooLong *http.MaxBytesError
	if errors.As(err, &tooLong) {
		return nil, failed(http.StatusRequestEntityTooLarge, "RequestEntityTooLarge", nil, "Request entity too large: limit is %d", mostBody)
	}
	if err != nil {
		return nil, errGone
	}
	return body, nil
}
