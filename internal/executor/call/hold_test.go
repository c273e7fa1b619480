package call

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// stoppedMachine is a machine on which nothing runs spontaneously, like a paused process: no alarm
// fires and no task waits for a loss notice. Its clock reads the true time minus boot.
type stoppedMachine struct {
	world.Machine
	boot time.Duration
}

func (m stoppedMachine) Watch(subject.Lease, func() bool, func() (time.Duration, bool)) world.Watch {
	return world.Watch{}
}

func (m stoppedMachine) ReachedAt(local, now time.Duration) (time.Duration, bool) {
	return local + m.boot, local+m.boot <= now
}

func (m stoppedMachine) TrueAt(local time.Duration) time.Duration { return local + m.boot }

func (m stoppedMachine) CertainUntil(last, _ time.Duration) time.Duration { return last }

// stoppedRuntime has a clock that stays at zero, and runs no tasks.
type stoppedRuntime struct{ lock.Runtime }

func (stoppedRuntime) Now() time.Duration { return 0 }

func (stoppedRuntime) Go(func()) (join func()) { return func() {} }

// fakeLease is a lease whose state the test sets.
type fakeLease struct {
	until time.Duration
	lost  context.Context
	lose  context.CancelCauseFunc
}

func (l *fakeLease) Token() uint64                     { return 1 }
func (l *fakeLease) ValidUntil() (time.Duration, bool) { return l.until, true }
func (l *fakeLease) Lost() context.Context             { return l.lost }
func (l *fakeLease) Release(context.Context) error     { return nil }

// fakeRun is a run whose time only the test advances.
type fakeRun struct {
	*Run
	// end, if set, is the end of the history.
	now, end time.Duration
}

func newFakeRun(final bool) *fakeRun {
	p := &fakeRun{}
	p.Run = NewRun(scenario.Scenario{Clients: 2, Locks: 1, TTL: scenario.Duration(10 * time.Second)}, subjects.Subject{}, func() time.Duration { return p.now }, nil)
	p.promises.EndIsFinal = final
	return p
}

func (p *fakeRun) client(index int) *Client {
	c := &Client{run: p.Run, m: stoppedMachine{boot: -100}, index: index, grants: map[subject.Lease]*Grant{}}
	c.NewThread()
	c.rt, c.locker = stoppedRuntime{}, struct{ subject.Locker }{}
	return c
}

// grantAt grants c the lock at one true time, valid until another.
func (p *fakeRun) grantAt(c *Client, at, until time.Duration) (*Grant, *fakeLease) {
	return p.grantAfterWait(c, at, at, until)
}

// grantAfterWait is grantAt for an acquire that was invoked earlier.
func (p *fakeRun) grantAfterWait(c *Client, invoked, at, until time.Duration) (*Grant, *fakeLease) {
	p.now = invoked
	l := &fakeLease{until: until + 100}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	o := subject.Options{Try: true}
	call := c.threads[0].beginAcquire(context.Background(), Invocation{Lock: "k", Options: o})
	p.now = at
	return call.granted(l), l
}

// close sorts the history, and cuts it at its end.
func (p *fakeRun) close() { p.history = p.Take(0, cmp.Or(p.end, p.now), []string{"k"}) }

// events closes the history and returns c's events, as in "10 expire, 15 release".
func (p *fakeRun) events(c *Client) string {
	p.close()
	var all []string
	for _, e := range p.history {
		if e.Client == c.index && e.Op != history.OpAcquire {
			when := strconv.FormatInt(e.At, 10)
			if e.NotBefore != 0 {
				when = strconv.FormatInt(e.NotBefore, 10) + "-" + when
			}
			all = append(all, when+" "+e.Op.String())
		}
	}
	return strings.Join(all, ", ")
}

