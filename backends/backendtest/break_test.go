package backendtest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

var statuses = map[int]error{http.StatusNotFound: lock.ErrNotFound, http.StatusConflict: lock.ErrConflict}

// serve serves a store in memory over HTTP, and returns the address. Each reply has the revision on its first line.
func serve(t *testing.T, habits habits) string {
	store := memory.New()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, key, old := context.Background(), r.URL.Query().Get("key"), lock.Revision(r.URL.Query().Get("old"))
		value, err := io.ReadAll(r.Body)
		if err != nil && !habits.storesPart {
			return
		}
		var record lock.Record
		switch r.Method {
		case http.MethodGet:
			record, err = store.Get(ctx, key)
		case http.MethodPut:
			record.Revision, err = store.CompareAndSwap(ctx, key, old, value)
		default:
			err = store.Delete(ctx, key, old)
		}
		for status, definite := range statuses {
			if errors.Is(err, definite) {
				w.WriteHeader(status)
			}
		}
		fmt.Fprintf(w, "%s\n%s", record.Revision, record.Value)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// habits say how an httpStore differs from the plainest correct one.
type habits struct {
	// onBreak decides the result of a request that has got no whole reply.
	onBreak     func(r *exchange) (lock.Record, error)
	readsFirst  bool          // a write first checks its condition with a Get
	timeout     time.Duration // of the HTTP client
	endlessBody bool          // the body of a reply is read without the context
	storesPart  bool          // the server stores a value that was cut short
	bypasses    bool          // the client ignores the address that it is given
}

// An httpStore is a client of serve.
type httpStore struct {
	habits
	client  *http.Client
	address string
}

// An exchange is a request of an httpStore, and what has become of it.
type exchange struct {
	store       httpStore
	ctx         context.Context
	method, key string
	old         lock.Revision
	value       []byte
	inBody      bool // the header of the reply has arrived
	err         error
}

func (r *exchange) send() (lock.Record, error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.ctx))
	defer cancel()
	forgetContext := context.AfterFunc(r.ctx, cancel)
	defer forgetContext()
	query := url.Values{"key": {r.key}, "old": {string(r.old)}}
	request, _ := http.NewRequestWithContext(ctx, r.method, "http://"+r.store.address+"?"+query.Encode(), bytes.NewReader(r.value))
	reply, err := r.store.client.Do(request)
	if err != nil {
		return lock.Record{}, err
	}
	defer reply.Body.Close()
	if r.store.endlessBody {
		forgetContext()
	}
	r.inBody = true
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		return lock.Record{}, err
	}
	revision, value, _ := bytes.Cut(body, []byte("\n"))
	return lock.Record{Revision: lock.Revision(revision), Value: value}, statuses[reply.StatusCode]
}

// read reads the key of r, once.
func (r *exchange) read() (lock.Record, error) {
	return (&exchange{store: r.store, ctx: r.ctx, method: http.MethodGet, key: r.key}).send()
}

func (s httpStore) call(ctx context.Context, method, key string, old lock.Revision, value []byte) (lock.Record, error) {
	r := &exchange{store: s, ctx: ctx, method: method, key: key, old: old, value: value}
	if s.readsFirst && method != http.MethodGet {
		switch current, err := r.read(); {
		case err != nil && !errors.Is(err, lock.ErrNotFound):
			return lock.Record{}, lock.ErrUnavailable // true, because the write has not been sent
		case current.Revision != old:
			return lock.Record{}, lock.ErrConflict
		}
	}
	record, err := r.send()
	if err == nil || lock.Definite(err) || s.onBreak == nil {
		return record, err
	}
	r.err = err
	return s.onBreak(r)
}

func (s httpStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.call(ctx, http.MethodGet, key, "", nil)
}

func (s httpStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	record, err := s.call(ctx, http.MethodPut, key, old, value)
	return record.Revision, err
}

func (s httpStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := s.call(ctx, http.MethodDelete, key, old, nil)
	return err
}

