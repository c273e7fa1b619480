//go:build sdk

package conformance_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	neturl "net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// dynamodbBehindProxy opens a store on the table through a proxy. The connection is already
// established.
func dynamodbBehindProxy(t *testing.T, table string) (*dynamodb.Store, *live.Proxy) {
	t.Helper()
	p := storetest.Proxy(t, strings.TrimPrefix(shared(t, "dynamodb").URL(), "http://"))
	return openDynamoDB(t, connectDynamoDB(t, p.Addr()), dynamodb.Config{Table: table}), p
}

// needLocalDynamoDB skips tests that need the server on plain TCP.
func needLocalDynamoDB(t *testing.T) {
	if !strings.HasPrefix(shared(t, "dynamodb").URL(), "http://") {
		t.Skip("cannot proxy " + shared(t, "dynamodb").URL())
	}
}

func TestDynamoDBLostReplyIsIndefinite(t *testing.T) {
	needLocalDynamoDB(t)
	direct, _, table := freshDynamoDB(t)
	proxied, proxy := dynamodbBehindProxy(t, table)
	done := proxy.TruncateReplyAfter(0)
	_, err := proxied.CompareAndSwap(t.Context(), "k", "", []byte("v"))
	if err == nil || lock.Definite(err) {
		t.Fatalf("a write whose reply was lost: %v", err)
	}
	<-done
	record, err := direct.Get(t.Context(), "k")
	if err != nil || string(record.Value) != "v" {
		t.Fatalf("it was not applied: %q, %v", record.Value, err)
	}
	// A resend conflicts with the first attempt, which is what a retrying SDK would
	// report.
	_, err = proxied.CompareAndSwap(t.Context(), "k", "", []byte("v"))
	var conflict *lock.ConflictError
	if !errors.As(err, &conflict) || conflict.Current.Revision != record.Revision {
		t.Fatalf("the second attempt: %v", err)
	}
	done = proxy.TruncateReplyAfter(0)
	if err := proxied.Delete(t.Context(), "k", record.Revision); err == nil || lock.Definite(err) {
		t.Fatalf("a delete whose reply was lost: %v", err)
	}
	<-done
	if _, err := direct.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatalf("it was not applied: %v", err)
	}
}

// throttling starts a proxy that rejects the first requests, as DynamoDB does when
// a table's capacity is exhausted.
func throttling(t *testing.T, first int64) (address string) {
	t.Helper()
	target, err := neturl.Parse(shared(t, "dynamodb").URL())
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	transport := &http.Transport{}
	forward.Transport = transport
	var calls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".DescribeTable") || calls.Add(1) > first {
			forward.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"__type":"com.amazonaws.dynamodb.v20120810#ProvisionedThroughputExceededException","message":"slow down"}`)
	}))
	t.Cleanup(func() {
		server.Close()
		transport.CloseIdleConnections()
	})
	return server.Listener.Addr().String()
}

func TestDynamoDBThrottlingIsDefiniteAndNotRetried(t *testing.T) {
	_, _, table := freshDynamoDB(t)
	store := openDynamoDB(t, connectDynamoDB(t, throttling(t, 1)), dynamodb.Config{Table: table})
	if _, err := store.CompareAndSwap(t.Context(), "k", "", []byte("v")); !errors.Is(err, lock.ErrUnavailable) || !strings.Contains(err.Error(), "slow down") {
		t.Fatalf("a throttled write: %v", err)
	}
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatalf("it was applied: %v", err)
	}
}

func TestDynamoDBAcquireSurvivesThrottling(t *testing.T) {
	_, _, table := freshDynamoDB(t)
	store := openDynamoDB(t, connectDynamoDB(t, throttling(t, 5)), dynamodb.Config{Table: table})
	c := storetest.Client(t, store, "c", lock.Config{TTL: 3 * time.Second, PollEvery: 10 * time.Millisecond})
	lease, err := c.Acquire(t.Context(), "l")
	if err != nil {
		t.Fatal(err)
	}
	if err := lease.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestDynamoDBDialErrorIsDefinite(t *testing.T) {
	needLocalDynamoDB(t)
	_, _, table := freshDynamoDB(t)
	proxied, proxy := dynamodbBehindProxy(t, table)
	proxy.RefuseDials()
	proxy.ResetAll()
	// The pool may still hold connections that were just reset, and a write to one is
	// indefinite. A few attempts use them up.
	for range 10 {
		if _, err := proxied.CompareAndSwap(t.Context(), "k", "", nil); errors.Is(err, lock.ErrUnavailable) {
			return
		} else if lock.Definite(err) {
			t.Fatal(err)
		}
	}
	t.Fatal("no write failed with ErrUnavailable")
}