// The end of a hold is recorded at the time it happened, however late it is noticed.
func TestHoldEndIsBackdated(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*fakeRun, *Client, *Grant, *fakeLease)
		want string
	}{
		"released in time": {func(p *fakeRun, _ *Client, g *Grant, _ *fakeLease) {
			p.now = 9
			g.beginRelease(g.event.Process)
		}, "9 release"},
		"released late": {func(p *fakeRun, _ *Client, g *Grant, _ *fakeLease) {
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "10 expire, 15 release"},
		"released late, seen before": {func(p *fakeRun, _ *Client, g *Grant, _ *fakeLease) {
			p.now = 12
			g.poll()
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "10 expire, 15 release"},
		"crashed late": {func(p *fakeRun, c *Client, _ *Grant, _ *fakeLease) {
			p.now = 15
			c.Crash()
		}, "10 expire, 15 crash"},
		"crashed in time": {func(p *fakeRun, c *Client, _ *Grant, _ *fakeLease) {
			p.now = 7
			c.Crash()
		}, "7 crash"},
		"crashed, and then released": {func(p *fakeRun, c *Client, g *Grant, _ *fakeLease) {
			p.now = 7
			c.Crash()
			p.now = 8
			if g.beginRelease(g.event.Process) {
				t.Error("a crashed process released the lock")
			}
			p.now = 15
			g.poll()
		}, "7 crash"},
		"renewed in between": {func(p *fakeRun, _ *Client, g *Grant, l *fakeLease) {
			p.now = 9
			l.until = 120
			g.poll()
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "15 release"},
		"renewed, then late": {func(p *fakeRun, _ *Client, g *Grant, l *fakeLease) {
			l.until = 113
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "13 expire, 15 release"},
		"lost, noticed late": {func(p *fakeRun, _ *Client, g *Grant, l *fakeLease) {
			p.now = 3
			g.poll()
			l.lose(errors.New("taken"))
			p.now = 7
			g.poll()
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "3-7 lost, 15 release"},
		"lost, released before the next poll": {func(p *fakeRun, _ *Client, g *Grant, l *fakeLease) {
			p.now = 3
			g.poll()
			l.lose(errors.New("taken"))
			p.now = 7
			g.beginRelease(g.event.Process)
		}, "3-7 lost, 7 release"},
		"a release is not a loss": {func(p *fakeRun, _ *Client, g *Grant, l *fakeLease) {
			l.lose(lock.ErrReleased)
			p.now = 7
			g.poll()
		}, ""},
		"granted too late to hold": {func(p *fakeRun, c *Client, _ *Grant, _ *fakeLease) {
			p.now = 16
			c.Flush([]string{"k"})
			g, _ := p.grantAt(c, 20, 18)
			g.poll()
		}, "10 expire, 20 expire"},
		"over at the end of the run": {func(p *fakeRun, c *Client, _ *Grant, _ *fakeLease) {
			p.now = 15
			p.end = p.now
			p.now = 18
			c.Flush([]string{"k"})
		}, "10 expire"},
		"held at the end of the run": {func(p *fakeRun, c *Client, g *Grant, _ *fakeLease) {
			p.now = 8
			p.end = p.now
			p.now = 18
			c.Flush([]string{"k"})
			g.beginRelease(g.event.Process)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := newFakeRun(true)
			holder := p.client(0)
			g, l := p.grantAt(holder, 1, 10)
			g.poll()
			c.act(p, holder, g, l)
			if got := p.events(holder); got != c.want {
				t.Errorf("recorded %q, want %q", got, c.want)
			}
			if err := linearizability.Validate(history.Params{}, p.history); err != nil {
				t.Error(err)
			}
		})
	}
}

// An expired hold may resume. If no poll saw the expiry, a lock that promises EndIsFinal is assumed
// to have renewed in time, and any other lock is not.
func TestHoldResumes(t *testing.T) {
	for name, c := range map[string]struct {
		final  bool
		looked bool
		want   string
	}{
		"seen to end":                      {false, true, "10 expire, 12 resume, 20 expire"},
		"seen to end, despite the promise": {true, true, "10 expire, 12 resume, 20 expire"},
		"not seen":                         {false, false, "10 expire, 12 resume, 20 expire"},
		"not seen, and the end is final":   {true, false, "20 expire"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newFakeRun(c.final)
			holder := p.client(0)
			g, l := p.grantAt(holder, 1, 10)
			g.poll()
			if c.looked {
				p.now = 11
				g.poll()
			}
			l.until = 120
			p.now = 12
			g.poll()
			p.now = 30
			g.poll()
			if got := p.events(holder); got != c.want {
				t.Errorf("recorded %q, want %q", got, c.want)
			}
		})
	}
}

// The first holder's lease expires in time, but its release comes after the second holder's grant.
func TestHoldLateReleaseIsNoViolation(t *testing.T) {
	p := newFakeRun(true)
	first, second := p.client(0), p.client(1)
	old, _ := p.grantAt(first, 1, 10)
	old.poll()
	late, _ := p.grantAfterWait(second, 2, 12, 22)
	p.now = 15
	old.beginRelease(old.event.Process)
	late.beginRelease(late.event.Process)
	p.close()
	v := linearizability.Check(t.Context(), history.Params{TTL: 10, End: 20}, p.history)
	if found, _ := v.Property(verdict.MutualExclusion); found.Verdict != verdict.OK {
		t.Errorf("%s: %s", found.Verdict, found.Detail)
	}
}

// A loss that is noticed late ends the hold at the earliest possible time, and counts as notified at
// the latest. Neither may fail a correct lock.
func TestHoldLateNoticeIsNoViolation(t *testing.T) {
	p := newFakeRun(true)
	p.promises = history.LeasePromises(10, 0)
	first, second := p.client(0), p.client(1)
	g, l := p.grantAt(first, 1, 11)
	p.now = 2
	try := subject.Options{Try: true}
	second.threads[0].beginAcquire(t.Context(), Invocation{Lock: "k", Options: try}).failed(lock.ErrHeld) // contention, so that exclusion is checked
	p.now = 4
	g.poll()
	l.lose(errors.New("the clock says so"))
	h, _ := p.grantAt(second, 12, 22)
	p.now = 14
	g.poll()
	h.beginRelease(h.event.Process)
	p.close()
	v := linearizability.Check(t.Context(),
		history.Params{TTL: 10, End: 20, Promises: p.promises}, p.history)
	for _, name := range []string{verdict.MutualExclusion, verdict.LeaseRetention} {
		if found, _ := v.Property(name); found.Verdict != verdict.OK {
			t.Errorf("%s is %s: %s%s", name, found.Verdict, found.Detail, v.Malformed)
		}
	}
}

// fakeRemoteLease is a lease in another process, known only from its last report.
type fakeRemoteLease struct {
	*fakeLease
	report subjects.Report
}

func (l *fakeRemoteLease) Check(context.Context) error { return nil }
func (l *fakeRemoteLease) OnLossAfterRelease(func())   {}
func (l *fakeRemoteLease) Report() subjects.Report     { return l.report }

// reportAt sets the report made at one true time, of a lease valid until another.
func (l *fakeRemoteLease) reportAt(at, until time.Duration) {
	l.report = subjects.Report{At: at + 100, By: at + 100, HeldUntil: at + 100, Until: until + 100, Bounded: true}
}

// In each case the holder has reported a grant at 0 that is valid until 10.
func TestHoldOfRemoteLease(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*fakeRun, *Client, *Grant, *fakeRemoteLease)
		want string
	}{
		"renewed in time, reported late": {func(p *fakeRun, _ *Client, g *Grant, l *fakeRemoteLease) {
			p.now = 12
			g.poll() // the process is stopped
			l.reportAt(9, 19)
			g.poll()
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "15 release"},
		"confirmed to be over": {func(p *fakeRun, _ *Client, g *Grant, l *fakeRemoteLease) {
			p.now = 14
			l.reportAt(13, 10)
			g.poll()
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "10 expire, 15 release"},
		"released without a report": {func(p *fakeRun, _ *Client, g *Grant, _ *fakeRemoteLease) {
			p.now = 15
			g.beginRelease(g.event.Process)
		}, "10 expire, 15 release"},
		"crashed without a report": {func(p *fakeRun, c *Client, _ *Grant, _ *fakeRemoteLease) {
			p.now = 15
			c.Crash()
		}, "10 expire, 15 crash"},
		"left without a report": {func(p *fakeRun, _ *Client, g *Grant, _ *fakeRemoteLease) {
			p.now = 9
			g.abandon()
			p.now = 15
			g.poll()
		}, "10 expire"},
		"at the end of the history": {func(p *fakeRun, c *Client, _ *Grant, _ *fakeRemoteLease) {
			p.now = 15
			c.Flush([]string{"k"})
		}, "10 expire"},
		"lost, reported late": {func(p *fakeRun, _ *Client, g *Grant, l *fakeRemoteLease) {
			p.now = 8
			l.report.HeldUntil, l.report.At, l.report.By = 103, 105, 105
			l.lose(lock.ErrLost)
			g.poll()
		}, "3-5 lost"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newFakeRun(true)
			client := p.client(0)
			fake := &fakeLease{}
			fake.lost, fake.lose = context.WithCancelCause(context.Background())
			l := &fakeRemoteLease{fakeLease: fake}
			l.reportAt(0, 10)
			o := subject.Options{Try: true}
			g := client.threads[0].beginAcquire(context.Background(), Invocation{Lock: "k", Options: o}).granted(l)
			c.act(p, client, g, l)
			if got := p.events(client); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

// A wait limit reached before the acquire returned is recorded at its own time, whichever task runs
// first.
func TestWaitLimitIsBackdated(t *testing.T) {
	p := newFakeRun(true)
	c := p.client(0)
	p.now = 5
	o := subject.Options{WaitLimit: 110 * time.Nanosecond} // the local clock is 100 ahead of true time
	a := c.threads[0].beginAcquire(t.Context(), Invocation{Lock: "k", Options: o})
	a.cleanup()
	p.now = 20
	a.failed(errors.New("not granted in time"))
	if got := p.events(c); got != "10 give-up" {
		t.Errorf("recorded %q, want the give-up at 10", got)
	}
	if err := linearizability.Validate(history.Params{}, p.history); err != nil {
		t.Error(err)
	}
}

// If the client is closed before a grant is recorded, the grant is released at once.
func TestCloseDuringAcquireReleasesGrant(t *testing.T) {
	p := newFakeRun(true)
	c := p.client(0)
	p.now = 1
	o := subject.Options{Try: true}
	a := c.threads[0].beginAcquire(t.Context(), Invocation{Lock: "k", Options: o})
	c.closes++
	p.now = 3
	l := &fakeLease{until: 110}
	l.lost, l.lose = context.WithCancelCause(t.Context())
	a.granted(l)
	if got := p.events(c); got != "3 release, 3 release" {
		t.Errorf("recorded %q, want the release at once", got)
	}
	if err := linearizability.Validate(history.Params{}, p.history); err != nil {
		t.Error(err)
	}
}

// Closing releases an abandoned lease, so that no loss notice is due for it.
func TestCloseReleasesAbandonedGrant(t *testing.T) {
	p := newFakeRun(true)
	c := p.client(0)
	g, _ := p.grantAt(c, 1, 10)
	p.now = 11
	g.abandon()
	p.now = 12
	if live := c.liveGrants(); len(live) != 1 || !live[0].beginRelease(c.NewThread().process) {
		t.Error("close found no grant to release")
	}
	if got := p.events(c); got != "10 expire, 12 release" {
		t.Errorf("recorded %q", got)
	}
}

// A slow renewal that began within the acquire must not look like none.
func TestRenewalFromBeforeGrantIsRecorded(t *testing.T) {
	p := newFakeRun(true)
	c := p.client(0)
	_, l := p.grantAt(c, 10, 50)
	p.now = 20
	c.RenewReturned(l, nil, false)
	if got := p.events(c); got != "20 renew, 20 renew" {
		t.Error(got)
	}
}
