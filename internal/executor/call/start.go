package call

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/sim"
)

// Start opens the subject's lock on a machine. It fails if the subject refuses the settings.
func (r *Run) Start(m world.Machine) (c *Client, err error) {
	env := m.Env()
	c = &Client{run: r, m: m, index: env.Client, rt: env.Runtime, env: env, grants: map[subjects.Lease]*Grant{}}
	c.env.Observe, c.env.Store = c, countingStore{env.Store, &r.health}
	c.env.Fail = func(err error) {
		if !c.Crashed() {
			r.fail(fmt.Errorf("client %s: %w", env.Owner, err))
		}
	}
	if node, ok := env.Node.(*sim.Node); ok && r.subject.UsesOracle {
		c.env.Oracle = oracle{c, node.World()}
	}
	c.locker, err = m.Open(c.env)
	return c, err
}

// oracle implements subjects.Oracle for one incarnation of a client.
type oracle struct {
	c *Client
	w *sim.World
}

func (o oracle) Record(key string) []byte {
	rec, _ := o.w.Peek(key)
	return rec.Value
}

func (o oracle) Wall() time.Duration { return sim.Epoch + o.w.Now() }

func (o oracle) Check(ok bool, format string, args ...any) {
	k := &o.c.run.Oracle
	if o.c.Crashed() {
		return
	}
	k.Checked++
	if ok {
		return
	}
	k.Failed++
	if k.Failed == 1 {
		k.At, k.Client, k.Detail = o.w.Now(), o.c.index, fmt.Sprintf(format, args...)
	}
}
