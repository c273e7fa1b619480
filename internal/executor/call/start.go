package call

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// Start returns a new Client that runs on the machine m, and opens the subject's locker for it.
// Start fails if the locker cannot be opened, for example because the subject rejects the settings.
func (r *Run) Start(m world.Machine) (c *Client, err error) {
	env := m.Env()
	c = &Client{run: r, m: m, index: env.Client, rt: env.Runtime, env: env, grants: map[subject.Lease]*Grant{}}

	// Set up c.env, which the subject receives. The subject reports its renewals to c, which records
	// them. It sends its requests through a countingStore, which counts them.
	c.env.Observe = c
	c.env.Store = countingStore{env.Store, &r.health}
	c.env.Fail = func(err error) {
		// An error after a crash is a consequence of the crash, and must not end the run.
		if !c.Crashed() {
			r.fail(fmt.Errorf("client %s: %w", env.Owner, err))
		}
	}
	if node := c.Node(); node != nil && r.subject.UsesOracle {
		c.env.Observe = oracle{Observer: c, c: c, node: node, w: node.World()}
	}
	// Record a restart before the locker is opened, because the new process may at once remove the
	// record that its predecessor left. A probe records the start itself, after a warm-up.
	if _, again := r.started.LoadOrStore(c.index, true); again && !r.scenario.Kind.IsProbe() {
		r.add(history.Event{Client: c.index, Op: history.OpStart, Phase: history.Info})
	}
	c.locker, err = m.Open(c.env)
	return c, err
}

// Node returns the simulated host on which the client runs, or nil in the live world.
func (c *Client) Node() *sim.Node { return world.NodeOf(c.m) }

// An oracle implements subjects.Oracle for one Client in the simulator. It lets the subject see the
// true state of the simulated world, and compare that state with what the subject's own API
// reports. The subject finds the oracle in Env.Observe; see subjects.OracleOf.
type oracle struct {
	subject.Observer
	c    *Client
	node *sim.Node
	w    *sim.World
}

// Record returns the value that the simulated store has for key, or nil. It sends no request.
func (o oracle) Record(key string) []byte {
	rec, _ := o.w.Peek(key)
	return rec.Value
}

// Local returns the time on the client's clock. The runtime's Now method returns that time too, but
// the simulator may switch to another goroutine during a call of Now. It never does so during a
// call of Local.
func (o oracle) Local() time.Duration { return o.node.Local() }

// Wall returns the time that the client's wall clock would show if that clock were exact.
func (o oracle) Wall() time.Duration { return sim.Epoch + o.w.Now() }

// Check counts one assertion of the subject in Run.Assertions, and keeps the message if the assertion
// is the first to fail. It ignores the assertions of a client that has crashed.
func (o oracle) Check(ok bool, format string, args ...any) {
	k := &o.c.run.Assertions
	if o.c.Crashed() {
		return
	}
	k.Checked++
	if ok {
		return
	}
	k.Failed++
	if k.Failed == 1 {
		k.At = history.Duration(o.w.Now())
		k.Client = o.c.index
		k.Detail = fmt.Sprintf(format, args...)
	}
}
