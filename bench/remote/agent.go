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

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/internal/redact"
)

const (
	// silence is how long agent and coordinator wait for each other.
	silence = 5 * time.Second
	// joinEvery is how often an agent asks for a coordinator, and joinWithin how long it waits for its answer.
	joinEvery, joinWithin = 250 * time.Millisecond, 2 * time.Second
)

// Agent runs clients of a measurement.
type Agent struct {
	// Conn is used for nothing else. When it ends, so does the agent.
	Conn *natsgo.Conn
	// Measurement is the name of what it joins, Name its own, for people.
	Measurement, Name string
	// Build must be that of the coordinator.
	Build string
	// Now is the clock of this machine: it is never set, and counts while the machine sleeps.
	Now func() time.Duration
	// Log is told what happens.
	Log func(line string)

	asked atomic.Int64 // when the coordinator last asked for the clock, in nanoseconds since began
	began time.Time
}

// Run joins a measurement, which may begin later, and returns when that is over. It closes Conn.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer a.Conn.Close()
	a.began = time.Now()
	id := rand.Text()
	orders, err := a.listen(id, cancel)
	if err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	if err := a.join(ctx, id); err != nil {
		return err
	}
	a.asked.Store(int64(time.Since(a.began)))
	go a.watch(ctx, cancel) // ends with ctx, when Run returns
	s := newSession(a.Now)
	defer s.close()
	for err == nil {
		var m *natsgo.Msg
		if m, err = orders.NextMsgWithContext(ctx); err == nil {
			err = obey(ctx, s, m)
		}
	}
	cause := context.Cause(ctx)
	var ended *endedError
	switch {
	case cause == nil:
		return fmt.Errorf("nats: %w", err)
	case errors.As(cause, &ended) && ended.why == "":
		return nil
	}
	return cause
}

// listen subscribes to what the coordinator says. All but orders is answered at once, whatever the clients do.
func (a *Agent) listen(id string, cancel context.CancelCauseFunc) (orders *natsgo.Subscription, err error) {
	a.Conn.SetClosedHandler(func(c *natsgo.Conn) { cancel(closed(c)) })
	_, err = a.Conn.Subscribe(agentSubject(a.Measurement, id, aboutClock), func(m *natsgo.Msg) {
		_ = m.Respond(strconv.AppendInt(nil, int64(a.Now()), 10)) // if it is lost, the coordinator asks again
		a.asked.Store(int64(time.Since(a.began)))
	})
	if err != nil {
		return nil, err
	}
	_, err = a.Conn.Subscribe(agentSubject(a.Measurement, id, aboutEnd), func(m *natsgo.Msg) {
		_ = m.Respond(nil)
		cancel(&endedError{string(m.Data)})
	})
	if err != nil {
		return nil, err
	}
	return a.Conn.SubscribeSync(agentSubject(a.Measurement, id, aboutOrder))
}

// endedError is that the coordinator has said that it is over. why is empty if all was measured.
type endedError struct{ why string }

func (e *endedError) Error() string { return "the measurement ended early: " + e.why }

// closed says why a connection is closed.
func closed(c *natsgo.Conn) error {
	if err := c.LastError(); err != nil {
		return fmt.Errorf("the connection to the NATS server broke: %w", err)
	}
	return errors.New("the connection to the NATS server broke")
}

// join asks until there is a coordinator.
func (a *Agent) join(ctx context.Context, id string) error {
	ask := encode(hello{schema, a.Build, id, a.Name, bench.Here("").Machine})
	for told := false; ; {
		within, cancel := context.WithTimeout(ctx, joinWithin)
		m, err := a.Conn.RequestWithContext(within, joinSubject(a.Measurement), ask)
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
		if !told {
			a.Log("waits for lockbench machines --name " + a.Measurement)
			told = true
		}
		if err := pause(ctx, joinEvery); err != nil {
			return err
		}
	}
}

func (a *Agent) joined(data []byte) error {
	var w welcome
	if err := json.Unmarshal(data, &w); err != nil {
		return fmt.Errorf("the answer of the coordinator cannot be read: %w", err)
	}
	if err := refuse(w.Schema, w.Build, a.Build); err != nil {
		return fmt.Errorf("the measurement %s is run by %w", a.Measurement, err)
	}
	if w.Refused != "" {
		return fmt.Errorf("the measurement %s: %s", a.Measurement, w.Refused)
	}
	a.Log(a.Name + " joined the measurement " + a.Measurement)
	return nil
}

// watch ends the agent if the coordinator has gone without a word.
func (a *Agent) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	for pause(ctx, silence/10) == nil {
		if time.Since(a.began)-time.Duration(a.asked.Load()) > silence {
			cancel(fmt.Errorf("the coordinator has said nothing for %s", silence))
		}
	}
}

// obey does what an order says, and answers.
func obey(ctx context.Context, s *session, m *natsgo.Msg) error {
	var o order
	if err := json.Unmarshal(m.Data, &o); err != nil {
		return fmt.Errorf("an order of the coordinator cannot be read: %w", err)
	}
	done, err := s.do(ctx, o)
	if err != nil {
		done = answer{Error: redact.String(err.Error())}
	}
	return m.Respond(encode(done))
}

// pause waits, and returns an error if ctx ends before.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return nil
	}
}
