package harness

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// stillMachine is a machine on which nothing runs by itself, as in a process that
// was stopped: no alarm goes off and nobody waits for a notice. Its clock shows
// the true time less boot.
type stillMachine struct {
	machine
	boot time.Duration
}

func (m stillMachine) follow(*grant) {}

func (m stillMachine) passed(local, now time.Duration) (time.Duration, bool) {
	return local + m.boot, local+m.boot <= now
}

func (m stillMachine) trueAt(local time.Duration) time.Duration { return local + m.boot }

func (m stillMachine) surely(last, _ time.Duration) time.Duration { return last }

// stillRuntime is not asked for the time by what is tested here.
type stillRuntime struct{ lock.Runtime }

func (stillRuntime) Now() time.Duration { return 0 }

func (stillRuntime) Go(func()) (join func()) { return func() {} }

// paperLease is a lease that says what it is told to.
type paperLease struct {
	until time.Duration
	lost  context.Context
	lose  context.CancelCauseFunc
}

func (l *paperLease) Token() uint64                     { return 1 }
func (l *paperLease) ValidUntil() (time.Duration, bool) { return l.until, true }
func (l *paperLease) Lost() context.Context             { return l.lost }
func (l *paperLease) Release(context.Context) error     { return nil }

// paperRun is a run whose time stands still until a test moves it.
type paperRun struct {
	*run
	now time.Duration
}

func newPaperRun(final bool) *paperRun {
	p := &paperRun{}
	p.run = newRun(scenario.Scenario{Clients: 2, Locks: 1, TTL: scenario.Duration(10 * time.Second)}, subjects.Subject{}, func() time.Duration { return p.now })
	p.promises.EndIsFinal = final
	return p
}

func (p *paperRun) client(index int) *client {
	c := &client{run: p.run, m: stillMachine{boot: -100}, index: index, grants: map[subjects.Lease]*grant{}}
	c.running = &lockTasks{c: c}
	c.newTask()
	c.rt, c.locker = stillRuntime{}, scripted(nil)
	return c
}

// grantAt lets c be granted the lock at a true time, valid until another.
func (p *paperRun) grantAt(c *client, at, until time.Duration) (*grant, *paperLease) {
	return p.grantAfterWait(c, at, at, until)
}

// grantAfterWait is grantAt for an acquire that was invoked earlier.
func (p *paperRun) grantAfterWait(c *client, invoked, at, until time.Duration) (*grant, *paperLease) {
	p.now = invoked
	l := &paperLease{until: until + 100}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	o := subjects.Options{Try: true}
	call := c.tasks[0].ask(context.Background(), 0, &o, false)
	p.now = at
	return call.returned(l, nil), l
}

// told is the history as "10 expire, 15 release".
func (p *paperRun) told(c *client) string {
	p.rec.close()
	var all []string
	for _, e := range p.rec.history {
		if e.Client == c.index && e.Op != history.OpAcquire {
			when := strconv.FormatInt(e.At, 10)
			if e.Since != 0 {
				when = strconv.FormatInt(e.Since, 10) + "-" + when
			}
			all = append(all, when+" "+e.Op.String())
		}
	}
	return strings.Join(all, ", ")
}

