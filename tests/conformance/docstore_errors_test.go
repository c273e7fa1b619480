//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	neturl "net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"go.uber.org/goleak"
	gocloud "gocloud.dev/docstore"
	awsdynamodb "gocloud.dev/docstore/awsdynamodb/v2"
	"gocloud.dev/docstore/gcpfirestore"

	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// interceptor adapts a function to an AWS SDK interceptor.
type interceptor func(input any) error

func (f interceptor) BeforeSerialization(_ context.Context, in *smithyhttp.InterceptorContext) error {
	return f(in.Input)
}

var errIndefinite = errors.New("indefinite")

// errorProxy forwards requests to DynamoDB, or responds with a configured error.
type errorProxy struct {
	url    string
	status atomic.Int64 // 0 to forward
	code   atomic.Value // string
	reads  atomic.Bool  // whether reads fail too
}

func (p *errorProxy) failWith(status int64, code string, reads bool) {
	p.code.Store(code)
	p.reads.Store(reads)
	p.status.Store(status)
}

func startErrorProxy(t *testing.T) *errorProxy {
	t.Helper()
	target, err := neturl.Parse(shared(t, "dynamodb").URL())
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	transport := &http.Transport{}
	forward.Transport = transport
	p := &errorProxy{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		read := strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".BatchGetItem")
		status := int(p.status.Load())
		if status == 0 || read && !p.reads.Load() {
			forward.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, fmt.Sprintf(`{"__type":"com.amazonaws.dynamodb.v20120810#%s","message":"says the server"}`, p.code.Load()))
	}))
	t.Cleanup(func() {
		server.Close()
		transport.CloseIdleConnections()
	})
	p.url = strings.TrimPrefix(server.URL, "http://")
	return p
}

func TestDocstoreDynamoDBErrorsAreClassified(t *testing.T) {
	table := makeDocstoreTable(t, "")
	p := startErrorProxy(t)
	client, closeIdle := shared(t, "dynamodb").DynamoDB(p.url)
	t.Cleanup(closeIdle)
	client = sdk.New(client.Options(), func(o *sdk.Options) { // two attempts, with a short backoff
		o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) { o.MaxAttempts, o.MaxBackoff = 2, time.Millisecond })
	})
	coll, err := awsdynamodb.OpenCollection(client, table, "ID", "", nil)
	store := openDocstore(t, closeCollectionAfter(t, coll, err), onDynamoDB().config)
	revision, err := store.CompareAndSwap(t.Context(), "k", "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		status int64
		code   string
		write  error
		read   error
	}{
		{400, "ProvisionedThroughputExceededException", errIndefinite, lock.ErrUnavailable},
		{400, "ThrottlingException", errIndefinite, errIndefinite},
		{400, "ValidationException", lock.ErrRefused, lock.ErrRefused},
		{400, "AccessDeniedException", lock.ErrRefused, lock.ErrRefused},
		{400, "UnrecognizedClientException", lock.ErrRefused, lock.ErrRefused},
		{400, "ResourceNotFoundException", lock.ErrRefused, lock.ErrRefused},
		{400, "TransactionConflictException", errIndefinite, errIndefinite},
		{500, "InternalServerError", errIndefinite, errIndefinite},
		{503, "ServiceUnavailable", errIndefinite, errIndefinite},
	} {
		t.Run(c.code, func(t *testing.T) {
			p.failWith(c.status, c.code, true)
			defer p.failWith(0, "", false)
			_, createErr := store.CompareAndSwap(t.Context(), "new", "", []byte("v"))
			expect(t, "create", createErr, c.write)
			_, updateErr := store.CompareAndSwap(t.Context(), "k", revision, []byte("v"))
			expect(t, "update", updateErr, c.write)
			expect(t, "delete", store.Delete(t.Context(), "k", revision), c.write)
			_, readErr := store.Get(t.Context(), "k")
			expect(t, "read", readErr, c.read)
		})
	}
}

