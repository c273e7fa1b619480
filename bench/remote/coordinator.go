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

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed"
)

// Config configures Measure. All fields but TTL, RenewEvery and Progress are required.
type Config struct {
	// Conn must be dedicated to the measurement.
	Conn *natsgo.Conn
	// Name distinguishes measurements on one NATS server.
	Name  string
	Build string
	// Agents is the number of agents to wait for, and Clients the total number of clients.
	Agents, Clients int
	// Subject names a built-in subject, and Backend a store that all agents can reach.
	Subject, Backend string
	// TTL and RenewEvery are as in lock.Config.
	TTL, RenewEvery time.Duration
	// Duration is the length of the hand-off benchmark. Hold is the mean time for which a
	// client holds the lock, and Think the mean time until its next acquire.
	Duration, Hold, Think time.Duration
	// Trials is the number of holders to crash.
	Trials int
	// Log receives a message when an agent joins or leaves.
	Log func(line string)
	// Progress receives estimates of the elapsed and the total time.
	Progress func(done, total time.Duration)
}

// Validate checks c without connecting to anything. It ignores Conn, Build and Log.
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
	if _, err := testbed.FindStore(c.Backend); err != nil {
		return err
	}
	return c.checkTarget()
}

func (c Config) lockConfig() lock.Config { return lock.Config{TTL: c.TTL, RenewEvery: c.RenewEvery} }

// settings returns the subject's settings, with the reference lock's defaults.
func (c Config) settings() subjects.Settings {
	l := c.lockConfig().WithDefaults()
	return subjects.Settings{TTL: l.TTL, RenewEvery: l.RenewEvery, PollEvery: l.PollEvery, RequestTimeout: l.RequestTimeout, MaxClockDriftPPM: l.MaxClockDriftPPM}
}

// coordinator is the state of one Measure call.
type coordinator struct {
	Config
	ctx       context.Context
	namespace string
	store     backend.Instance
	result    *result.Result
	members   []*member
	probes    sync.WaitGroup

	done, total time.Duration
}

// Measure waits for the agents and measures hand-offs and failovers between them, in a
// temporary namespace. If ctx is canceled, it returns a partial result marked Incomplete
// and a nil error. If an agent is lost, it returns the partial result with an error.
func Measure(ctx context.Context, c Config) (_ *result.Result, err error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	kind, err := testbed.FindStore(c.Backend)
	if err != nil {
		return nil, err
	}
	namespace := newNamespace()
	store, err := kind.Open(ctx, backend.Options{Namespace: namespace, PingEvery: pingInterval(c.settings().TTL)})
	if err != nil {
		return nil, fmt.Errorf("backend %s: %w", c.Backend, err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	working, cancel := context.WithCancelCause(ctx)
	r := &coordinator{Config: c, ctx: working, namespace: namespace, store: store, result: result.New(result.Machines)}
	defer r.probes.Wait()
	defer cancel(nil)
	c.Conn.SetClosedHandler(func(conn *natsgo.Conn) { cancel(closedError(conn)) })
	err = r.waitForAgents()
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
		r.result.Notes = append(r.result.Notes, "interrupted: the results are partial")
	}
	r.stopAgents(why)
	r.result.Answer = summary(r.Agents, r.result.Cells)
	return r.result, err
}

// stopAgents ends the measurement on all agents. why is empty on success.
func (r *coordinator) stopAgents(why string) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, m := range r.members {
		all.Go(func() { _, _ = r.Conn.RequestWithContext(ctx, agentSubject(r.Name, m.ID, topicEnd), []byte(why)) })
	}
	all.Wait()
}

// waitForAgents admits agents until there are enough, replacing those that leave
// meanwhile.
func (r *coordinator) waitForAgents() error {
	if err := r.checkNameFree(); err != nil {
		return err
	}
	joins, err := r.Conn.SubscribeSync(joinSubject(r.Name))
	if err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	r.Log(fmt.Sprintf("waiting for %d agents; on each machine, run: lockbench agent --name %s", r.Agents, r.Name))
	for len(r.members) < r.Agents {
		reqCtx, cancel := context.WithTimeout(r.ctx, peerTimeout/10)
		m, err := joins.NextMsgWithContext(reqCtx)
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
	// Reject latecomers.
	_, err = r.Conn.Subscribe(joinSubject(r.Name), func(m *natsgo.Msg) { // unsubscribed when the connection closes
		_ = m.Respond(encode(joinResponse{schema, r.Build, "it already has all its agents; try again later, or use another --name"}))
	})
	return err
}

// checkNameFree fails if another coordinator uses the same name.
func (r *coordinator) checkNameFree() error {
	ctx, cancel := context.WithTimeout(r.ctx, probeTimeout)
	defer cancel()
	_, err := r.Conn.RequestWithContext(ctx, joinSubject(r.Name), encode(joinRequest{Schema: schema, Build: r.Build}))
	if errors.Is(err, natsgo.ErrNoResponders) {
		return nil
	}
	if err == nil || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("another lockbench machines --name %s is running on this server; wait for it, or use another --name", r.Name)
	}
	return fmt.Errorf("nats: %w", err)
}