// runOn runs one case on an httpStore with the given habits.
func runOn(t *testing.T, h habits, name string) error {
	server := serve(t, h)
	open := func(_ context.Context, address string) (lock.Store, func(), error) {
		if h.bypasses {
			address = server
		}
		client := &http.Client{Transport: new(http.Transport), Timeout: h.timeout}
		return httpStore{h, client, address}, client.CloseIdleConnections, nil
	}
	direct, closeStore, _ := open(t.Context(), server)
	defer closeStore()
	return caseNamed(t, name, backendtest.ExtendedCases(server, open)...).Run(t.Context(), direct, backendtest.Options{})
}

// says returns the habit of reporting result for a broken request of which when is true.
func says(result error, when func(*exchange) bool) habits {
	return habits{onBreak: func(r *exchange) (lock.Record, error) {
		if when(r) {
			return lock.Record{}, result
		}
		return lock.Record{}, r.err
	}}
}

func is(err error) func(*exchange) bool {
	return func(r *exchange) bool { return errors.Is(r.err, err) }
}

func uses(method string) func(*exchange) bool {
	return func(r *exchange) bool { return r.method == method }
}

// onBreakOf returns the habit of calling f for a broken request with the given method.
func onBreakOf(method string, f func(*exchange) (lock.Record, error)) habits {
	return habits{onBreak: func(r *exchange) (lock.Record, error) {
		if r.method != method {
			return lock.Record{}, r.err
		}
		return f(r)
	}}
}

func (h habits) readingFirst() habits {
	h.readsFirst = true
	return h
}

// trustsValue takes a write for its own if the key has its value.
func trustsValue(r *exchange) (lock.Record, error) {
	if current, err := r.read(); err == nil && bytes.Equal(current.Value, r.value) {
		return current, nil
	}
	return lock.Record{}, r.err
}

// Words of the sentences that the bugs break.
const (
	proof        = "unless it can prove"
	confirmation = "confirmed that very write"
)

