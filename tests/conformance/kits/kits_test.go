// Package kits_test is the conformance suite of the adapter kits. It drives the same toy adapter in every
// language through the subject protocol. All but Go are slow tests, and are skipped if the language is not
// installed, unless LOCKPROOF_REQUIRE names it.
package kits_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/adapters"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

func TestKits(t *testing.T) {
	for _, k := range adapters.Kits() {
		t.Run(k.Language, func(t *testing.T) {
			t.Parallel()
			p := prepare(t, k)
			for name, test := range map[string]func(*testing.T, program){
				"describe": describe, "environment": environment, "connect": connect, "polling": polling, "waiting": waiting,
				"deadline": deadline, "release": release, "loss callback": lossCallback, "validity": validity,
				"silent validity": silentValidity, "reentrancy": reentrancy, "downgrade": downgrade, "close": closing,
				"call times": callTimes, "misuse": misuse, "end": end, "channels": channels,
				"read in write": readInWrite, "cancelled release": cancelledRelease, "loss after release": lossAfterRelease,
				"retry": retry,
			} {
				t.Run(name, func(t *testing.T) { test(t, p) })
			}
		})
	}
}

// A kit declares exactly what the adapter has.
func describe(t *testing.T, p program) {
	for variant, want := range map[string]struct {
		can      []protocol.Capability
		permits  int
		promises history.Promises
		contract history.Contract
	}{
		"plain":  {can: []protocol.Capability{"many_clients"}},
		"asking": {can: []protocol.Capability{"loss", "read_in_write", "reentrant", "shared"}},
		"full": {
			[]protocol.Capability{"close", "downgrade", "expiry", "loss", "many_clients", "reentrant", "shared"}, 3,
			history.Promises{ShortestLease: ttl, Tokens: true},
			history.Contract{Lease: history.Renewed, SharedByThreads: true, MaxClockSkew: history.Duration(250 * time.Millisecond)},
		},
	} {
		d := p.start(t, variant)
		from := time.Now()
		a := d.expect(d.send(protocol.Request{Type: protocol.Describe, Protocol: 1, Settings: settings()}), protocol.OK)
		if wall := time.Unix(0, a.Wall); !faketime.Shows(wall, 0, from, time.Now()) {
			t.Errorf("%s: the wall clock is %s, want about %s", variant, wall, from)
		}
		var promises history.Promises
		if a.Promises != nil {
			must(t, promises.UnmarshalJSON(a.Promises))
		}
		slices.Sort(a.Can)
		if a.Name != "toy" || a.Protocol != 1 || !slices.Equal(a.Can, want.can) || a.Permits != want.permits ||
			promises != want.promises {
			t.Errorf("%s: got %+v with %+v, want %+v", variant, a, promises, want)
		}
		if got := (history.Contract{Lease: a.LeaseKind, SharedByThreads: a.SharedByThreads, MaxClockSkew: a.MaxClockSkew}); got != want.contract {
			t.Errorf("%s: declares %s, want %s", variant, got, want.contract)
		}
	}
}

func environment(t *testing.T, p program) {
	d := p.connect(t, "full")
	for want, r := range map[string]protocol.Request{"a false true": {}, "a true false": {Shared: true, NoRenewal: true}} {
		r.Type, r.Lock, r.Try = protocol.Acquire, "a", true
		id := d.send(r)
		h := d.hook("try ns-a")
		if got, want := h.order("tell"), want+" 3600000 2 second:1 /shared "+password; got != want {
			t.Errorf("the adapter sees %q, want %q", got, want)
		}
		h.order("misbehave")
		h.end("return a")
		if a := d.expect(id, protocol.OK); a.Token != 1<<53+1 || a.Valid != nil {
			t.Errorf("got %+v, want the exact token and no deadline", a)
		}
	}
}