// admit handles a join request.
func (r *coordinator) admit(req *natsgo.Msg) {
	var h joinRequest
	if err := json.Unmarshal(req.Data, &h); err != nil {
		r.Log("invalid join request: " + err.Error())
		return
	}
	w := joinResponse{Schema: schema, Build: r.Build}
	if h.ID == "" {
		_ = req.Respond(encode(w)) // checkNameFree of another coordinator
		return
	}
	if err := checkBuild(h.Schema, h.Build, r.Build); err != nil {
		w.Refused = "the builds differ"
		r.Log(fmt.Sprintf("refused %s: it is %v", h.Name, err))
		_ = req.Respond(encode(w))
		return
	}
	if slices.ContainsFunc(r.members, func(m *member) bool { return m.ID == h.ID }) {
		_ = req.Respond(encode(w)) // a retry
		return
	}
	m := &member{joinRequest: h, conn: r.Conn, measurement: r.Name, lastResponse: time.Now()}
	m.ctx, m.lost = context.WithCancelCause(r.ctx)
	if err := req.Respond(encode(w)); err != nil {
		m.lost(err)
		return
	}
	r.members = append(r.members, m)
	r.probes.Go(func() { m.watch(m.ctx) }) // exits with r.ctx or when the agent is lost
	r.Log(fmt.Sprintf("%s joined, %d of %d", h.Name, len(r.members), r.Agents))
}

// dropLost removes agents that left before the start.
func (r *coordinator) dropLost() {
	var left []*member
	for _, m := range r.members {
		if m.ctx.Err() == nil {
			left = append(left, m)
			continue
		}
		r.Log(context.Cause(m.ctx).Error())
	}
	r.members = left
}

// broadcast sends each agent its command and waits for all responses.
func (r *coordinator) broadcast(of func(m *member) command) ([]response, error) {
	ctx, cancel := context.WithCancelCause(r.ctx)
	defer cancel(nil)
	responses := make([]response, len(r.members))
	var all sync.WaitGroup
	for i, m := range r.members {
		all.Go(func() {
			var err error
			if responses[i], err = m.send(ctx, of(m)); err != nil {
				cancel(err)
			}
		})
	}
	all.Wait()
	return responses, context.Cause(ctx)
}

// withClockSync calls measure between two bursts of clock samples and returns the agents'
// clocks. If a clock jumped, its entry is nil and the error is a *withheldError.
func (r *coordinator) withClockSync(measure func() error) ([]*agentClock, error) {
	for _, m := range r.members {
		if err := m.resetSamples(r.ctx); err != nil {
			return nil, err
		}
	}
	if err := measure(); err != nil {
		return nil, err
	}
	clocks := make([]*agentClock, len(r.members))
	var jumps error
	for i, m := range r.members {
		if err := m.sampleBurst(r.ctx); err != nil {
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

// withheldError reports that a measurement completed but cannot be trusted.
type withheldError struct{ error }

// withSentinel holds sentinelLock while the agents connect.
func (r *coordinator) withSentinel(connect func() error) (err error) {
	subject, err := findSubject(r.Subject)
	if err != nil {
		return err
	}
	conn, err := r.store.Connect(r.ctx, r.Clients, "")
	if err != nil {
		return fmt.Errorf("backend %s: %w", r.Backend, err)
	}
	c, err := newClient(subject, r.settings(), r.Clients, conn.Store, conn.Close)
	if err != nil {
		return err
	}
	defer c.close()
	l, err := c.Acquire(r.ctx, sentinelLock, subjects.Options{})
	if err != nil {
		return fmt.Errorf("acquire %s: %w", sentinelLock, err)
	}
	defer func() { err = errors.Join(err, l.Release(context.WithoutCancel(r.ctx))) }()
	return connect()
}
