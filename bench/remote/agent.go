package remote

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/redact"
)

const (
	// peerTimeout is how long the agent and the coordinator wait for each other.
	peerTimeout = 5 * time.Second
	// An agent sends a join request every joinInterval and waits joinTimeout for the
	// response.
	joinInterval, joinTimeout = 250 * time.Millisecond, 2 * time.Second
)

// Agent runs clients on behalf of a coordinator.
type Agent struct {
	// Conn must be dedicated to the agent, which stops when it closes.
	Conn *natsgo.Conn
	// Measurement names the measurement to join. Name identifies the agent in messages.
	Measurement, Name string
	// Build must equal the coordinator's.
	Build string
	// Now reads a monotonic clock that keeps counting during suspend.
	Now func() time.Duration
	// Log receives status messages.
	Log func(line string)

	lastProbe atomic.Int64 // time of the coordinator's last clock request, in nanoseconds since began
	began     time.Time
}

// Run joins the measurement, waiting for it to start if necessary, and returns when it
// ends. It closes Conn.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer a.Conn.Close()
	a.began = time.Now()
	id := rand.Text()
	commands, err := a.listen(id, cancel)
	if err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	if err := a.join(ctx, id); err != nil {
		return err
	}
	a.lastProbe.Store(int64(time.Since(a.began)))
	go a.watch(ctx, cancel) // exits when Run returns
	s := newSession(a.Now)
	defer s.close()
	for err == nil {
		var m *natsgo.Msg
		if m, err = commands.NextMsgWithContext(ctx); err == nil {
			err = handleCommand(ctx, s, m)
		}
	}
	cause := context.Cause(ctx)
	var ended *endedError
	switch {
	case cause == nil:
		return fmt.Errorf("nats: %w", err)
	case errors.As(cause, &ended) && ended.reason == "":
		return nil
	}
	return cause
}

// listen subscribes to the coordinator's requests. Clock and end requests are answered
// immediately, even while a command is running.
func (a *Agent) listen(id string, cancel context.CancelCauseFunc) (commands *natsgo.Subscription, err error) {
	a.Conn.SetClosedHandler(func(c *natsgo.Conn) { cancel(closedError(c)) })
	_, err = a.Conn.Subscribe(agentSubject(a.Measurement, id, topicClock), func(m *natsgo.Msg) {
		_ = m.Respond(strconv.AppendInt(nil, int64(a.Now()), 10)) // the coordinator retries
		a.lastProbe.Store(int64(time.Since(a.began)))
	})
	if err != nil {
		return nil, err
	}
	_, err = a.Conn.Subscribe(agentSubject(a.Measurement, id, topicEnd), func(m *natsgo.Msg) {
		_ = m.Respond(nil)
		cancel(&endedError{string(m.Data)})
	})
	if err != nil {
		return nil, err
	}
	return a.Conn.SubscribeSync(agentSubject(a.Measurement, id, topicCommand))
}

// endedError reports that the coordinator ended the measurement. reason is empty on
// success.
type endedError struct{ reason string }

func (e *endedError) Error() string { return "the measurement ended early: " + e.reason }

// closedError returns the reason why c closed.
func closedError(c *natsgo.Conn) error {
	if err := c.LastError(); err != nil {
		return fmt.Errorf("lost the connection to the NATS server: %w", err)
	}
	return errors.New("lost the connection to the NATS server")
}

// join retries until a coordinator responds.
func (a *Agent) join(ctx context.Context, id string) error {
	req := encode(joinRequest{schema, a.Build, id, a.Name, result.HostMachine()})
	for logged := false; ; {
		reqCtx, cancel := context.WithTimeout(ctx, joinTimeout)
		m, err := a.Conn.RequestWithContext(reqCtx, joinSubject(a.Measurement), req)
		cancel()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil {
			return a.joined(m.Data)
		}
		if !errors.Is(err, natsgo.ErrNoResponders) && !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("nats: %w", err)
		}
		if !logged {
			a.Log("waiting for lockbench machines --name " + a.Measurement)
			logged = true
		}
		if err := sleep(ctx, joinInterval); err != nil {
			return err
		}
	}
}

func (a *Agent) joined(data []byte) error {
	var w joinResponse
	if err := json.Unmarshal(data, &w); err != nil {
		return fmt.Errorf("invalid response from the coordinator: %w", err)
	}
	if err := checkBuild(w.Schema, w.Build, a.Build); err != nil {
		return fmt.Errorf("the measurement %s is run by %w", a.Measurement, err)
	}
	if w.Refused != "" {
		return fmt.Errorf("the measurement %s: %s", a.Measurement, w.Refused)
	}
	a.Log(a.Name + " joined the measurement " + a.Measurement)
	return nil
}

// watch cancels the agent if the coordinator stops sampling its clock.
func (a *Agent) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	for sleep(ctx, peerTimeout/10) == nil {
		if time.Since(a.began)-time.Duration(a.lastProbe.Load()) > peerTimeout {
			cancel(fmt.Errorf("no request from the coordinator for %s", peerTimeout))
		}
	}
}

// handleCommand executes a command and responds.
func handleCommand(ctx context.Context, s *session, m *natsgo.Msg) error {
	var o command
	if err := json.Unmarshal(m.Data, &o); err != nil {
		return fmt.Errorf("invalid command from the coordinator: %w", err)
	}
	done, err := s.do(ctx, o)
	if err != nil {
		done = response{Error: redact.String(err.Error())}
	}
	return m.Respond(encode(done))
}

// sleep waits for d or until ctx is done.
func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}
