//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	gocloud "gocloud.dev/docstore"
	awsdynamodb "gocloud.dev/docstore/awsdynamodb/v2"
	"gocloud.dev/docstore/memdocstore"

	"github.com/lockproof/lockproof/backends/docstore"
	"github.com/lockproof/lockproof/backends/docstore/consistent"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// cannotOpen checks that Open fails with ErrRefused and an error that contains each
// of what.
func cannotOpen(t *testing.T, coll *gocloud.Collection, config docstore.Config, what ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Timeout)
	defer cancel()
	_, err := docstore.Open(ctx, coll, config)
	if !errors.Is(err, lock.ErrRefused) {
		t.Fatalf("want a refusal, got %v", err)
	}
	for _, w := range what {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%v: does not contain %q", err, w)
		}
	}
}

func checkEmpty(t *testing.T, coll *gocloud.Collection) {
	t.Helper()
	all := coll.Query().Get(t.Context())
	defer all.Stop()
	doc := map[string]any{}
	if err := all.Next(t.Context(), doc); err == nil {
		t.Errorf("leftover document %v", doc)
	}
}

func TestDocstoreOpenDetectsWrongKeyField(t *testing.T) {
	forEachDriver(t, func(t *testing.T, d docstoreDriver) {
		coll, config := d.fresh(t)(t, ""), d.config
		config.KeyField = "_id"
		cannotOpen(t, coll, config, `"_id"`, "Config.KeyField")
		checkEmpty(t, coll)
	})
}

// With the wrong field there would be no revision, and every write would be
// unconditional.
func TestDocstoreOpenDetectsWrongRevisionField(t *testing.T) {
	forEachDriver(t, func(t *testing.T, d docstoreDriver) {
		config := d.config
		config.RevisionField = "Rev"
		cannotOpen(t, d.fresh(t)(t, ""), config, `"Rev"`, "Config.RevisionField")
	})
}

func TestDocstoreContractWithCustomFields(t *testing.T) {
	coll := inMemory(t, "_id", &memdocstore.Options{RevisionField: "Rev"})
	storetest.ContractWithoutScan(t, openDocstore(t, coll, docstore.Config{KeyField: "_id", RevisionField: "Rev"}), nil)
}

// DynamoDB Local has no global tables, so the description is edited on its way.
func TestDocstoreOpenRefusesGlobalTable(t *testing.T) {
	client := sdk.New(connectDynamoDB(t, "").Options(), func(o *sdk.Options) { o.Interceptors.AddAfterExecution(addReplica{}) })
	coll, err := awsdynamodb.OpenCollection(client, makeDocstoreTable(t, ""), "ID", "", nil)
	checkUnsafe(t, closeCollectionAfter(t, coll, err), docstore.Config{}, "global table")
}

type addReplica struct{}

func (addReplica) AfterExecution(_ context.Context, in *smithyhttp.InterceptorContext) error {
	if output, ok := in.Output.(*sdk.DescribeTableOutput); ok {
		output.Table.Replicas = []types.ReplicaDescription{{RegionName: new("eu-west-1")}}
	}
	return nil
}

func TestDocstoreOpenRefusesFieldThatExpires(t *testing.T) {
	table := makeDocstoreTable(t, "")
	_, err := connectDynamoDB(t, "").UpdateTimeToLive(t.Context(), &sdk.UpdateTimeToLiveInput{
		TableName: &table, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: new("expires"), Enabled: new(true)},
	})
	storetest.Must(t, err)
	coll := dynamoCollection(t, "", table, "")
	openDocstore(t, coll, docstore.Config{Fields: map[string]any{"team": 7}})
	checkUnsafe(t, coll, docstore.Config{Fields: map[string]any{"expires": time.Now().Add(time.Hour).Unix()}}, "time to live")
}

// checkUnsafe checks that Open accepts coll only with AllowUnsafe, and names the risk either way.
func checkUnsafe(t *testing.T, coll *gocloud.Collection, config docstore.Config, risk string) {
	t.Helper()
	cannotOpen(t, coll, config, risk, "AllowUnsafe")
	checkEmpty(t, coll)
	storetest.WantWarnings(t, func(logger *slog.Logger) {
		config.AllowUnsafe, config.Logger = true, logger
		openDocstore(t, coll, config)
	}, risk)
}