// A kit keeps connecting, and an acquire says why it cannot.
func connect(t *testing.T, p program) {
	d := p.start(t, "plain")
	d.init()
	h := d.hook("connect -")
	id := d.acquire("a")
	d.cancel(id)
	d.expectError(id, "cannot connect", true)

	id = d.try("a")
	for { // fail until the acquire does
		h.end("fail no " + password)
		h = d.hook("connect -")
		marker := d.send(protocol.Request{Type: "unknown"})
		if a := d.next(); a.ID != marker {
			if a.ID != id || a.Type != protocol.Error || !a.Definite || !strings.Contains(a.Message, "no "+password) {
				t.Fatalf("got %+v, want the error of connect", a)
			}
			d.expect(marker, protocol.Error)
			break
		}
	}

	id = d.try("a") // waits for the attempt in progress
	d.quiet()
	h.end("return")
	d.hook("try ns-a").end("held")
	d.expect(id, protocol.Held)
}

// A library that can only try is polled.
func polling(t *testing.T, p program) {
	d := p.connect(t, "plain")
	id := d.acquire("a")
	d.hook("try ns-a").end("held")
	d.hook("try ns-a").end("held")
	d.hook("try ns-a").end("return a")
	d.expect(id, protocol.OK)

	id = d.acquire("b")
	d.hook("try ns-b").end("fail timeout")
	d.expectError(id, "timeout", false)

	for _, last := range []string{"held", "return c"} {
		id = d.acquire("c")
		h := d.hook("try ns-c")
		d.cancel(id)
		d.quiet()
		if h.end(last); last == "held" {
			d.expectError(id, "gave up", true)
		} else {
			d.expect(id, protocol.OK)
		}
	}
}

// An acquire that follows one without a grant has the same caller and thread. A holder's are not used again.
func retry(t *testing.T, p program) {
	d := p.connect(t, "plain")
	id := d.try("a")
	first := d.hook("try ns-a")
	caller := first.order("caller")
	first.end("fail timeout")
	d.expectError(id, "timeout", false)

	for _, step := range []struct {
		order  string
		answer protocol.ResponseType
	}{{"held", protocol.Held}, {"return a", protocol.OK}} {
		id = d.try("a")
		h := d.hook("try ns-a").on(first.thread)
		if got := h.order("caller"); got != caller {
			t.Errorf("the retry has the caller %q, want %q", got, caller)
		}
		h.end(step.order)
		d.expect(id, step.answer)
	}

	id = d.try("a")
	h := d.hook("try ns-a")
	if h.order("caller") == caller || h.thread == first.thread && h.thread != "0" {
		t.Error("a new acquire has the caller or the thread of the holder")
	}
	h.end("held")
	d.expect(id, protocol.Held)
}

// A library that can wait does, and is told of a cancellation.
func waiting(t *testing.T, p program) {
	d := p.connect(t, "full")
	id := d.acquire("a")
	d.hook("acquire ns-a").end("held") // the library's own limit
	d.expect(id, protocol.Held)

	cancelled := func(last string) (int64, string) {
		id := d.acquire("a")
		h := d.hook("acquire ns-a")
		h.order("keep a")
		h.end("await-cancel")
		d.cancel(id)
		h.line()
		h.end(last)
		return id, h.thread
	}
	id, _ = cancelled("fail interrupted")
	d.expectError(id, "interrupted", false)
	id, _ = cancelled("held")
	d.expectError(id, "gave up", false)

	lease, thread := cancelled("return a")
	d.expect(lease, protocol.OK)
	d.cancel(lease) // too late
	id = d.on(lease, protocol.Release)
	d.hook("release a").on(thread).uncancelled().end("return")
	d.expect(id, protocol.OK)
}

func now(t *testing.T) int64 {
	reading, ok := protocol.Monotonic()
	if !ok {
		t.Skip("processes share no clock on this system")
	}
	return int64(reading)
}

