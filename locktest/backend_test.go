package locktest_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest"
)

// A message is a request to the server of an httpStore, or its reply.
type message struct {
	Key string
	lock.Record
}

var statuses = map[error]int{
	lock.ErrNotFound: http.StatusNotFound, lock.ErrConflict: http.StatusPreconditionFailed, lock.ErrRefused: http.StatusBadRequest,
}

// serveStore serves a store in memory over HTTP, and returns the address.
func serveStore(t *testing.T) string {
	store := memory.New()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m message
		err := json.NewDecoder(r.Body).Decode(&m)
		switch {
		case err != nil:
		case r.URL.Path == "/get":
			m.Record, err = store.Get(r.Context(), m.Key)
		case r.URL.Path == "/swap":
			m.Revision, err = store.CompareAndSwap(r.Context(), m.Key, m.Revision, m.Value)
		default:
			err = store.Delete(r.Context(), m.Key, m.Revision)
		}
		if err == nil {
			_ = json.NewEncoder(w).Encode(m)
			return
		}
		code := http.StatusInternalServerError
		for definite, status := range statuses {
			if errors.Is(err, definite) {
				code = status
			}
		}
		w.WriteHeader(code)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// An httpStore is a client of serveStore. bug names its mistake, if it has one.
type httpStore struct {
	client       *http.Client
	address, bug string
}

func testHTTPStore(t *testing.T, bug string, options ...locktest.Option) {
	server := serveStore(t)
	locktest.Backend(t, server, func(_ context.Context, address string) (lock.Store, error) {
		if bug == "bypasses the proxy" {
			address = server
		}
		return httpStore{&http.Client{Transport: new(http.Transport)}, address, bug}, nil
	}, options...)
}

func (s httpStore) Close() { s.client.CloseIdleConnections() }

func (s httpStore) send(ctx context.Context, path string, m message) (lock.Record, error) {
	body, _ := json.Marshal(m)
	if !utf8.ValidString(m.Key) { // JSON would change it
		return lock.Record{}, lock.ErrRefused
	}
	if ctx.Err() != nil {
		return lock.Record{}, lock.CauseOf(ctx)
	}
	requestCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	request, _ := http.NewRequestWithContext(requestCtx, http.MethodPost, "http://"+s.address+path, bytes.NewReader(body))
	reply, err := s.client.Do(request)
	if err != nil {
		return lock.Record{}, errors.Join(errors.New(err.Error()), ctx.Err())
	}
	defer reply.Body.Close()
	for definite, status := range statuses {
		if reply.StatusCode == status {
			return lock.Record{}, definite
		}
	}
	var answer message
	text, err := io.ReadAll(reply.Body)
	if err := cmp.Or(err, json.Unmarshal(text, &answer)); err != nil {
		return lock.Record{}, errors.Join(errors.New(err.Error()), ctx.Err())
	}
	return answer.Record, nil
}

func (s httpStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.send(ctx, "/get", message{Key: key})
}

func (s httpStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if s.bug == "ignores the revision" {
		current, _ := s.Get(ctx, key)
		old = current.Revision
	}
	r, err := s.send(ctx, "/swap", message{key, lock.Record{Revision: old, Value: value}})
	if s.bug == "assumes its write" && err != nil && !lock.Definite(err) {
		if current, failure := s.Get(ctx, key); failure == nil && current.Revision != old {
			return current.Revision, nil
		}
	}
	if s.bug == "expires its keys" && err == nil {
		err = s.Delete(ctx, key, r.Revision)
	}
	return r.Revision, err
}

func (s httpStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := s.send(ctx, "/delete", message{key, lock.Record{Revision: old}})
	return err
}

func TestBackendStopsAtTheContract(t *testing.T) {
	out := child(t, "store: ignores the revision")
	if !strings.Contains(out, "--- FAIL: TestChild/contract/") || !strings.Contains(out, "TestChild: testing the contract") ||
		strings.Contains(out, "probing") {
		t.Error(out)
	}
}

func TestBackendQuotesTheContract(t *testing.T) {
	out := child(t, "store: assumes its write", "-test.run=^TestChild$/^contract$/^reply-lost$")
	if !strings.Contains(strings.Join(strings.Fields(out), " "), "may return nil only if the server has confirmed that very write") {
		t.Error(out)
	}
	for line := range strings.Lines(out) {
		if len(line) > 80+len("\n") {
			t.Errorf("the line is too long: %s", line)
		}
	}
}

func TestBackendNoticesExpiry(t *testing.T) {
	out := child(t, "store: expires its keys", "-test.skip=/^(contract|probe|none|all)$")
	source, err := os.ReadFile("../lock/store.go")
	if err != nil {
		t.Fatal(err)
	}
	const sentence = "Only Delete may remove a key, so the store must not expire or evict any."
	for _, text := range []string{out, string(source)} {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), sentence) {
			t.Errorf("want %q in:\n%s", sentence, text)
		}
	}
}

// The probes also find this bug, which takes a broken connection and a second client.
func TestBackendProbesOwnRequests(t *testing.T) {
	slow.Test(t)
	out := child(t, "store: assumes its write", "-test.skip=/^contract$")
	if !strings.Contains(out, "--- FAIL: TestChild/probe") || !strings.Contains(out, "POST /swap") {
		t.Error(out)
	}
}

func TestBackendNoticesBypass(t *testing.T) {
	slow.Test(t)
	out := child(t, "store: bypasses the proxy", "-test.skip=/^(contract|probe|none)$")
	if !strings.Contains(out, "without a request to the client's proxy") {
		t.Error(out)
	}
}

func TestBackendPassesCorrectStore(t *testing.T) {
	slow.Test(t)
	testHTTPStore(t, "")
}

func TestBackendWithoutNetwork(t *testing.T) {
	slow.Test(t)
	store := memory.New()
	open := func(context.Context, string) (lock.Store, error) { return store, nil }
	locktest.Backend(t, "", open, locktest.Duration(2*time.Second))
}
