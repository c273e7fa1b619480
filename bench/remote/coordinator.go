package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/subjects"
)

// Config says what Measure measures. All fields are required but Progress.
type Config struct {
	// Conn is used for nothing else.
	Conn *natsgo.Conn
	// Name tells measurements on one server apart.
	Name  string
	Build string
	// Agents is how many must join, Clients how many clients they run together.
	Agents, Clients int
	// Candidate is the lock on a store that all agents reach, and Container where it is there.
	Candidate bench.Candidate
	Container string
	// Duration is that of the hand-offs. Clients hold the lock for about Hold, and wait for about Think before
	// they ask again.
	Duration, Hold, Think time.Duration
	// Trials is how many holders crash.
	Trials int
	// Tell is told who joins and who leaves.
	Tell func(line string)
	// Progress is told how much of the time is over, about.
	Progress func(done, total time.Duration)
}

// Validate refuses what cannot be measured.
func (c Config) Validate() error {
	if err := CheckName(c.Name); err != nil {
		return err
	}
	for _, n := range []struct {
		name               string
		value, least, most int
	}{{"agents", c.Agents, 2, 100}, {"clients", c.Clients, c.Agents, 1024}, {"trials", c.Trials, 1, 10_000}} {
		if n.value < n.least || n.value > n.most {
			return fmt.Errorf("%s %d is not between %d and %d", n.name, n.value, n.least, n.most)
		}
	}
	for _, d := range []struct {
		name        string
		value, most time.Duration
	}{{"duration", c.Duration - 1, time.Hour}, {"hold", c.Hold, time.Minute}, {"think", c.Think, time.Minute}} {
		if d.value < 0 || d.value > d.most {
			return fmt.Errorf("%s is not between 0 and %s", d.name, d.most)
		}
	}
	return nil
}

// run is one Measure under way.
type run struct {
	Config
	ctx     context.Context
	result  *bench.Result
	members []*member
	probes  sync.WaitGroup

	done, total time.Duration
}

// Measure waits for the agents and measures hand-offs and failovers among them. When ctx ends it returns what
// there is, Incomplete, and no error. If an agent is lost, that is an error beside what there is.
func Measure(ctx context.Context, c Config) (*bench.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	working, cancel := context.WithCancelCause(ctx)
	r := &run{Config: c, ctx: working, result: bench.Here(bench.Machines)}
	defer r.probes.Wait()
	defer cancel(nil)
	c.Conn.SetClosedHandler(func(conn *natsgo.Conn) { cancel(closed(conn)) })
	err := r.gather()
	if err == nil {
		for _, m := range r.members {
			stop := context.AfterFunc(m.ctx, func() { cancel(context.Cause(m.ctx)) })
			defer stop()
		}
		err = r.measure()
	}
	why := ""
	if err != nil {
		why = redact.String(err.Error())
		r.result.Incomplete = true
	}
	if ctx.Err() != nil {
		why, err = "it was interrupted", nil
		r.result.Notes = append(r.result.Notes, "interrupted: what had been measured until then")
	}
	r.dismiss(why)
	return r.result, err
}

// dismiss tells all agents that it is over, and why if that is early. It does not wait long for one that is gone.
func (r *run) dismiss(why string) {
	ctx, cancel := context.WithTimeout(context.Background(), probeWithin)
	defer cancel()
	var all sync.WaitGroup
	for _, m := range r.members {
		all.Go(func() { _, _ = r.Conn.RequestWithContext(ctx, agentSubject(r.Name, m.ID, aboutEnd), []byte(why)) })
	}
	all.Wait()
}

// gather waits until as many agents as are wanted have joined. Who leaves before that is replaced.
func (r *run) gather() error {
	if err := r.alone(); err != nil {
		return err
	}
	joins, err := r.Conn.SubscribeSync(joinSubject(r.Name))
	if err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	r.Tell(fmt.Sprintf("waits for %d agents; on each machine: lockbench agent --name %s", r.Agents, r.Name))
	for len(r.members) < r.Agents {
		within, cancel := context.WithTimeout(r.ctx, silence/10)
		m, err := joins.NextMsgWithContext(within)
		cancel()
		if r.ctx.Err() != nil {
			return context.Cause(r.ctx)
		}
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("nats: %w", err)
		}
		r.dropLost()
		if err == nil {
			r.admit(m)
		}
	}
	_ = joins.Unsubscribe()
	for i, m := range r.members {
		m.number = i + 1
	}
	// From here on, who comes late is told so.
	_, err = r.Conn.Subscribe(joinSubject(r.Name), func(m *natsgo.Msg) { // ends with the connection
		_ = m.Respond(encode(welcome{schema, r.Build, "it has all its agents; try again later, or give another --name"}))
	})
	return err
}