func expect(t *testing.T, what string, err, want error) {
	t.Helper()
	switch {
	case err == nil:
		t.Errorf("%s: no error", what)
	case want == errIndefinite && lock.Definite(err):
		t.Errorf("%s: want an indefinite error, got %v", what, err)
	case want != errIndefinite && !errors.Is(err, want):
		t.Errorf("%s: want %q, got %v", what, want, err)
	}
}

// A failed condition is definite even if the current record cannot be read.
func TestDocstoreConflictSurvivesFailedRead(t *testing.T) {
	table := makeDocstoreTable(t, "")
	p := startErrorProxy(t)
	coll := dynamoCollection(t, p.url, table, "")
	failing := onDynamoDB().config
	var broken atomic.Bool
	failing.BeforeRead = func(func(any) bool) error {
		if broken.Load() {
			return errors.New("no reads today")
		}
		return nil
	}
	store := openDocstore(t, coll, failing)
	if _, err := store.CompareAndSwap(t.Context(), "k", "", []byte("v")); err != nil {
		t.Fatal(err)
	}
	broken.Store(true)
	_, err := store.CompareAndSwap(t.Context(), "k", "", []byte("v"))
	if !errors.Is(err, lock.ErrConflict) || !strings.Contains(err.Error(), "no reads today") {
		t.Errorf("got %v", err)
	}
}

