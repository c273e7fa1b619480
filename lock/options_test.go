package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestOptionsOverrideTTLAndOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		c := newClient(t, mem, lock.Config{Owner: "a", TTL: time.Hour})
		own := mustAcquire(t, c, "k", lock.WithTTL(ttl), lock.WithOwner("job"))
		wantNear(t, "its lease", own.Remaining(), validFor, 0)
		wantNear(t, "the next one", mustAcquire(t, c, "other").Remaining(), 59*time.Minute, time.Minute)
		time.Sleep(10*renewEvery + time.Second)
		info, err := c.Inspect(t.Context(), "k")
		if h := info.Holders[0]; err != nil || h.Owner != "job" || h.TTL != ttl || h.Seq != 10 {
			t.Errorf("%+v, %v", h, err)
		}
		if err := c.Close(t.Context()); err != nil || own.Valid() {
			t.Errorf("Close has not released it: %v", err)
		}
	})
}

func TestOptionsValidation(t *testing.T) {
	for want, options := range map[string][]lock.Option{
		`mode "update"`:                   {lock.WithMode("update")},
		"WithTTL: 0s is not positive":     {lock.WithTTL(0)},
		"TTL 1.5ms must be":               {lock.WithTTL(1500 * time.Microsecond)},
		"TTL 10000h0m0s must be":          {lock.WithTTL(10_000 * time.Hour)},
		"WithMinHold: -1s":                {lock.WithMinHold(-time.Second)},
		"WithGrace: -1s":                  {lock.WithGrace(-time.Second)},
		"WithWarning needs":               {lock.WithWarning(time.Second, nil)},
		"combined with WithManualRenewal": {lock.WithMinHold(time.Second), lock.WithManualRenewal()},
	} {
		a := newTestClient(t, memory.New(), "a")
		if _, err := a.Acquire(t.Context(), "k", options...); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
		wantCalls(t, a.store, want)
	}
}

func TestOptionsLongTTLDoesNotSlowDownTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		a.store.always(breakRequest)
		if _, err := a.TryAcquire(t.Context(), "k", lock.WithTTL(time.Hour)); !errors.Is(err, errBroken) || fakeNow() > time.Second {
			t.Errorf("after %s: %v", fakeNow(), err)
		}
	})
}

func TestMinHoldDelaysRelease(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(testClient, context.CancelFunc)
		ends      time.Duration
	}{
		"until it is over":        {func(testClient, context.CancelFunc) {}, time.Minute},
		"until the context ends":  {func(_ testClient, cancel context.CancelFunc) { cancel() }, 2 * time.Second},
		"until the client closes": {func(a testClient, _ context.CancelFunc) { _ = a.Close(context.Background()) }, 2 * time.Second},
		"until the lease is lost": {func(a testClient, _ context.CancelFunc) {
			_ = a.store.Remove(context.Background(), "k")
		}, renewEvery},
	} {
		run(t, name, func(t *testing.T) {
			a := newTestClient(t, memory.New(), "a")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			l := mustAcquire(t, a.Client, "k", lock.WithMinHold(time.Minute))
			time.AfterFunc(2*time.Second, func() { c.meanwhile(a, cancel) })
			time.Sleep(time.Second)
			_ = l.Release(ctx)
			wantNear(t, "Release returned at", fakeNow(), c.ends, 0)
		})
	}
}

func TestMinHoldEndsWithContextOfDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := newTestClient(t, memory.New(), "a").Do(ctx, "k", func(context.Context, *lock.Lease) error { return nil }, lock.WithMinHold(time.Hour)); err != nil {
			t.Error(err)
		}
		wantNear(t, "Do returned at", fakeNow(), time.Second, 0)
	})
}
