package sim_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/wire/simlog"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// The injected fault of a test is armed at injectAt and ended at endAt.
const (
	injectAt = time.Second
	endAt    = 3 * time.Second
)

func logRequests(w *sim.World) *wire.Log {
	log := wire.NewLog(w.Now, nil)
	w.LogRequests(simlog.To(log))
	return log
}

// injectFromTask injects f from a task of node 1, and returns how often it has fired.
func injectFromTask(t *testing.T, w *sim.World, f fault.Fault) *int {
	t.Helper()
	n, fired := w.Node(1), new(int)
	n.Go(func() {
		_ = n.Runtime().Sleep(context.Background(), injectAt)
		end, err := w.Inject(f, func() { *fired++ })
		if err != nil {
			t.Error(err)
			return
		}
		_ = n.Runtime().Sleep(context.Background(), endAt-injectAt)
		if err := errors.Join(end(), end()); err != nil {
			t.Error(err)
		}
	})
	return fired
}

// when places a time relative to the end of the injected fault.
func when(at time.Duration) string {
	switch {
	case at == 0:
		return "never"
	case at < endAt:
		return "early"
	}
	return "late"
}

func outcome(err error) string {
	switch {
	case err == nil:
		return "ok"
	case lock.Definite(err):
		return "refused"
	}
	return "in doubt"
}

func TestInjectAtStoreCall(t *testing.T) {
	for _, c := range []struct {
		kind   fault.Effect
		moment fault.Moment
		want   string // when the request was delivered and answered, and how and when the call ended
	}{
		{fault.DelayRequest, "", "late late, ok late"},
		{fault.DelayReply, "", "early late, ok late"},
		{fault.Pause, fault.Sent, "early early, ok late"},
		{fault.Pause, fault.Applied, "early early, ok late"},
		{fault.LoseRequest, "", "never never, in doubt late"},
		{fault.LoseReply, "", "early never, in doubt late"},
		{fault.Partition, fault.Sent, "never never, in doubt late"},
		{fault.Partition, fault.Applied, "early never, in doubt late"},
		{fault.ResetRequest, "", "never never, in doubt early"},
		{fault.ResetReply, "", "early never, in doubt early"},
		{fault.ErrorReply, "", "never early, refused early"},
		{fault.Crash, fault.Sent, "early never, restarted late"},
		{fault.Crash, fault.Applied, "early never, restarted late"},
	} {
		t.Run(fmt.Sprint(c.kind, " ", c.moment), func(t *testing.T) {
			w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 2})
			log, n, ended := logRequests(w), w.Node(0), ""
			n.OnStart(func() {
				if n.Incarnation() > 0 {
					ended = "restarted " + when(w.Now())
					return
				}
				withTimeout(n, time.Minute, func(ctx context.Context) {
					_, _ = n.Store().Put(ctx, "before", nil)
					_ = n.Runtime().Sleep(ctx, injectAt)
					_, _ = n.Store().Put(ctx, "first", nil)
					_, _ = n.Store().Get(ctx, "first")
					_ = n.RoundTrip(ctx, func() {})
					_, err := n.Store().Put(ctx, "second", []byte("v"))
					ended = outcome(err) + " " + when(w.Now())
				})
			})
			fired := injectFromTask(t, w, fault.Fault{Effect: c.kind, Op: "Put", Moment: c.moment, Nth: 2})
			run(t, w, time.Hour)

			r := log.Get(4)
			if got := when(r.Delivered) + " " + when(r.Answered) + ", " + ended; got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if _, applied := w.Peek("second"); r.Text != "Put second: v" || r.Fault != c.kind || applied != (r.Delivered != 0) {
				t.Errorf("logged %+v, applied %v", r, applied)
			}
			if f := w.Firings(); *fired != 1 || len(f) != 1 || f[0].At < r.Sent || f[0].Until != endAt || f[0].Fault.Validate() != nil {
				t.Errorf("fired %d times: %v", *fired, f)
			}
		})
	}
}

// The reply to a request that was sent before Inject does not count, and end disarms.
func TestInjectCountsOnlyWhileArmed(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 2, Store: sim.StoreConfig{Watch: true}})
	log, ctx, n := logRequests(w), context.Background(), w.Node(0)
	n.Go(func() {
		_, _ = n.Store().Wait(ctx, "k", "")
		_ = n.Runtime().Sleep(ctx, endAt)
		_, _ = n.Store().CompareAndSwap(ctx, "k", "7", []byte("a\nb"))
	})
	w.At(2*injectAt, func() { w.Node(1).Go(func() { _, _ = w.Node(1).Store().CompareAndSwap(ctx, "k", "", []byte("v")) }) })
	fired := injectFromTask(t, w, fault.Fault{Effect: fault.Crash, Moment: fault.Applied, Nth: 1})
	run(t, w, time.Hour)
	var got []string
	for _, r := range log.Since(0) {
		got = append(got, fmt.Sprint(r.Client, " ", r.Text, " -> ", r.Reply))
	}
	const want = `0 Wait k -> revision 1: v; 1 CompareAndSwap k if absent: v -> revision 1; 0 CompareAndSwap k if revision 7: "a\nb" -> conflict`
	if *fired != 0 || strings.Join(got, "; ") != want {
		t.Errorf("fired %d times; requests %q", *fired, got)
	}
}