// The first step of a delete commits it. The leftover tombstone is harmless.
func TestDocstoreDeleteSucceedsIfTombstoneStays(t *testing.T) {
	table := makeDocstoreTable(t, "")
	client, closeIdle := shared(t, "dynamodb").DynamoDB("")
	t.Cleanup(closeIdle)
	var broken atomic.Bool
	client = sdk.New(client.Options(), func(o *sdk.Options) {
		o.Interceptors.AddBeforeSerialization(interceptor(func(input any) error {
			if _, ok := input.(*sdk.DeleteItemInput); ok && broken.Load() {
				return errors.New("no deletes today")
			}
			return nil
		}))
	})
	coll, err := awsdynamodb.OpenCollection(client, table, "ID", "", nil)
	store := openDocstore(t, closeCollectionAfter(t, coll, err), onDynamoDB().config)
	revision, err := store.CompareAndSwap(t.Context(), "k", "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	broken.Store(true)
	if err := store.Delete(t.Context(), "k", revision); err != nil {
		t.Fatal(err)
	}
	if err := coll.Get(t.Context(), map[string]any{"ID": "k"}); err != nil {
		t.Fatal("the second step should have failed, but the document is gone:", err)
	}
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
	if _, err := store.CompareAndSwap(t.Context(), "k", "", []byte("again")); err != nil {
		t.Error(err)
	}
}

func TestDocstoreCanceledContextSendsNothing(t *testing.T) {
	forEachDriver(t, func(t *testing.T, d docstoreDriver) {
		store := openDocstore(t, d.fresh(t)(t, ""), d.config)
		ended, cancel := context.WithCancelCause(t.Context())
		cancel(fmt.Errorf("elsewhere: %w", lock.ErrConflict))
		_, getErr := store.Get(ended, "k")
		_, createErr := store.CompareAndSwap(ended, "k", "", nil)
		for _, err := range []error{getErr, createErr, store.Delete(ended, "k", "r")} {
			if !errors.Is(err, lock.ErrUnavailable) && !errors.Is(err, lock.ErrConflict) || !strings.Contains(err.Error(), "elsewhere") {
				t.Error(err)
			}
		}
		if errors.Is(createErr, lock.ErrConflict) {
			t.Errorf("the write's error has the class of the context cause: %v", createErr)
		}
	})
}

func TestDocstoreNoGoroutineLeak(t *testing.T) {
	before := goleak.IgnoreCurrent()
	coll := inMemory(t, "ID", nil)
	store := openDocstore(t, coll, docstore.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	if _, err := store.CompareAndSwap(ctx, "k", "", nil); err != nil {
		t.Error(err)
	}
	cancel()
	goleak.VerifyNone(t, before)
}

// docstoreBehindProxy opens one store directly and one through a proxy.
func docstoreBehindProxy(t *testing.T, d docstoreDriver) (direct, proxied *docstore.Store, p *live.Proxy) {
	t.Helper()
	opener := d.fresh(t)
	if d.address(t) == "" {
		t.Skip("the driver has no network connection")
	}
	p = storetest.Proxy(t, d.address(t))
	return openDocstore(t, opener(t, ""), d.config), openDocstore(t, opener(t, p.Addr()), d.config), p
}

// Firestore's client may retry the write, which then conflicts with its first attempt; the
// Version field reveals that. With or without a retry, the error must not be definite.
func TestDocstoreLostReplyIsNotConflict(t *testing.T) {
	forEachDriver(t, func(t *testing.T, d docstoreDriver) {
		direct, proxied, proxy := docstoreBehindProxy(t, d)
		var revision lock.Revision
		for round, write := range []func() (lock.Revision, error){
			func() (lock.Revision, error) { return proxied.CompareAndSwap(t.Context(), "k", "", []byte("0")) },
			func() (lock.Revision, error) { return proxied.CompareAndSwap(t.Context(), "k", revision, []byte("1")) },
			func() (lock.Revision, error) { return "", proxied.Delete(t.Context(), "k", revision) },
		} {
			done := proxy.TruncateReplyAfter(0)
			got, err := write()
			t.Logf("write %d: %v", round, err)
			if err != nil && lock.Definite(err) {
				t.Fatalf("write %d: %v", round, err)
			}
			<-done
			record, readErr := direct.Get(t.Context(), "k")
			if round == 2 {
				if !errors.Is(readErr, lock.ErrNotFound) {
					t.Errorf("after the delete: %q, %v", record.Value, readErr)
				}
				return
			}
			if readErr != nil || string(record.Value) != fmt.Sprint(round) || err == nil && record.Revision != got {
				t.Fatalf("after write %d: %q at %q, %v; the write returned %q", round, record.Value, record.Revision, readErr, got)
			}
			revision = record.Revision
		}
	})
}

// Without retries the write stays in doubt. On DynamoDB that needs no setting.
func TestDocstoreLostReplyWithoutRetriesIsIndefinite(t *testing.T) {
	// Over HTTP/2 the first byte from the server may be a control frame, so the
	// connection may be cut before the write is applied.
	const overHTTP2 = true
	lost := func(t *testing.T, coll *gocloud.Collection, config docstore.Config, proxy *live.Proxy, http2 bool) {
		proxied := openDocstore(t, coll, config)
		done := proxy.TruncateReplyAfter(0)
		_, err := proxied.CompareAndSwap(t.Context(), "k", "", []byte("v"))
		if err == nil || lock.Definite(err) {
			t.Errorf("a write whose reply was lost: %v", err)
		}
		<-done
		record, err := proxied.Get(t.Context(), "k")
		if http2 && errors.Is(err, lock.ErrNotFound) {
			return
		}
		if err != nil || string(record.Value) != "v" {
			t.Errorf("afterwards: %q, %v", record.Value, err)
		}
	}
	t.Run("awsdynamodb", func(t *testing.T) {
		d, table := onDynamoDB(), makeDocstoreTable(t, "")
		proxy := storetest.Proxy(t, d.address(t))
		client, closeIdle := shared(t, "dynamodb").DynamoDB(proxy.Addr())
		t.Cleanup(closeIdle)
		coll, err := awsdynamodb.OpenCollection(client, table, "ID", "", nil)
		lost(t, closeCollectionAfter(t, coll, err), d.config, proxy, !overHTTP2)
	})
	t.Run("gcpfirestore", func(t *testing.T) {
		d := onFirestore()
		d.fresh(t) // skips where there is no emulator
		proxy := storetest.Proxy(t, d.address(t))
		client := firestoreClient(t, proxy.Addr())
		client.CallOptions.Commit = nil
		coll, err := gcpfirestore.OpenCollection(client, gcpfirestore.CollectionResourceID("lockproof", "once-"+rand.Text()), "ID", nil)
		lost(t, closeCollectionAfter(t, coll, err), d.config, proxy, overHTTP2)
	})
}