var clientBugs = []struct {
	name, caughtBy, quotes string
	habits                 habits
	slow                   bool
}{
	{name: "reset is unavailable", caughtBy: "reply-lost", quotes: proof, habits: says(lock.ErrUnavailable, is(syscall.ECONNRESET))},
	{name: "EOF is unavailable", caughtBy: "reply-lost", quotes: proof, habits: says(lock.ErrUnavailable, is(io.EOF))},
	{name: "EOF is unavailable, after a read", caughtBy: "reply-lost", quotes: proof,
		habits: says(lock.ErrUnavailable, is(io.EOF)).readingFirst()},
	{name: "deadline is unavailable", caughtBy: "reply-lost", quotes: proof,
		habits: says(lock.ErrUnavailable, func(r *exchange) bool { return r.ctx.Err() != nil })},
	{name: "broken Delete is unavailable", caughtBy: "reply-lost", quotes: proof, habits: says(lock.ErrUnavailable, uses(http.MethodDelete))},
	{name: "broken create is unavailable", caughtBy: "reply-lost", quotes: proof,
		habits: says(lock.ErrUnavailable, func(r *exchange) bool { return r.old == "" })},
	{name: "broken write is a conflict", caughtBy: "reply-lost", quotes: proof, habits: says(lock.ErrConflict, uses(http.MethodPut))},
	{name: "three broken attempts are unavailable", caughtBy: "reply-lost", quotes: proof,
		habits: onBreakOf(http.MethodPut, func(r *exchange) (lock.Record, error) {
			for range 2 {
				if record, err := r.send(); err == nil || lock.Definite(err) || r.ctx.Err() != nil {
					return record, err
				}
			}
			return lock.Record{}, lock.ErrUnavailable
		})},
	{name: "malformed reply is unavailable", caughtBy: "reply-cut-at-start", quotes: proof,
		habits: says(lock.ErrUnavailable, func(r *exchange) bool { return strings.Contains(r.err.Error(), "malformed") })},
	{name: "reset header is unavailable", caughtBy: "reply-cut-in-half", quotes: proof,
		habits: says(lock.ErrUnavailable, func(r *exchange) bool { return !r.inBody })},
	{name: "short body is unavailable", caughtBy: "reply-cut-at-end", quotes: proof,
		habits: says(lock.ErrUnavailable, func(r *exchange) bool { return r.inBody })},
	{name: "short body is no key", caughtBy: "reply-cut-at-end", quotes: "Get returns the current version",
		habits: says(lock.ErrNotFound, func(r *exchange) bool { return r.inBody && r.method == http.MethodGet })},
	{name: "any header confirms a Delete", caughtBy: "reply-cut-at-end", quotes: confirmation,
		habits: says(nil, func(r *exchange) bool { return r.inBody && r.method == http.MethodDelete })},
	{name: "unchanged key is unavailable", caughtBy: "request-delayed", quotes: proof,
		habits: onBreakOf(http.MethodPut, func(r *exchange) (lock.Record, error) {
			if current, err := r.read(); err == nil && current.Revision == r.old {
				return lock.Record{}, lock.ErrUnavailable
			}
			return lock.Record{}, r.err
		})},
	{name: "own value is a confirmation", caughtBy: "reply-lost", quotes: confirmation, habits: onBreakOf(http.MethodPut, trustsValue)},
	{name: "own value is a confirmation, after a read", caughtBy: "request-delayed", quotes: confirmation,
		habits: onBreakOf(http.MethodPut, trustsValue).readingFirst()},
	{name: "missing key confirms a second Delete", caughtBy: "reply-lost", quotes: confirmation,
		habits: onBreakOf(http.MethodDelete, func(r *exchange) (lock.Record, error) {
			if _, err := r.send(); !errors.Is(err, lock.ErrNotFound) {
				return lock.Record{}, err
			}
			return lock.Record{}, nil
		})},
	{name: "retries with a new condition", caughtBy: "request-delayed", quotes: "the original condition",
		habits: onBreakOf(http.MethodPut, func(r *exchange) (lock.Record, error) {
			current, _ := r.read()
			r.old = current.Revision
			return r.send()
		})},
	{name: "server stores a part", caughtBy: "request-cut", quotes: "exactly as it was written", habits: habits{storesPart: true}},
	{name: "refused connection is final", caughtBy: "idle-connection-broken", quotes: "a retry will not help",
		habits: says(lock.ErrRefused, is(syscall.ECONNREFUSED))},
	{name: "refused connection is a conflict", caughtBy: "idle-connection-broken", quotes: "did not have the given revision",
		habits: says(lock.ErrConflict, is(syscall.ECONNREFUSED))},
	{name: "reads the body without a context", caughtBy: "reply-cut-at-end", quotes: "must return soon", habits: habits{endlessBody: true}, slow: true},
	{name: "own timeout is unavailable", caughtBy: "long-deadline", quotes: proof, slow: true, habits: habits{timeout: 5 * time.Second,
		onBreak: says(lock.ErrUnavailable, is(context.DeadlineExceeded)).onBreak}},
}

func TestBrokenConnectionsCatchBugs(t *testing.T) {
	t.Parallel()
	for _, b := range clientBugs {
		t.Run(b.name, func(t *testing.T) {
			if b.slow {
				slow.Test(t)
			}
			t.Parallel()
			wantQuote(t, runOn(t, b.habits, b.caughtBy), b.quotes)
		})
	}
}

// The contract allows a store to send a write again, and to report the answer to the second copy.
func TestBrokenConnectionsPassCorrectStores(t *testing.T) {
	t.Parallel()
	retries := habits{onBreak: func(r *exchange) (lock.Record, error) {
		record, err := r.send()
		if errors.Is(err, syscall.ECONNREFUSED) {
			err = lock.ErrUnavailable
		}
		return record, err
	}}
	stores := map[string]habits{"retries": retries}
	if slow.Enabled() {
		stores["plain"], stores["reads first"] = habits{}, retries.readingFirst()
	}
	for name, h := range stores {
		for _, c := range backendtest.ExtendedCases("host:1", nil) {
			t.Run(name+"/"+c.Name, func(t *testing.T) {
				if c.Waits > time.Second {
					slow.Test(t)
				}
				t.Parallel()
				if err := runOn(t, h, c.Name); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// A store that no fault can reach must not pass, but has broken no sentence of the contract.
func TestBypassFails(t *testing.T) {
	err := runOn(t, habits{bypasses: true}, "reply-lost")
	if err == nil || !strings.Contains(err.Error(), "no fault can reach it") || strings.Contains(err.Error(), "The contract") {
		t.Error(err)
	}
}
