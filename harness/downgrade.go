package harness

import (
	"context"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/subjects"
)

// downgrade lets a writer go on as a reader and then release the lock, and reports whether it did. In the history
// that is a release, and beside it a shared acquire that does not wait.
func (t *task) downgrade(ctx context.Context, g *grant, o subjects.Options) bool {
	c := t.c
	w := c.run.scenario.Workload
	writer, ok := g.lease.(subjects.Downgrader)
	if !ok || o.Shared || !c.chance("downgrade", w.Downgrade) || c.locked() == nil {
		return false
	}
	if !g.end(history.OpRelease, history.Invoke) {
		return false // the close of its client has released it
	}
	t.renewProcess()
	o = subjects.Options{Try: true, Shared: true, NoRenewal: o.NoRenewal}
	a := t.ask(ctx, g.lock, &o, false)
	if a == nil {
		g.returned(history.Info, "by close", 0)
		return true
	}
	a.downgrades = g.event.Token
	lease, err := writer.Downgrade(a.ctx)
	if err == nil {
		g.returned(history.OK, "by downgrade", 0)
	} else {
		g.returned(history.Info, err.Error(), 0)
	}
	reader := a.returned(lease, err)
	a.tasks.returned()
	a.done()
	if reader != nil {
		t.hold(ctx, reader, c.upTo("hold", w.HoldMax.D()))
		t.release(ctx, reader)
	}
	return true
}
