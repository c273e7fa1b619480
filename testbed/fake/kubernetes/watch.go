package kubernetes

import (
	"context"
	"net/http"
	"strconv"
	"time"
)

const (
	// defaultWatchTimeout applies if the client sets none. The real server uses up to
	// twice that.
	defaultWatchTimeout = 30 * time.Minute
	// A watch gets a bookmark every bookmarkEvery, and one beforeEnd before it ends.
	bookmarkEvery = time.Minute
	beforeEnd     = 2 * time.Second
)

// Waiter blocks one watch until it has something to do.
type Waiter interface {
	// Wait returns after d, or earlier if Wake is called or ctx is done.
	Wait(ctx context.Context, d time.Duration)
	// Wake ends a Wait early.
	Wake()
}

// channelWaiter is a Waiter that uses real time.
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
	position uint64 // the revision of the last change sent
	end      time.Duration
	bookmark time.Duration // when the next one is due
}

// serveWatch streams the events of a watch.
func (s *Server) serveWatch(w http.ResponseWriter, r *http.Request, c *call) {
	now := s.config.Now()
	if c.timeout == 0 {
		c.timeout = defaultWatchTimeout
	}
	watch := &watcher{call: c, server: s, waiter: s.config.NewWaiter(), end: now + c.timeout}
	watch.scheduleBookmark(now)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	stream := http.NewResponseController(w)
	events, open := watch.begin()
	for {
		for _, e := range events {
			_, _ = w.Write(append(encode(e), '\n'))
		}
		// Flush fails when the request's context is done.
		if stream.Flush() != nil || !open {
			return
		}
		events, open = watch.more(r.Context())
		if !open && events == nil {
			return
		}
	}
}

// scheduleBookmark sets the time of the next bookmark.
func (w *watcher) scheduleBookmark(now time.Duration) {
	w.bookmark = min(now+bookmarkEvery, w.end-beforeEnd)
	if w.bookmark <= now || !w.bookmarks {
		w.bookmark = w.end + 1 // no more
	}
}

// begin returns the initial events, which list all objects if the client gave no
// version.
func (w *watcher) begin() (events []event, open bool) {
	s := w.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache.advance(s.config.Now())
	text := w.param("resourceVersion")
	version, err := strconv.ParseUint("0"+text, 10, 64)
	switch {
	case err != nil:
		s.config.Unsupported(notSupported("a watch from the resourceVersion %q", text))
		return nil, false
	case version == 0:
		for _, o := range s.cache.objects.selected(w.call) {
			events = append(events, event{"ADDED", w.render(o)})
		}
		w.position = s.cache.revision
	case version < s.cache.oldest:
		return []event{{"ERROR", failed(http.StatusGone, "Expired", nil, "too old resource version: %d (%d)", version, s.cache.oldest)}}, false
	default:
		w.position = version
	}
	return events, true
}

// more waits for the next events. open is false once the watch has ended.
func (w *watcher) more(ctx context.Context) (events []event, open bool) {
	s := w.server
	for {
		s.mu.Lock()
		now := s.config.Now()
		s.cache.advance(now)
		late := w.position < s.cache.oldest
		for _, c := range s.cache.after(w.position) {
			w.position = c.revision
			if e, found := w.event(c); found {
				events = append(events, e)
			}
		}
		if events == nil && now >= w.bookmark {
			events = append(events, event{"BOOKMARK", w.render(w.bookmarkObject(s.cache.revision))})
			w.scheduleBookmark(now)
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

// event returns the event for a change, if the watch selects the object.
func (w *watcher) event(c change) (e event, found bool) {
	was, is := w.selects(c.before), w.selects(c.after)
	switch {
	case is && was:
		return event{"MODIFIED", w.render(c.after)}, true
	case is:
		return event{"ADDED", w.render(c.after)}, true
	case was:
		last := *c.before
		last.Metadata.ResourceVersion = strconv.FormatUint(c.revision, 10)
		return event{"DELETED", w.render(&last)}, true
	}
	return e, false
}

// bookmarkObject returns the object of a BOOKMARK event.
func (w *watcher) bookmarkObject(revision uint64) *object {
	o := &object{Kind: w.kind.name, APIVersion: w.kind.apiVersion()}
	o.Metadata.ResourceVersion = strconv.FormatUint(max(revision, w.position), 10)
	if w.kind == leases {
		o.Spec = new(leaseSpec)
	}
	return o
}