func TestInjectCrashFromTask(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 2})
	var events []time.Duration
	w.Node(0).OnStart(func() {
		events = append(events, w.Now())
		defer func() { events = append(events, w.Now()) }()
		_ = w.Node(0).Runtime().Sleep(context.Background(), 2*time.Hour)
	})
	fired := injectFromTask(t, w, fault.Fault{Effect: fault.Crash})
	run(t, w, time.Hour)
	if got := fmt.Sprint(*fired, events, w.Firings()); got != "1 [0s 1s 3s] [{1s crash c0 1s 3s}]" {
		t.Error(got)
	}
}

func TestInjectUnsupported(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
	for _, f := range []fault.Fault{
		{Effect: fault.StaleRead, Target: fault.Store, Amount: 1},
		{Effect: fault.LostWrite, Target: fault.Store, Amount: 1},
		{Effect: fault.Terminate},
		{Effect: fault.LoseReply, Class: fault.LockRequests, Every: true},
		{Effect: fault.ConflictReply, Nth: 1},
	} {
		if _, err := w.Inject(f, nil); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("%s: %v", f, err)
		}
	}
}

// A task wakes at the instant at which a task of another node, or a callback, cancels its context.
func TestCancelAcrossNodes(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 2})
	var canceled, woken [3]time.Duration
	var cancel [3]func()
	for i := range cancel {
		ctx, stop := context.WithCancel(context.Background())
		cancel[i] = func() {
			if ctx.Err() == nil {
				canceled[i] = w.Now()
				stop()
			}
		}
		w.Node(1).Go(func() {
			_ = w.Node(1).Runtime().Sleep(ctx, time.Minute)
			woken[i] = w.Now()
		})
	}
	w.LogRequests(simlog.To(wire.NewLog(w.Now, cancel[1])))
	w.Node(0).Go(func() {
		_ = w.Node(0).Runtime().Sleep(context.Background(), time.Second)
		cancel[0]()
		_, _ = w.Node(0).Store().Get(context.Background(), "k")
	})
	if _, err := w.Inject(fault.Fault{Effect: fault.DelayReply, Nth: 1}, cancel[2]); err != nil {
		t.Fatal(err)
	}
	run(t, w, time.Hour)
	if woken != canceled {
		t.Errorf("canceled at %v, woken at %v", canceled, woken)
	}
}

func TestPlanSelectsOperation(t *testing.T) {
	plan, err := fault.Parse("0s error-reply c0 op=Put nth=1\n0s reset-reply c0 op=Put nth=2")
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Plan: plan})
	var got []string
	w.Node(0).Go(func() {
		ctx, s := context.Background(), w.Node(0).Store()
		got = append(got, outcome(s.Remove(ctx, "k")))
		for range 3 {
			_, err := s.Put(ctx, "k", nil)
			got = append(got, outcome(err))
		}
	})
	run(t, w, time.Hour)
	if r, _ := w.Peek("k"); strings.Join(got, ", ") != "ok, refused, in doubt, ok" || r.Revision != "2" {
		t.Errorf("%q, revision %s", got, r.Revision)
	}
}

func TestInjectAtEveryRequest(t *testing.T) {
	for line, want := range map[string]string{
		"error-reply c0 every":        "ok, refused, refused, ok",
		"refuse store writes 100%":    "ok, refused, refused, ok",
		"reset-reply c0 op=Put every": "ok, in doubt, in doubt, ok",
		"disconnect c0":               "ok, in doubt, in doubt, ok",
	} {
		var f fault.Fault
		err := f.UnmarshalText([]byte(line))
		if err != nil {
			t.Fatal(err)
		}
		w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 2})
		var got []string
		w.Node(0).Go(func() {
			for range 4 {
				_, err := w.Node(0).Store().Put(context.Background(), "k", nil)
				got = append(got, outcome(err))
				_ = w.Node(0).Runtime().Sleep(context.Background(), time.Second)
			}
		})
		fired := injectFromTask(t, w, f)
		run(t, w, time.Hour)
		if strings.Join(got, ", ") != want || *fired != 1 {
			t.Errorf("%s: fired %d times: %q", line, *fired, got)
		}
	}
}

func TestInjectWhenAnotherFaultFires(t *testing.T) {
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 1})
	log := logRequests(w)
	var ends []func() error
	var holdNext func()
	holdNext = func() {
		end, err := w.Inject(fault.Fault{Effect: fault.DelayRequest, Op: "put", Nth: 1}, holdNext)
		if err != nil {
			t.Error(err)
		}
		ends = append(ends, end)
	}
	holdNext()
	n := w.Node(0)
	for range 3 {
		n.Go(func() { _, _ = n.Store().Put(context.Background(), "k", []byte("v")) })
	}
	for i := range 3 {
		w.At(time.Duration(3-i)*time.Second, func() { _ = ends[i]() })
	}
	run(t, w, time.Minute)
	for i := range 3 {
		if r := log.Get(wire.ID(i + 1)); r.Delivered.Truncate(time.Second) != time.Duration(3-i)*time.Second {
			t.Errorf("request %d was delivered at %s", i, r.Delivered)
		}
	}
}