// A lease counts from before the attempt that succeeded, on the clock of the harness.
func deadline(t *testing.T, p program) {
	const length = int64(ttl - ttl*driftPPM/1_000_000 - time.Millisecond)
	// A kit may compute with floating-point numbers, or read two clocks.
	const rounding = int64(time.Microsecond)
	check := func(a protocol.Response, asked, earliest, latest int64) {
		t.Helper()
		if answered := now(t); a.At < asked || a.At > answered {
			t.Errorf("at_ns is %d, want %d to %d", a.At, asked, answered)
		}
		// A kit may compute the validity some time after it has read the clock, which only shortens it.
		if slack := now(t) - a.At; a.Valid == nil || a.At+*a.Valid-length < earliest-slack-rounding || a.At+*a.Valid-length > latest+rounding {
			t.Errorf("got %+v, want a lease of %d from between %d and %d", a, length, earliest, latest)
		}
	}
	d := p.connect(t, "plain")
	lease := d.acquire("a")
	h := d.hook("try ns-a")
	earliest := now(t)
	h.end("held")
	h = d.hook("try ns-a")
	latest := now(t)
	h.order("valid-for")
	h.end("return a")
	check(d.expect(lease, protocol.OK), latest, earliest, latest)
	asked := now(t)
	check(d.expect(d.on(lease, protocol.Check), protocol.OK), asked, earliest, latest)

	d = p.connect(t, "full")
	lease = d.acquire("a")
	h = d.hook("acquire ns-a")
	earliest = now(t)
	h.order("valid-since")
	latest = now(t)
	h.end("return a")
	check(d.expect(lease, protocol.OK), latest, earliest, latest)

	// A reentrant acquire extends the lease only once it has succeeded.
	id := d.on(lease, protocol.Reenter)
	h = d.hook("reenter a")
	h.order("valid-for")
	check(d.expect(d.on(lease, protocol.Check), protocol.OK), latest, earliest, latest)
	h.end("fail timeout")
	d.expect(id, protocol.Error)
	check(d.expect(d.on(lease, protocol.Check), protocol.OK), latest, earliest, latest)
	earliest = now(t)
	id = d.on(lease, protocol.Reenter)
	h = d.hook("reenter a")
	latest = now(t)
	h.order("valid-for")
	h.end("return a")
	d.expect(id, protocol.OK)
	check(d.expect(d.on(lease, protocol.Check), protocol.OK), latest, earliest, latest)
}

// The times of an acquire span all of its attempts, but not the wait for the connection.
func callTimes(t *testing.T, p program) {
	check := func(a protocol.Response, before, entered, returning int64) {
		t.Helper()
		if times := []int64{before, a.Started, entered, returning, a.Ended, now(t)}; !slices.IsSorted(times) {
			t.Errorf("got %+v, want the times %v in order", a, times)
		}
	}
	d := p.start(t, "plain")
	d.init()
	h := d.hook("connect -")
	lease := d.acquire("a")
	d.quiet()
	before := now(t)
	h.end("return")
	h = d.hook("try ns-a")
	entered := now(t)
	h.end("held")
	h = d.hook("try ns-a")
	returning := now(t)
	h.end("return a")
	check(d.expect(lease, protocol.OK), before, entered, returning)

	for _, c := range []struct {
		order string
		want  protocol.ResponseType
	}{{"fail reset", protocol.Error}, {"return", protocol.OK}} {
		before = now(t)
		id := d.on(lease, protocol.Release)
		h = d.hook("release a")
		entered = now(t)
		h.end(c.order)
		check(d.expect(id, c.want), before, entered, entered)
	}
}

// A release runs on the lease's thread, and can be retried.
func release(t *testing.T, p program) {
	d := p.connect(t, "plain")
	a, thread := d.hold("a")
	b, other := d.hold("b")
	if thread == other && thread != "0" {
		t.Error("two leases share the thread", thread)
	}
	id := d.on(a, protocol.Release)
	h := d.hook("release a").on(thread)
	if d.expect(d.on(a, protocol.Check), protocol.OK).Confirmed {
		t.Error("the lease is confirmed, though the library was not asked")
	}
	h.end("fail reset")
	d.expectError(id, "reset", false)
	id = d.on(a, protocol.Release)
	d.hook("release a").on(thread).end("return")
	d.expect(id, protocol.OK)
	d.expect(d.on(a, protocol.Release), protocol.Lost)
	d.expect(d.on(a, protocol.Check), protocol.Lost)

	id = d.on(b, protocol.Release)
	d.hook("release b").on(other).end("lost")
	d.expect(id, protocol.Lost)
	d.expect(d.on(b, protocol.Release), protocol.Lost)
}

