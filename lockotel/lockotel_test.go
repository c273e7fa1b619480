package lockotel_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lockotel"
)

// bubble is the system's runtime on the clock of a synctest bubble.
type bubble struct{ lock.SystemRuntime }

var start = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func (bubble) Now() time.Duration { return time.Since(start) }

func (bubble) Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 { // timers that are due at once crash the race detector (go.dev/issue/78156)
		return context.Cause(ctx)
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// recorded returns the value of every counter and the count of every histogram.
func recorded(t *testing.T, reader *sdkmetric.ManualReader) map[string]int64 {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	name := func(metric string, by attribute.Set) string {
		for _, label := range []attribute.Key{"lock.reason", "lock.outcome", "lock.name"} {
			if v, ok := by.Value(label); ok {
				metric += " " + v.AsString()
			}
		}
		return metric
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			switch data := m.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					got[name(m.Name, p.Attributes)] = p.Value
				}
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					got[name(m.Name, p.Attributes)] = int64(p.Count)
				}
			}
		}
	}
	return got
}

func newClient(t *testing.T, store lock.Store, owner string, hooks lock.Hooks) *lock.Client {
	t.Helper()
	c, err := lock.New(store, lock.Config{Runtime: bubble{}, Owner: owner, TTL: 9 * time.Second, Hooks: hooks})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	return c
}

func TestHooksRecordMetrics(t *testing.T) {
	for _, names := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			reader := sdkmetric.NewManualReader()
			hooks, err := lockotel.Hooks(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)), lockotel.Config{Names: names})
			if err != nil {
				t.Fatal(err)
			}
			store := memory.New()
			a, b := newClient(t, store, "a", hooks), newClient(t, store, "b", hooks)
			l, err := a.Acquire(t.Context(), "k")
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second) // three renewals
			if _, err := b.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)); !errors.Is(err, lock.ErrWaitLimit) {
				t.Fatal(err)
			}
			if err := l.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, err := b.Acquire(t.Context(), "k", lock.WithManualRenewal()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			synctest.Wait()
			suffix := ""
			if names {
				suffix = " k"
			}
			want := map[string]int64{
				"lock.grants" + suffix: 2, "lock.waits" + suffix: 1, "lock.lost expired" + suffix: 1,
				"lock.renewals ok" + suffix: 3, "lock.renewal.duration ok" + suffix: 3, "lock.hold.duration" + suffix: 2,
				"lock.wait.duration ok" + suffix: 2, "lock.wait.duration held" + suffix: 1,
				"lock.held" + suffix: 0, "lock.waiters" + suffix: 0,
			}
			if got := recorded(t, reader); !maps.Equal(got, want) {
				t.Errorf("recorded %v\nwant %v", got, want)
			}
		})
	}
}

func TestHooksFollowHoldersWaitersAndResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := sdkmetric.NewManualReader()
		hooks, err := lockotel.Hooks(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)), lockotel.Config{})
		if err != nil {
			t.Fatal(err)
		}
		want := func(when string, held, waiters, resets int64) {
			t.Helper()
			synctest.Wait()
			got := recorded(t, reader)
			if got["lock.held"] != held || got["lock.waiters"] != waiters || got["lock.resets"] != resets {
				t.Errorf("%s: want %d held, %d waiters and %d resets, got %v", when, held, waiters, resets, got)
			}
		}
		store := memory.New()
		a, b := newClient(t, store, "a", hooks), newClient(t, store, "b", hooks)
		l, err := a.Acquire(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		ctx, giveUp := context.WithCancel(t.Context())
		for range 2 {
			go func() { _, _ = b.Acquire(ctx, "k") }()
		}
		want("during the wait", 1, 2, 0)
		giveUp()
		want("after the wait", 1, 0, 0)
		if err := store.Remove(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		<-l.Context().Done()
		want("after the record was deleted", 0, 0, 0)
		if _, err := a.Acquire(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		want("after the token was granted again", 1, 0, 1)
		if got := recorded(t, reader)["lock.conflicts"]; got != 1 {
			t.Errorf("%d conflicts, want that of the renewal", got)
		}
	})
}

func ExampleHooks() {
	reader := sdkmetric.NewManualReader()
	provider := sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
	hooks, err := lockotel.Hooks(provider, lockotel.Config{})
	if err != nil {
		panic(err)
	}
	client, err := lock.New(memory.New(), lock.Config{Hooks: hooks})
	if err != nil {
		panic(err)
	}
	lease, err := client.Acquire(context.Background(), "nightly")
	if err != nil {
		panic(err)
	}
	_ = lease.Release(context.Background())

	var all metricdata.ResourceMetrics
	_ = reader.Collect(context.Background(), &all)
	var names []string
	for _, m := range all.ScopeMetrics[0].Metrics {
		names = append(names, m.Name)
	}
	fmt.Println(slices.Contains(names, "lock.grants"))
	// Output: true
}