// What ends a belief is heard of late, and recorded when it was.
func TestABeliefEndsWhenItDid(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*paperRun, *client, *grant, *paperLease)
		want string
	}{
		"released in time": {func(p *paperRun, _ *client, g *grant, _ *paperLease) {
			p.now = 9
			g.end(history.OpRelease, history.Invoke)
		}, "9 release"},
		"released late": {func(p *paperRun, _ *client, g *grant, _ *paperLease) {
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "10 expire, 15 release"},
		"released late, seen before": {func(p *paperRun, _ *client, g *grant, _ *paperLease) {
			p.now = 12
			g.follow()
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "10 expire, 15 release"},
		"crashed late": {func(p *paperRun, c *client, _ *grant, _ *paperLease) {
			p.now = 15
			c.crash()
		}, "10 expire, 15 crash"},
		"crashed in time": {func(p *paperRun, c *client, _ *grant, _ *paperLease) {
			p.now = 7
			c.crash()
		}, "7 crash"},
		"crashed, and then released": {func(p *paperRun, c *client, g *grant, _ *paperLease) {
			p.now = 7
			c.crash()
			p.now = 8
			if g.end(history.OpRelease, history.Invoke) {
				t.Error("a dead process releases")
			}
			p.now = 15
			g.follow()
		}, "7 crash"},
		"renewed in between": {func(p *paperRun, _ *client, g *grant, l *paperLease) {
			p.now = 9
			l.until = 120
			g.follow()
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "15 release"},
		"renewed, then late": {func(p *paperRun, _ *client, g *grant, l *paperLease) {
			l.until = 113
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "13 expire, 15 release"},
		"told, and heard of it late": {func(p *paperRun, _ *client, g *grant, l *paperLease) {
			p.now = 3
			g.follow()
			l.lose(errors.New("taken"))
			p.now = 7
			g.follow()
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "3-7 lost, 15 release"},
		"told, and released before anybody heard": {func(p *paperRun, _ *client, g *grant, l *paperLease) {
			p.now = 3
			g.follow()
			l.lose(errors.New("taken"))
			p.now = 7
			g.end(history.OpRelease, history.Invoke)
		}, "3-7 lost, 7 release"},
		"released is no loss": {func(p *paperRun, _ *client, g *grant, l *paperLease) {
			l.lose(lock.ErrReleased)
			p.now = 7
			g.follow()
		}, ""},
		"granted too late to believe": {func(p *paperRun, c *client, _ *grant, _ *paperLease) {
			p.now = 16
			c.settleAll()
			g, _ := p.grantAt(c, 20, 18)
			g.follow()
		}, "10 expire, 20 expire"},
		"over at the end of the run": {func(p *paperRun, c *client, _ *grant, _ *paperLease) {
			p.now = 15
			p.rec.cut()
			p.now = 18
			c.settleAll()
		}, "10 expire"},
		"believed at the end of the run": {func(p *paperRun, c *client, g *grant, _ *paperLease) {
			p.now = 8
			p.rec.cut()
			p.now = 18
			c.settleAll()
			g.end(history.OpRelease, history.Invoke)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPaperRun(true)
			holder := p.client(0)
			g, l := p.grantAt(holder, 1, 10)
			g.follow()
			c.act(p, holder, g, l)
			if got := p.told(holder); got != c.want {
				t.Errorf("recorded %q, want %q", got, c.want)
			}
			if err := linearizability.Validate(p.rec.history); err != nil {
				t.Error(err)
			}
		})
	}
}

// A belief that ended may come back. Where nobody looked in between, a lock that
// promises that an end is final has extended it in time; of any other that is not
// sure.
func TestABeliefThatEndedComesBack(t *testing.T) {
	for name, c := range map[string]struct {
		final  bool
		looked bool
		want   string
	}{
		"seen to end":                    {false, true, "10 expire, 12 resume, 20 expire"},
		"seen to end, against its word":  {true, true, "10 expire, 12 resume, 20 expire"},
		"not seen":                       {false, false, "10 expire, 12 resume, 20 expire"},
		"not seen, and the end is final": {true, false, "20 expire"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPaperRun(c.final)
			holder := p.client(0)
			g, l := p.grantAt(holder, 1, 10)
			g.follow()
			if c.looked {
				p.now = 11
				g.follow()
			}
			l.until = 120
			p.now = 12
			g.follow()
			p.now = 30
			g.follow()
			if got := p.told(holder); got != c.want {
				t.Errorf("recorded %q, want %q", got, c.want)
			}
		})
	}
}

// Two holders, one after the other, on a machine that was stopped for long: the
// first gives back late what ended in time.
func TestALateReleaseAccusesNobody(t *testing.T) {
	p := newPaperRun(true)
	first, second := p.client(0), p.client(1)
	old, _ := p.grantAt(first, 1, 10)
	old.follow()
	late, _ := p.grantAfterWait(second, 2, 12, 22)
	p.now = 15
	old.end(history.OpRelease, history.Invoke)
	late.end(history.OpRelease, history.Invoke)
	p.rec.close()
	v := new(linearizability.Checker).Check(t.Context(), history.Params{TTL: 10, End: 20}, p.rec.history)
	if found, _ := v.Property(linearizability.MutualExclusion); found.Verdict != linearizability.OK {
		t.Errorf("%s: %s", found.Verdict, found.Detail)
	}
}

// A loss that was heard of late ends the belief when it may have been told, and is
// reported when it was heard: neither of the two accuses a correct lock.
func TestALateNoticeAccusesNobody(t *testing.T) {
	p := newPaperRun(true)
	p.promises = history.LeasePromises(10, 0)
	first, second := p.client(0), p.client(1)
	g, l := p.grantAt(first, 1, 11)
	p.now = 2
	try := subjects.Options{Try: true}
	second.tasks[0].ask(t.Context(), 0, &try, false).returned(nil, lock.ErrHeld) // contention, so that exclusion is checked
	p.now = 4
	g.follow()
	l.lose(errors.New("the clock says so"))
	h, _ := p.grantAt(second, 12, 22)
	p.now = 14
	g.follow()
	h.end(history.OpRelease, history.Invoke)
	p.rec.close()
	v := new(linearizability.Checker).Check(t.Context(),
		history.Params{TTL: 10, End: 20, Promises: p.promises}, p.rec.history)
	for _, name := range []string{linearizability.MutualExclusion, linearizability.LeaseKept} {
		if found, _ := v.Property(name); found.Verdict != linearizability.OK {
			t.Errorf("%s is %s: %s%s", name, found.Verdict, found.Detail, v.Malformed)
		}
	}
}

// distantLease is a lease of which is known what its holder, another process, reported last.
type distantLease struct {
	*paperLease
	report subjects.Report
}

func (l *distantLease) Check(context.Context) error { return nil }
func (l *distantLease) Report() subjects.Report     { return l.report }

// says makes the holder report its lease, valid until a true time, as it was at another.
func (l *distantLease) says(at, until time.Duration) {
	l.report = subjects.Report{At: at + 100, By: at + 100, HeldUntil: at + 100, Until: until + 100, Bounded: true}
}

// The holder was granted the lock at 0 until 10, and said so.
func TestABeliefInAnotherProcessEndsWhenThatSaysSo(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*paperRun, *client, *grant, *distantLease)
		want string
	}{
		"renewed in time, reported late": {func(p *paperRun, _ *client, g *grant, l *distantLease) {
			p.now = 12
			g.follow() // the process is stopped
			l.says(9, 19)
			g.follow()
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "15 release"},
		"confirmed to be over": {func(p *paperRun, _ *client, g *grant, l *distantLease) {
			p.now = 14
			l.says(13, 10)
			g.follow()
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "10 expire, 15 release"},
		"released without news": {func(p *paperRun, _ *client, g *grant, _ *distantLease) {
			p.now = 15
			g.end(history.OpRelease, history.Invoke)
		}, "10 expire, 15 release"},
		"crashed without news": {func(p *paperRun, c *client, _ *grant, _ *distantLease) {
			p.now = 15
			c.crash()
		}, "10 expire, 15 crash"},
		"left without news": {func(p *paperRun, _ *client, g *grant, _ *distantLease) {
			p.now = 9
			g.leave()
			p.now = 15
			g.follow()
		}, "10 expire"},
		"at the end of the history": {func(p *paperRun, c *client, _ *grant, _ *distantLease) {
			p.now = 15
			c.settleAll()
		}, "10 expire"},
		"lost, heard of late": {func(p *paperRun, _ *client, g *grant, l *distantLease) {
			p.now = 8
			l.report.HeldUntil, l.report.At, l.report.By = 103, 105, 105
			l.lose(lock.ErrLost)
			g.follow()
		}, "3-5 lost"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPaperRun(true)
			client := p.client(0)
			paper := &paperLease{}
			paper.lost, paper.lose = context.WithCancelCause(context.Background())
			l := &distantLease{paperLease: paper}
			l.says(0, 10)
			o := subjects.Options{Try: true}
			g := client.tasks[0].ask(context.Background(), 0, &o, false).returned(l, nil)
			c.act(p, client, g, l)
			if got := p.told(client); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

// A wait limit that was over before the answer came is recorded before it, when it
// was over, whichever task got to run first.
func TestAWaitLimitIsOverWhenItIs(t *testing.T) {
	p := newPaperRun(true)
	c := p.client(0)
	p.now = 5
	o := subjects.Options{WaitLimit: 110 * time.Nanosecond} // of a clock that reads 100 more than true
	a := c.tasks[0].ask(t.Context(), 0, &o, false)
	a.done()
	p.now = 20
	a.returned(nil, errors.New("not granted in time"))
	if got := p.told(c); got != "10 give-up" {
		t.Errorf("recorded %q, want the give-up at 10", got)
	}
	if err := linearizability.Validate(p.rec.history); err != nil {
		t.Error(err)
	}
}

// A grant that its client's close gave back before it could be recorded is none.
func TestAGrantThatMeetsAClose(t *testing.T) {
	p := newPaperRun(true)
	c := p.client(0)
	p.now = 1
	o := subjects.Options{Try: true}
	a := c.tasks[0].ask(t.Context(), 0, &o, false)
	c.closed++
	p.now = 3
	l := &paperLease{until: 110}
	l.lost, l.lose = context.WithCancelCause(t.Context())
	a.returned(l, nil)
	if got := p.told(c); got != "3 release, 3 release" {
		t.Errorf("recorded %q, want the release at once", got)
	}
	if err := linearizability.Validate(p.rec.history); err != nil {
		t.Error(err)
	}
}

// A lease that its holder left to run out, and that a close gave back before its
// holder was told, is given back: nobody owes a notice any more.
func TestACloseGivesBackWhatWasLeft(t *testing.T) {
	p := newPaperRun(true)
	c := p.client(0)
	g, _ := p.grantAt(c, 1, 10)
	p.now = 11
	g.leave()
	p.now = 12
	if live := c.live(); len(live) != 1 || !live[0].endBy(c.newTask().process, history.OpRelease, history.Invoke) {
		t.Error("a close finds nothing to give back")
	}
	if got := p.told(c); got != "10 expire, 12 release" {
		t.Errorf("recorded %q", got)
	}
}