// Each release has its own cancellation, which the library may ignore.
func cancelledRelease(t *testing.T, p program) {
	d := p.connect(t, "asking")
	lease, thread := d.hold("a")
	release := func(last string) int64 {
		id := d.on(lease, protocol.Release)
		h := d.hook("release a").on(thread).uncancelled()
		h.end("await-cancel")
		d.cancel(id)
		h.line()
		h.end(last)
		return id
	}
	d.expectError(release("fail interrupted"), "interrupted", false)
	d.expect(release("return"), protocol.OK)
}

func lossCallback(t *testing.T, p program) {
	d := p.connect(t, "full")
	a, thread := d.hold("a")
	b, _ := d.hold("b")
	failed, _ := d.hold("failed")
	id := d.on(failed, protocol.Release)
	d.hook("release failed").end("fail reset")
	d.expect(id, protocol.Error)

	// The callback comes from another thread, twice.
	id = d.on(b, protocol.Release)
	h := d.hook("release b")
	h.order("lose b")
	h.order("lose failed")
	h.order("lose a")
	h.order("lose a")
	d.expectLoss(b)
	d.expectLoss(failed)
	d.expectLoss(a)
	h.end("return")
	d.expect(id, protocol.OK)
	d.expect(d.on(a, protocol.Check), protocol.Lost)
	id = d.on(a, protocol.Release) // a lost lease still gets its release
	d.hook("release a").on(thread).end("return")
	d.expect(id, protocol.OK)

	// A loss before the grant follows it, unless it is that of an earlier attempt.
	for _, lost := range []string{"first", "second"} {
		id = d.acquire("c")
		h = d.hook("acquire ns-c")
		h.order("keep first")
		h.end("held")
		d.expect(id, protocol.Held)
		id = d.acquire("c")
		h = d.hook("acquire ns-c")
		h.order("keep second")
		h.order("lose " + lost)
		h.end("return c")
		if d.expect(id, protocol.OK); lost == "second" {
			d.expectLoss(id)
		} else {
			d.expect(d.on(id, protocol.Check), protocol.OK)
		}
	}
}

// A loss after a successful release is passed on, once. After any other end of a lease it is no news.
func lossAfterRelease(t *testing.T, p program) {
	d := p.connect(t, "full")
	release := func(lease int64, lock, last string, want protocol.ResponseType) {
		id := d.on(lease, protocol.Release)
		d.hook("release " + lock).end(last)
		d.expect(id, want)
	}
	released, _ := d.hold("released")
	release(released, "released", "return", protocol.OK)
	refused, _ := d.hold("refused")
	release(refused, "refused", "lost", protocol.Lost)
	outer, _ := d.hold("outer")
	inner := d.on(outer, protocol.Reenter)
	d.hook("reenter outer").end("return inner")
	d.expect(inner, protocol.OK)
	release(inner, "inner", "return", protocol.OK)

	d.try("other")
	h := d.hook("try ns-other")
	for _, lock := range []string{"released", "released", "refused", "outer"} {
		h.order("lose " + lock)
	}
	d.expectLoss(released)
	d.expectLoss(outer)
	release(outer, "outer", "return", protocol.OK)
	h.order("lose outer")
	d.quiet()
}

