//go:build sdk

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/lock"
)

// gate is an API server whose Lease "k" is always at revision 1, and which denies requests on demand.
type gate struct {
	mu     sync.Mutex
	status int
	denies func(*http.Request) bool
}

func all(*http.Request) bool  { return true }
func none(*http.Request) bool { return false }

func method(name string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Method == name }
}

func (g *gate) deny(status int, denies func(*http.Request) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.status, g.denies = status, denies
}

func (g *gate) RoundTrip(r *http.Request) (*http.Response, error) {
	const lease = `{"metadata":{"name":"k","uid":"u","resourceVersion":"1","annotations":{"lockproof.dev/lock":"\"k\"","lockproof.dev/record":"v"}}}`
	g.mu.Lock()
	status, denied := g.status, g.denies(r)
	g.mu.Unlock()
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", typeJSON)
	switch query := r.URL.Query(); {
	case denied:
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","code":%d,"message":"User \"u\" cannot do resource \"leases\""}`, status)
	case query.Has("watch"):
		select {
		case <-time.After(watchTimeout):
		case <-r.Context().Done():
		}
	case query.Has("fieldSelector"):
		fmt.Fprintf(w, `{"metadata":{"resourceVersion":"1"},"items":[%s]}`, lease)
	default:
		_, _ = io.WriteString(w, lease)
	}
	return w.Result(), nil
}

// withGate runs test in a bubble, with a Store that has read the key "k".
func withGate(t *testing.T, test func(*testing.T, *gate, *Store)) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{denies: none}
		s, err := Open(t.Context(), &rest.Config{Host: "http://nowhere.invalid", Transport: g}, Config{Namespace: "n"})
		want(t, "Open", err, nil)
		defer s.Close()
		want(t, "the first read", read(t, s), nil)
		test(t, g, s)
	})
}

func read(t *testing.T, s *Store) error {
	_, err := s.Get(t.Context(), "k")
	return err
}

func update(t *testing.T, s *Store) error {
	_, err := s.CompareAndSwap(t.Context(), "k", "1", nil)
	return err
}

func want(t *testing.T, what string, err, class error) {
	t.Helper()
	if !errors.Is(err, class) || errors.Is(err, lock.ErrRefused) && errors.Is(err, lock.ErrUnavailable) {
		t.Fatalf("%s: got %v, want %v", what, err, class)
	}
}

func TestDenialOfAllowedCallIsTransientForAWhile(t *testing.T) {
	for _, status := range []int{http.StatusUnauthorized, http.StatusForbidden} {
		for _, withdrawn := range []func(*http.Request) bool{all, method(http.MethodPut)} {
			withGate(t, func(t *testing.T, g *gate, s *Store) {
				want(t, "before", update(t, s), nil)
				g.deny(status, withdrawn)
				for range denialGrace / time.Second {
					want(t, "during the grace", update(t, s), lock.ErrUnavailable)
					_ = read(t, s)
					time.Sleep(time.Second)
				}
				_ = read(t, s)
				for range 2 {
					want(t, "after the grace", update(t, s), lock.ErrRefused)
				}
				g.deny(0, none)
				want(t, "with the right again", update(t, s), nil)
			})
		}
	}
}

func TestEachRestartHasItsOwnGrace(t *testing.T) {
	withGate(t, func(t *testing.T, g *gate, s *Store) {
		want(t, "before", update(t, s), nil)
		for range 3 {
			g.deny(http.StatusForbidden, all)
			want(t, "during a restart", update(t, s), lock.ErrUnavailable)
			time.Sleep(time.Second)
			g.deny(0, none)
			want(t, "after it", read(t, s), nil)
			time.Sleep(time.Hour)
		}
	})
}

func TestDenialOfNewCall(t *testing.T) {
	withGate(t, func(t *testing.T, g *gate, s *Store) {
		g.deny(http.StatusForbidden, all)
		want(t, "during a restart", update(t, s), lock.ErrUnavailable)
		want(t, "a delete during a restart", s.Delete(t.Context(), "k", "1"), lock.ErrUnavailable)
		g.deny(http.StatusForbidden, method(http.MethodPut))
		want(t, "without the right", update(t, s), lock.ErrRefused)
		requests := 0
		g.deny(http.StatusForbidden, func(*http.Request) bool { requests++; return requests == 1 })
		want(t, "at the very end of a restart", update(t, s), nil)
	})
}

func TestWaitOutlastsRestartButNotWithdrawal(t *testing.T) {
	for _, watching := range []bool{false, true} {
		withGate(t, func(t *testing.T, g *gate, s *Store) {
			if !watching {
				g.deny(http.StatusForbidden, all)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			done := make(chan error, 1)
			go func() {
				_, err := s.Wait(ctx, "k", "1")
				done <- err
			}()
			time.Sleep(time.Second)
			g.deny(http.StatusForbidden, all)
			time.Sleep(denialGrace / 2)
			g.deny(0, none)
			time.Sleep(2 * denialGrace)
			if len(done) > 0 {
				t.Fatal("the restart ended the wait:", <-done)
			}
			g.deny(http.StatusForbidden, all)
			want(t, "without rights", <-done, lock.ErrRefused)
		})
	}
}
