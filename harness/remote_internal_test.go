package harness

import (
	"context"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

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