// A check asks the library. A holder that cannot find out does not use the lock, but has not lost it.
func validity(t *testing.T, p program) {
	d := p.connect(t, "asking")
	lease, thread := d.hold("a")
	for _, c := range []struct {
		reply string
		want  time.Duration
	}{{"return yes", 7 * time.Second}, {"fail timeout", 0}, {"return yes", 7 * time.Second}} {
		id := d.on(lease, protocol.Check)
		h := d.hook("valid a").on(thread)
		asked := now(t)
		h.end(c.reply)
		a := d.expect(id, protocol.OK)
		if a.Valid == nil || *a.Valid != int64(c.want) || a.At == 0 || a.At > asked {
			t.Errorf("%s: got %+v, want valid for %s from before %d", c.reply, a, c.want, asked)
		}
		if a.Confirmed != (c.want > 0) {
			t.Errorf("%s: confirmed is %t", c.reply, a.Confirmed)
		}
	}
	check := func(reply string) int64 {
		id := d.on(lease, protocol.Check)
		d.hook("valid a").end(reply)
		return id
	}
	for range 2 { // the library may take its denial back
		id := check("held")
		d.expectLoss(lease)
		d.expect(id, protocol.Lost)
		d.expect(check("held"), protocol.Lost)
		d.expect(check("fail timeout"), protocol.Lost)
		d.expect(check("return yes"), protocol.OK)
	}
}

// A check is answered even if the library does not.
func silentValidity(t *testing.T, p program) {
	slow.Test(t)
	t.Parallel()
	d := p.connect(t, "asking")
	lease, _ := d.hold("a")
	id := d.on(lease, protocol.Check)
	h := d.hook("valid a")
	if a := d.expect(id, protocol.OK); a.Valid == nil || *a.Valid != 0 {
		t.Errorf("got %+v, want no validity", a)
	}
	h.end("held")
	d.expectLoss(lease)
	d.quiet()
}

func reentrancy(t *testing.T, p program) {
	d := p.connect(t, "full")
	outer, thread := d.hold("a")
	id := d.on(outer, protocol.Reenter)
	d.hook("reenter a").on(thread).end("held")
	d.expect(id, protocol.Held)

	id = d.on(outer, protocol.Reenter) // the library waits for itself
	h := d.hook("reenter a")
	h.end("await-cancel")
	d.cancel(id)
	h.line()
	h.end("fail interrupted")
	d.expectError(id, "interrupted", false)

	for _, lost := range []bool{false, true} {
		inner := d.on(outer, protocol.Reenter)
		d.hook("reenter a").on(thread).end("return inner")
		d.expect(inner, protocol.OK)
		id = d.on(inner, protocol.Release)
		h = d.hook("release inner").on(thread)
		want := protocol.OK
		if lost {
			h.order("lose a")
			d.expectLoss(outer)
			d.expectLoss(inner)
			want = protocol.Lost
		}
		h.end("return")
		d.expect(id, protocol.OK)
		d.expect(d.on(outer, protocol.Check), want)
	}
	id = d.on(outer, protocol.Release)
	d.hook("release a").on(thread).end("return")
	d.expect(id, protocol.OK)
}

// A read inside a write is an ordinary try on the writer's thread, with a call of its own.
func readInWrite(t *testing.T, p program) {
	d := p.connect(t, "asking")
	outer, thread := d.hold("a")
	read := func(last string, want protocol.ResponseType) int64 {
		id := d.send(protocol.Request{Type: protocol.Reenter, Lease: outer, Shared: true})
		h := d.hook("try ns-a").on(thread)
		if got := h.order("tell"); !strings.HasPrefix(got, "a true true ") {
			t.Errorf("the adapter sees %q, want a shared call that is renewed", got)
		}
		h.order("keep inner")
		h.order("valid-for")
		h.end(last)
		d.expect(id, want)
		return id
	}
	read("held", protocol.Held)
	read("fail timeout", protocol.Error)
	inner := read("return inner", protocol.OK)

	id := d.on(inner, protocol.Check)
	d.hook("valid inner").on(thread).end("held")
	d.expectLoss(inner)
	d.expect(id, protocol.Lost)
	id = d.on(inner, protocol.Release)
	h := d.hook("release inner").on(thread)
	h.end("await-cancel")
	d.cancel(id)
	h.line()
	h.end("return")
	d.expect(id, protocol.OK)

	id = d.on(outer, protocol.Check)
	d.hook("valid a").on(thread).end("return yes")
	d.expect(id, protocol.OK)
	id = d.on(outer, protocol.Release)
	d.hook("release a").on(thread).uncancelled().end("return")
	d.expect(id, protocol.OK)
}