// alone refuses a second coordinator of the same name: agents would listen to both.
func (r *run) alone() error {
	ctx, cancel := context.WithTimeout(r.ctx, probeWithin)
	defer cancel()
	_, err := r.Conn.RequestWithContext(ctx, joinSubject(r.Name), encode(hello{Schema: schema, Build: r.Build}))
	if errors.Is(err, natsgo.ErrNoResponders) {
		return nil
	}
	if err == nil || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("another lockbench machines --name %s runs on this server; wait for it, or give another --name", r.Name)
	}
	return fmt.Errorf("nats: %w", err)
}

// admit answers an agent that wants to join.
func (r *run) admit(ask *natsgo.Msg) {
	var h hello
	if err := json.Unmarshal(ask.Data, &h); err != nil {
		r.Tell("somebody who wants to join cannot be understood: " + err.Error())
		return
	}
	w := welcome{Schema: schema, Build: r.Build}
	if h.ID == "" {
		_ = ask.Respond(encode(w)) // another coordinator, which will end
		return
	}
	if err := refuse(h.Schema, h.Build, r.Build); err != nil {
		w.Refused = "the builds differ"
		r.Tell(fmt.Sprintf("refused %s: it is %v", h.Name, err))
		_ = ask.Respond(encode(w))
		return
	}
	if slices.ContainsFunc(r.members, func(m *member) bool { return m.ID == h.ID }) {
		_ = ask.Respond(encode(w)) // it has not waited for the first answer
		return
	}
	m := &member{hello: h, conn: r.Conn, measurement: r.Name, heard: time.Now()}
	m.ctx, m.lost = context.WithCancelCause(r.ctx)
	if err := ask.Respond(encode(w)); err != nil {
		m.lost(err)
		return
	}
	r.members = append(r.members, m)
	r.probes.Go(func() { m.watch(m.ctx) }) // ends with r.ctx, or the agent
	r.Tell(fmt.Sprintf("%s joined, %d of %d", h.Name, len(r.members), r.Agents))
}

// dropLost forgets agents that have gone before it began.
func (r *run) dropLost() {
	var left []*member
	for _, m := range r.members {
		if m.ctx.Err() == nil {
			left = append(left, m)
			continue
		}
		r.Tell(context.Cause(m.ctx).Error())
	}
	r.members = left
}

// together gives each agent its order, and returns the answers when all have come.
func (r *run) together(of func(m *member) order) ([]answer, error) {
	ctx, cancel := context.WithCancelCause(r.ctx)
	defer cancel(nil)
	answers := make([]answer, len(r.members))
	var all sync.WaitGroup
	for i, m := range r.members {
		all.Go(func() {
			var err error
			if answers[i], err = m.ask(ctx, of(m)); err != nil {
				cancel(err)
			}
		})
	}
	all.Wait()
	return answers, context.Cause(ctx)
}

// compared measures something between two comparisons of all clocks. The clock of an agent that has jumped is nil, and
// the error then is a withheldError.
func (r *run) compared(measure func() error) ([]*Clock, error) {
	for _, m := range r.members {
		if err := m.forget(r.ctx); err != nil {
			return nil, err
		}
	}
	if err := measure(); err != nil {
		return nil, err
	}
	clocks := make([]*Clock, len(r.members))
	var jumps error
	for i, m := range r.members {
		if err := m.compare(r.ctx); err != nil {
			return nil, err
		}
		var err error
		if clocks[i], err = m.clock(); err != nil {
			jumps = errors.Join(jumps, err)
		}
	}
	if jumps != nil {
		return clocks, &withheldError{jumps}
	}
	return clocks, nil
}

// withheldError is why there is no figure, although all was measured.
type withheldError struct{ error }

// rollCalled holds a lock while the agents connect, so that one that is on another store is noticed.
func (r *run) rollCalled(connect func() error) (err error) {
	c, err := r.Candidate.Open(r.ctx, bench.ClientOptions{Number: r.Clients})
	if err != nil {
		return err
	}
	defer c.Close()
	l, err := c.Locker.Acquire(r.ctx, rollCall, subjects.Options{})
	if err != nil {
		return fmt.Errorf("acquire %s: %w", rollCall, err)
	}
	defer func() { err = errors.Join(err, l.Release(context.WithoutCancel(r.ctx))) }()
	return connect()
}
