package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/cache"

	"github.com/lockproof/lockproof/lock"
)

// denialGrace is how long a call that was allowed may be denied before the right counts as withdrawn.
const denialGrace = 30 * time.Second

// rights remembers which calls the server has allowed. A server that has just started answers 403
// until it has loaded the Roles, and 401 until it has loaded the service accounts, in the same
// words as for a user who has no such right.
type rights struct {
	mu sync.Mutex
	// allowed maps each call that was allowed to its *denials since then.
	allowed *cache.LRUExpireCache
	// lastAllowed is when any call was last allowed.
	lastAllowed time.Time
	// control is the last allowed request that is cheap and harmless to repeat, or nil.
	control *request
}

// call is what a Role can tell apart in a request.
type call struct{ verb, path, name, watch string }

func (r request) call() call {
	return call{r.verb, r.path, r.params["fieldSelector"], r.params["watch"]}
}

// isControl reports whether r reads one object or is a dry run.
func (r request) isControl() bool {
	return r.verb == http.MethodGet && len(r.params) == 0 && r.accept == "" || r.params["dryRun"] != ""
}

// denials is a series of denials of one call. The times are zero if it is empty.
type denials struct{ first, last time.Time }

// judge records the outcome err of r, and returns it. It makes a denial [lock.ErrUnavailable] if the
// call was allowed before, until the denials have lasted for denialGrace.
func (g *rights) judge(r request, err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if wasAllowed(err) {
		g.allowed.Add(r.call(), new(denials), cacheTTL)
		g.lastAllowed = now
		if r.isControl() {
			g.control = &r
		}
		return err
	}
	entry, known := g.allowed.Get(r.call())
	if !known || !isDenial(err) {
		return err
	}
	series := entry.(*denials)
	// A series that ended long ago, in a server that then worked, belongs to an earlier restart.
	if series.first.IsZero() || now.Sub(series.last) > denialGrace && g.lastAllowed.After(series.last) {
		series.first = now
	}
	series.last = now
	if now.Sub(series.first) < denialGrace {
		return doubted(err)
	}
	g.allowed.Remove(r.call())
	return err
}

func (g *rights) controlRequest() *request {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.control
}

// confirmed calls send, which sends r, and returns its error. A denial matches [lock.ErrRefused] only
// if a restart of the server does not explain it.
//
// A call that was never allowed, such as the first write of a waiter, is compared with the control
// request. If that fails too, the denial proves nothing. If it is allowed, the server may have
// become ready in between, so r is sent again. That is safe, because a denied request was not applied.
func (a *api) confirmed(ctx context.Context, r request, send func() error) error {
	err := a.rights.judge(r, send())
	control := a.rights.controlRequest()
	if !isDenial(err) || control == nil || control.call() == r.call() {
		return err
	}
	switch controlErr := a.rights.judge(*control, a.send(ctx, *control, nil)); {
	case wasAllowed(controlErr):
		return a.rights.judge(r, send())
	case errors.Is(controlErr, lock.ErrRefused):
		return err
	}
	return doubted(err)
}

// wasAllowed reports whether a request with the outcome err passed authorization.
func wasAllowed(err error) bool {
	code := statusCode(err)
	return err == nil || code == http.StatusNotFound || code == http.StatusConflict || code == http.StatusUnprocessableEntity
}

// isDenial reports whether err is a refusal with status 401 or 403, other than that of a namespace that
// is being deleted.
func isDenial(err error) bool {
	code := statusCode(err)
	return (code == http.StatusUnauthorized || code == http.StatusForbidden) && errors.Is(err, lock.ErrRefused) &&
		!apierrors.HasStatusCause(err, "NamespaceTerminating")
}

// doubted returns a denial as an error that is worth a retry.
func doubted(denial error) error {
	return fmt.Errorf("%w: the server may be restarting: %w", lock.ErrUnavailable, &apierrors.StatusError{ErrStatus: *apiStatus(denial)})
}
