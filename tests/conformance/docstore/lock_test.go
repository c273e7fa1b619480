package docstore_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	gocloud "gocloud.dev/docstore"
	awsdynamodb "gocloud.dev/docstore/awsdynamodb/v2"
	"gocloud.dev/docstore/gcpfirestore"

	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// behindProxy opens one store directly and one through a proxy.
func behindProxy(t *testing.T, d driver) (direct, proxied *docstore.Store, p *live.Proxy) {
	t.Helper()
	opener := d.fresh(t)
	if d.address() == "" {
		t.Skip("the driver has no network connection")
	}
	p = storetest.Proxy(t, d.address())
	return open(t, opener(t, ""), d.config), open(t, opener(t, p.Addr()), d.config), p
}

// The AWS SDK retries the write, which conflicts with its first attempt; the
// Version field reveals that. Firestore's client may or may not retry. In neither
// case may the error be definite.
func TestLostReplyIsNotConflict(t *testing.T) {
	forEachDriver(t, func(t *testing.T, d driver) {
		direct, proxied, proxy := behindProxy(t, d)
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

// The settings that the package documentation recommends disable the drivers'
// retries, so the write stays in doubt.
func TestLostReplyWithoutRetriesIsIndefinite(t *testing.T) {
	// Over HTTP/2 the first byte from the server may be a control frame, so the
	// connection may be cut before the write is applied.
	const overHTTP2 = true
	lost := func(t *testing.T, coll *gocloud.Collection, config docstore.Config, proxy *live.Proxy, http2 bool) {
		proxied := open(t, coll, config)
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
		d, table := onDynamoDB(), makeTable(t, "")
		proxy := storetest.Proxy(t, d.address())
		client, closeIdle := dynamo.Connect("http://" + proxy.Addr())
		t.Cleanup(closeIdle)
		client = sdk.New(client.Options(), func(o *sdk.Options) { o.Retryer = aws.NopRetryer{} })
		coll, err := awsdynamodb.OpenCollection(client, table, "ID", "", nil)
		lost(t, closing(t, coll, err), d.config, proxy, !overHTTP2)
	})
	t.Run("gcpfirestore", func(t *testing.T) {
		d := onFirestore()
		d.fresh(t) // skips where there is no emulator
		proxy := storetest.Proxy(t, d.address())
		client := firestoreClient(t, proxy.Addr())
		client.CallOptions.Commit = nil
		coll, err := gcpfirestore.OpenCollection(client, gcpfirestore.CollectionResourceID("lockproof", "once-"+rand.Text()), "ID", nil)
		lost(t, closing(t, coll, err), d.config, proxy, overHTTP2)
	})
}