// Check the requests as they are sent.
func TestDocstoreDynamoDBReadsAreConsistent(t *testing.T) {
	table := makeDocstoreTable(t, "")
	client, closeIdle := shared(t, "dynamodb").DynamoDB("")
	t.Cleanup(closeIdle)
	var reads, strong atomic.Int64
	client = sdk.New(client.Options(), func(o *sdk.Options) {
		o.Interceptors.AddBeforeSerialization(interceptor(func(input any) error {
			if in, ok := input.(*sdk.BatchGetItemInput); ok {
				reads.Add(1)
				if keys := in.RequestItems[table]; keys.ConsistentRead != nil && *keys.ConsistentRead {
					strong.Add(1)
				}
			}
			return nil
		}))
	})
	coll, err := awsdynamodb.OpenCollection(client, table, "ID", "", nil)
	store := openDocstore(t, closeCollectionAfter(t, coll, err), onDynamoDB().config)
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatal(err)
	}
	if reads.Load() == 0 || strong.Load() != reads.Load() {
		t.Errorf("%d of %d reads are strongly consistent", strong.Load(), reads.Load())
	}
}

func TestDocstoreConsistentReadsRejectOtherDrivers(t *testing.T) {
	_, err := docstore.Open(t.Context(), inMemory(t, "ID", nil), docstore.Config{BeforeRead: consistent.DynamoDB})
	if err == nil || !strings.Contains(err.Error(), "not a read of awsdynamodb") {
		t.Errorf("got %v", err)
	}
}

// A collection loaded from a file counts from 1 again, so a client that read
// revision 5 could overwrite a different revision 5.
func TestDocstoreOpenDetectsRestartedCounter(t *testing.T) {
	file := filepath.Join(t.TempDir(), "docs")
	before := inMemory(t, "ID", &memdocstore.Options{Filename: file})
	store := openDocstore(t, before, docstore.Config{})
	for i := range 30 {
		if _, err := store.CompareAndSwap(t.Context(), fmt.Sprint(i), "", nil); err != nil {
			t.Fatal(err)
		}
	}
	openDocstore(t, before, docstore.Config{}) // the counter has not restarted yet
	if err := before.Close(); err != nil {
		t.Fatal(err)
	}
	after := inMemory(t, "ID", &memdocstore.Options{Filename: file})
	cannotOpen(t, after, docstore.Config{}, "has restarted", "empty collection")
}

func TestDocstoreOpenWhileOthersWrite(t *testing.T) {
	forEachDriver(t, func(t *testing.T, d docstoreDriver) {
		opener := d.fresh(t)
		store := openDocstore(t, opener(t, ""), d.config)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := 0; ctx.Err() == nil; i++ {
				_, _ = store.CompareAndSwap(ctx, fmt.Sprint(i), "", []byte("v"))
			}
		}()
		for range 5 {
			openDocstore(t, opener(t, ""), d.config)
		}
		stop()
		<-done
	})
}

func TestDocstoreOpenUnreachableEndpointIsNotRefused(t *testing.T) {
	d := onFirestore()
	opener := d.fresh(t)
	ctx, cancel := context.WithTimeoutCause(t.Context(), 300*time.Millisecond, errors.New("long enough"))
	defer cancel()
	_, err := docstore.Open(ctx, opener(t, "127.0.0.1:1"), d.config)
	if err == nil || errors.Is(err, lock.ErrRefused) || errors.Is(err, lock.ErrNotFound) || !strings.Contains(err.Error(), "long enough") {
		t.Errorf("got %v", err)
	}
}

// docstore uses the same code for a missing document and a missing table.
func TestDocstoreDeletedTableIsRefused(t *testing.T) {
	table := makeDocstoreTable(t, "")
	coll := dynamoCollection(t, "", table, "")
	store := openDocstore(t, coll, onDynamoDB().config)
	revision, err := store.CompareAndSwap(t.Context(), "k", "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	client, closeIdle := shared(t, "dynamodb").DynamoDB("")
	t.Cleanup(closeIdle)
	if _, err := client.DeleteTable(t.Context(), &sdk.DeleteTableInput{TableName: &table}); err != nil {
		t.Fatal(err)
	}
	gone := sdk.NewTableNotExistsWaiter(client, func(o *sdk.TableNotExistsWaiterOptions) { o.MinDelay = 10 * time.Millisecond })
	if err := gone.Wait(t.Context(), &sdk.DescribeTableInput{TableName: &table}, storetest.Timeout); err != nil {
		t.Fatal(err)
	}
	_, getErr := store.Get(t.Context(), "k")
	_, createErr := store.CompareAndSwap(t.Context(), "k", "", nil)
	_, updateErr := store.CompareAndSwap(t.Context(), "k", revision, nil)
	for _, err := range []error{getErr, createErr, updateErr, store.Delete(t.Context(), "k", revision)} {
		if !errors.Is(err, lock.ErrRefused) || errors.Is(err, lock.ErrNotFound) {
			t.Error(err)
		}
	}
}
