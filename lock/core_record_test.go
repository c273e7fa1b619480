package lock_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// newerBuild makes a client write what a later build would: a further field in each record.
type newerBuild struct{ *testStore }

const newField = `"added":{"n":18446744073709551616}`

func (s newerBuild) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	value = bytes.Replace(value, []byte(`"v":3`), []byte(`"v":3,`+newField), 1)
	return s.testStore.CompareAndSwap(ctx, key, old, value)
}

func wantNewFields(t *testing.T, mem *memory.Store, key, after string, want int) {
	t.Helper()
	if got := stored(mem, key); strings.Count(got, newField) != want {
		t.Errorf("after %s, want %d unknown fields in %s", after, want, got)
	}
}

func TestUnknownFieldsOfRecordSurviveEveryWrite(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		mem, ctx := a.store.Store, t.Context()
		mustAcquire(t, newClient(t, newerBuild{b.store}, config("new")), "k", lock.WithManualRenewal())
		wantNewFields(t, mem, "k", "the newer build's grant", 1)
		l, err := a.Acquire(ctx, "k")
		for _, step := range []struct {
			name string
			do   func()
		}{
			{"a takeover", func() {}},
			{"a renewal with data", func() { l.SetData([]byte("x")); err = l.Renew(ctx) }},
			{"a release", func() { err = l.Release(ctx) }},
			{"a reader", func() { err = a.Do(ctx, "k", hold(0), shared()) }},
			{"a grant", func() { l, err = a.Acquire(ctx, "k", lock.WithManualRenewal()) }},
			{"ForceRelease", func() { err = a.ForceRelease(ctx, inspect(t, a.Client)) }},
			{"a rollback", func() {
				a.store.once(loseRequest, "cas")
				_, _ = a.Acquire(within(t, 100*ms), "k")
				time.Sleep(time.Second)
			}},
		} {
			if step.do(); err != nil {
				t.Fatalf("%s: %v", step.name, err)
			}
			wantNewFields(t, mem, "k", step.name, 1)
		}
	})
}

func TestOtherVersionOfRecordIsRefused(t *testing.T) {
	for _, version := range []string{"2", "4"} {
		eachStore(t, func(t *testing.T, a, b testClient) {
			ctx, l := t.Context(), mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			info, foreign := inspect(t, a.Client), strings.Replace(record(t, a.store), `"v":3`, `"v":`+version, 1)
			tamper(t, a.store, foreign)
			for call, err := range map[string]error{
				"Acquire": errOf(b.Acquire(ctx, "k")), "TryAcquire": errOf(b.TryAcquire(ctx, "k", shared())),
				"Inspect": errOf(b.Inspect(ctx, "k")), "Prune": errOf(b.Prune(ctx, "k")),
				"ForceRelease": b.ForceRelease(ctx, info), "Renew": l.Renew(ctx), "Release": l.Release(ctx),
			} {
				if got := fmtErr(err); !strings.Contains(got, "not a lock record of format 3: it has format version "+version) {
					t.Errorf("%s: %v", call, err)
				}
				if call == "Acquire" && !errors.Is(err, lock.ErrRefused) {
					t.Errorf("%s: %v is not an ErrRefused", call, err)
				}
			}
			if wantKeys(t, a.store.Store, "k"); record(t, a.store) != foreign {
				t.Errorf("the record became %s", record(t, a.store))
			}
		})
	}
}
