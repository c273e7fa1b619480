package kubernetes

import (
	"context"
	"net/http"
	"strconv"
	"time"
)

const (
	// longestWatch is how long a watch lasts if the client does not say. The real server takes up to twice that.
	longestWatch = 30 * time.Minute
	// A watch gets a bookmark each minute, and beforeEnd before its end.
	bookmarkEvery = time.Minute
	beforeEnd     = 2 * time.Second
)

// Waiter is what one watch waits with.
type Waiter interface {
	// Wait returns after d, or earlier if Wake was called or ctx has ended.
	Wait(ctx context.Context, d time.Duration)
	Wake()
}

// channelWaiter is the Waiter of a goroutine.
type channelWaiter chan struct{}

func newChannelWaiter() Waiter { return make(channelWaiter, 1) }

func (c channelWaiter) Wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-c:
	case <-timer.C:
	case <-ctx.Done():
	}
}

func (c channelWaiter) Wake() {
	select {
	case c <- struct{}{}:
	default:
	}
}

// event is one line of a watch.
type event struct {
	Type   string `json:"type"`
	Object any    `json:"object"`
}

// watcher is one watch.
type watcher struct {
	*call
	server   *Server
	waiter   Waiter
	position uint64 // of the last change that it was told of
	end      time.Duration
	bookmark time.Duration // when the next one is due
}

// serveWatch answers a watch with a stream of events.
func (s *Server) serveWatch(w http.ResponseWriter, r *http.Request, c *call) {
	now := s.config.Now()
	if c.timeout == 0 {
		c.timeout = longestWatch
	}
	watch := &watcher{call: c, server: s, waiter: s.config.NewWaiter(), end: now + c.timeout}
	watch.plan(now)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	stream := http.NewResponseController(w)
	events, on := watch.begin()
	for {
		for _, e := range events {
			_, _ = w.Write(append(encode(e), '\n'))
		}
		// An error of Flush is the end of the request's context.
		if stream.Flush() != nil || !on {
			return
		}
		if events, on = watch.more(r.Context()); !on && events == nil {
			return
		}
	}
}

// plan sets the time of the next bookmark.
func (w *watcher) plan(now time.Duration) {
	w.bookmark = min(now+bookmarkEvery, w.end-beforeEnd)
	if w.bookmark <= now || !w.bookmarks {
		w.bookmark = w.end + 1 // no more
	}
}

// begin returns the first events: all objects, if the client names no version from which to watch.
func (w *watcher) begin() (events []event, on bool) {
	s := w.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache.advance(s.config.Now())
	text := w.param("resourceVersion")
	version, err := strconv.ParseUint("0"+text, 10, 64)
	switch {
	case err != nil:
		s.config.Unsupported(cannot("a watch from the resourceVersion %q", text))
		return nil, false
	case version == 0:
		for _, o := range s.cache.objects.selected(w.call) {
			events = append(events, event{"ADDED", w.form(o)})
		}
		w.position = s.cache.revision
	case version < s.cache.floor:
		return []event{{"ERROR", failed(http.StatusGone, "Expired", nil, "too old resource version: %d (%d)", version, s.cache.floor)}}, false
	default:
		w.position = version
	}
	return events, true
}

// more waits for the next events. on is false once the watch has ended.
func (w *watcher) more(ctx context.Context) (events []event, on bool) {
	s := w.server
	for {
		s.mu.Lock()
		now := s.config.Now()
		s.cache.advance(now)
		late := w.position < s.cache.floor
		for _, c := range s.cache.after(w.position) {
			w.position = c.revision
			if e, found := w.event(c); found {
				events = append(events, e)
			}
		}
		if events == nil && now >= w.bookmark {
			events = append(events, event{"BOOKMARK", w.form(w.mark(s.cache.revision))})
			w.plan(now)
		}
		until := min(w.end, w.bookmark)
		if at, found := s.cache.next(); found {
			until = min(until, at)
		}
		if events == nil {
			s.cache.waiting = append(s.cache.waiting, w.waiter)
		}
		s.mu.Unlock()
		switch {
		case late || now >= w.end || ctx.Err() != nil:
			return nil, false
		case events != nil:
			return events, true
		}
		w.waiter.Wait(ctx, until-now)
	}
}

// event is what the client is told of a change, if it is about an object that it watches.
func (w *watcher) event(c change) (e event, found bool) {
	was, is := w.selects(c.before), w.selects(c.after)
	switch {
	case is && was:
		return event{"MODIFIED", w.form(c.after)}, true
	case is:
		return event{"ADDED", w.form(c.after)}, true
	case was:
		last := *c.before
		last.Metadata.ResourceVersion = strconv.FormatUint(c.revision, 10)
		return event{"DELETED", w.form(&last)}, true
	}
	return e, false
}

// mark is the object of a bookmark.
func (w *watcher) mark(revision uint64) *object {
	o := &object{Kind: w.kind.name, APIVersion: w.kind.apiVersion()}
	o.Metadata.ResourceVersion = strconv.FormatUint(max(revision, w.position), 10)
	if w.kind == leases {
		o.Spec = new(leaseSpec)
	}
	return o
}
