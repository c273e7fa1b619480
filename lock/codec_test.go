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

// newerBuild makes a client write what a later build would: a further field in each record, and in each
// entry whose owner is "new".
type newerBuild struct{ *testStore }

const newField = `"added":{"n":18446744073709551616}`

func (s newerBuild) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	value = bytes.ReplaceAll(value, []byte(","+newField), nil)
	for _, field := range []string{`"v":2`, `"owner":"new"`} {
		value = bytes.ReplaceAll(value, []byte(field), []byte(field+","+newField))
	}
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
		wantNewFields(t, mem, "k", "the newer build's grant", 2)
		l, err := a.Acquire(ctx, "k")
		for _, step := range []struct {
			name string
			do   func()
		}{
			{"a takeover", func() {}},
			{"a renewal with data", func() { l.SetData([]byte("x")); err = l.Renew(ctx) }},
			{"NameSuccessor", func() { _ = l.NameSuccessor(ctx, "nobody") }},
			{"Adopt", func() { l, err = a.Adopt(ctx, mustAbandon(t, l)) }},
			{"Downgrade", func() { l, err = l.Downgrade(ctx) }},
			{"a release", func() { err = l.Release(ctx) }},
			{"a grant", func() { l, err = a.Acquire(ctx, "k", lock.WithManualRenewal()) }},
			{"ForceRelease", func() { err = a.ForceRelease(ctx, inspect(t, a.Client)) }},
			{"a rollback", func() {
				a.store.once(loseRequest, "cas")
				_, _ = a.Acquire(within(t, time.Second), "k", shared())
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

func TestUnknownFieldsOfHolderSurviveOtherReader(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		mem := a.store.Store
		mustAcquire(t, newClient(t, newerBuild{b.store}, config("new")), "k", shared(), lock.WithManualRenewal())
		l := mustAcquire(t, a.Client, "k", shared())
		wantNewFields(t, mem, "k", "a grant", 2)
		time.Sleep(renewEvery + time.Second)
		wantNewFields(t, mem, "k", "a renewal", 2)
		mustRelease(t, l)
		wantNewFields(t, mem, "k", "a release", 2)
	})
}

// Another build has added a field to the entry, which stays.
func TestUnknownFieldsOfOwnEntrySurviveHeartbeat(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		mem := a.store.Store
		mustAcquire(t, a.Client, "k")
		startAcquire(t.Context(), b.Client, "k")
		time.Sleep(time.Second)
		for _, key := range []string{"k", queueKey} {
			put(t, mem, key, strings.Replace(stored(mem, key), `"owner"`, newField+`,"owner"`, 1))
		}
		time.Sleep(ttl)
		wantNewFields(t, mem, "k", "a renewal", 1)
		wantNewFields(t, mem, queueKey, "a heartbeat", 1)
	})
}

func TestUnknownFieldsOfQueueSurviveEveryWrite(t *testing.T) {
	eachCrowd(t, "", 2, func(t *testing.T, holder testClient, l *lock.Lease, others []testClient) {
		mem := holder.store.Store
		newer := startAcquire(t.Context(), newClient(t, newerBuild{others[0].store}, config("new")), "k")
		time.Sleep(time.Second / 2)
		older := startAcquire(t.Context(), others[1].Client, "k", lock.WithTTL(ttl/10), lock.WithWaitLimit(2*time.Second))
		time.Sleep(time.Second / 10)
		wantNewFields(t, mem, queueKey, "a new ticket", 2)
		put(t, mem, inboxKey, queueOf(strings.Replace(ticketOf("far", 0, lock.Shared), `"owner"`, newField+`,"owner"`, 1)))
		time.Sleep(time.Second)
		wantNewFields(t, mem, queueKey, "heartbeats and a copy of the inbox", 3)
		older.wait(t)
		wantNewFields(t, mem, queueKey, "the removal of a ticket", 3)
		mustRelease(t, l)
		if newer.wait(t); newer.err != nil {
			t.Error(newer.err)
		}
	})
}

func TestOtherVersionOfRecordIsRefused(t *testing.T) {
	for _, version := range []string{"1", "3"} {
		eachStore(t, func(t *testing.T, a, b testClient) {
			ctx, l := t.Context(), mustAcquire(t, a.Client, "k", lock.WithManualRenewal())
			info, foreign := inspect(t, a.Client), strings.Replace(record(t, a.store), `"v":2`, `"v":`+version, 1)
			tamper(t, a.store, foreign)
			for call, err := range map[string]error{
				"Acquire": errOf(b.Acquire(ctx, "k")), "TryAcquire": errOf(b.TryAcquire(ctx, "k", shared())),
				"Adopt": errOf(b.Adopt(ctx, l.Handle())), "Inspect": errOf(b.Inspect(ctx, "k")), "Prune": errOf(b.Prune(ctx, "k")),
				"ForceRelease": b.ForceRelease(ctx, info), "Renew": l.Renew(ctx), "Release": l.Release(ctx),
			} {
				if got := fmtErr(err); !strings.Contains(got, "not a lock record of format 2: it has format version "+version) {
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

func TestOtherVersionOfQueueIsLeftAlone(t *testing.T) {
	run(t, "", func(t *testing.T) {
		const foreign = `{"v":3,"waiters":["x"]}`
		a := newTestClient(t, memory.New(), "a")
		b, log := newLoggingClient(t, a.store.Store, "b")
		put(t, a.store.Store, queueKey, foreign)
		l := mustAcquire(t, a.Client, "k")
		time.AfterFunc(3*time.Minute, func() { mustRelease(t, l) })
		mustRelease(t, mustAcquire(t, b.Client, "k"))
		if got := log(); strings.Count(got, orderWarning) != 1 || !strings.Contains(got, "format version 3") {
			t.Errorf("logged %s", got)
		}
		if got := stored(a.store.Store, queueKey); got != foreign {
			t.Errorf("the queue became %q", got)
		}
	})
}