func downgrade(t *testing.T, p program) {
	d := p.connect(t, "full")
	writer, thread := d.hold("a")
	reader := d.on(writer, protocol.Downgrade)
	h := d.hook("downgrade a").on(thread)
	h.order("lose a") // not the reader's
	d.expectLoss(writer)
	h.end("return reader")
	d.expect(reader, protocol.OK)
	d.expect(d.on(writer, protocol.Check), protocol.Lost)
	d.expect(d.on(reader, protocol.Check), protocol.OK)
	id := d.on(reader, protocol.Release)
	d.hook("release reader").on(thread).end("return")
	d.expect(id, protocol.OK)

	for _, failure := range []string{"fail reset", "held"} {
		writer, thread = d.hold("b")
		id = d.on(writer, protocol.Downgrade)
		d.hook("downgrade b").end(failure)
		d.hook("release b").on(thread).end("return")
		d.expectError(id, "", false)
		d.expect(d.on(writer, protocol.Check), protocol.Lost)
	}
}

// Close cancels the acquires but no release, and leaves the leases to the library.
func closing(t *testing.T, p program) {
	d := p.connect(t, "full")
	a, _ := d.hold("a")
	c, _ := d.hold("c")
	d.on(c, protocol.Release)
	releasing := d.hook("release c")
	waiter := d.acquire("b")
	h := d.hook("acquire ns-b")
	id := d.send(protocol.Request{Type: protocol.Close})
	h.order("await-cancel")
	h.end("fail closed")
	d.expectError(waiter, "closed", false)
	h = d.hook("close -")
	releasing.uncancelled()
	h.order("lose a")
	d.expectLoss(a)
	h.end("return")
	d.expect(id, protocol.OK)
}

// An adapter that would make the harness misjudge the lock is stopped, with advice.
func misuse(t *testing.T, p program) {
	for _, c := range []struct{ variant, hook, order, advice string }{
		{"plain", "try", "lose a", "callback"},
		{"full", "acquire", "valid-for", "since"},
	} {
		d := p.connect(t, c.variant)
		d.acquire("a")
		h := d.hook(c.hook + " ns-a")
		h.order("keep a")
		h.end(c.order)
		if code := d.exit(); code != 1 || !strings.Contains(strings.ToLower(d.stderr.String()), c.advice) {
			t.Errorf("%s: exit code %d and %q, want 1 and %q", c.order, code, d.stderr.String(), c.advice)
		}
	}
}

// A kit ends with its input, whatever the library is doing.
func end(t *testing.T, p program) {
	d := p.connect(t, "plain")
	d.hold("a")
	d.acquire("b")
	d.hook("try ns-b")
	must(t, d.stdin.Close())
	if code := d.exit(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestGoKitSetsWallOffset(t *testing.T) {
	d := prepare(t, adapters.Kit{Language: "go"}).start(t, "skewed")
	a := d.expect(d.send(protocol.Request{Type: protocol.Describe, Protocol: 1, Settings: settings()}), protocol.OK)
	if !slices.Equal(a.Can, []protocol.Capability{protocol.CanSetWallClock}) {
		t.Errorf("declares %v", a.Can)
	}
	d.expect(d.send(protocol.Request{Type: protocol.Clock, Clock: &protocol.ClockSkew{Wall: int64(-time.Minute)}}), protocol.OK)
	must(t, d.stdin.Close())
	if d.exit(); !strings.Contains(d.stderr.String(), "offset -1m0s") {
		t.Errorf("the adapter printed %q, want the offset", d.stderr.String())
	}
}
