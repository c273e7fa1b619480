package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/lock"
)

const (
	// probeEvery is the time between two readings of an agent's clock: in it, the clocks may drift apart by
	// probeEvery/1000. probeWithin bounds one.
	probeEvery, probeWithin = 25 * time.Millisecond, time.Second
	// burst is how many readings are taken in a row before and after a measurement.
	burst = 20
)

// member is an agent, as the coordinator sees it.
type member struct {
	hello
	conn        *natsgo.Conn
	measurement string
	number      int // from 1
	// ctx ends with the agent, and its cause says how.
	ctx  context.Context
	lost context.CancelCauseFunc

	probing  sync.Mutex // held for a reading, so that they are in order
	readings []Reading
	heard    time.Time
}

func (m *member) String() string { return "the agent " + m.Name }

// probe takes a reading of the agent's clock. An error means that it is gone.
func (m *member) probe(ctx context.Context) error {
	m.probing.Lock()
	defer m.probing.Unlock()
	within, cancel := context.WithTimeout(ctx, probeWithin)
	defer cancel()
	now := lock.SystemRuntime{}.Now
	from := now()
	answer, err := m.conn.RequestWithContext(within, agentSubject(m.measurement, m.ID, aboutClock), nil)
	to := now()
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, natsgo.ErrNoResponders):
		return fmt.Errorf("%s is gone: it was stopped or killed, or has lost its connection", m)
	case err != nil && time.Since(m.heard) > silence:
		return fmt.Errorf("%s has not answered for %s", m, silence)
	case err != nil:
		return nil // once more
	}
	at, err := strconv.ParseInt(string(answer.Data), 10, 64)
	if err != nil {
		return fmt.Errorf("%s answers %q when it is asked for the time", m, answer.Data)
	}
	m.heard = time.Now()
	m.readings = append(m.readings, Reading{time.Duration(at), Span{from, to}})
	return nil
}

// watch takes readings until the agent is gone or ctx ends.
func (m *member) watch(ctx context.Context) {
	for {
		err := m.probe(ctx)
		if err != nil {
			m.lost(err)
			return
		}
		if pause(ctx, probeEvery) != nil {
			return
		}
	}
}

// forget drops the readings until now, and begins with a few in a row.
func (m *member) forget(ctx context.Context) error {
	m.probing.Lock()
	m.readings = nil
	m.probing.Unlock()
	return m.compare(ctx)
}

// compare takes a few readings in a row: the fastest bounds the clock best.
func (m *member) compare(ctx context.Context) error {
	for range burst {
		if err := m.probe(ctx); err != nil {
			return err
		}
	}
	return nil
}

// clock is what the readings since forget say.
func (m *member) clock() (*Clock, error) {
	m.probing.Lock()
	readings := slices.Clone(m.readings)
	m.probing.Unlock()
	if len(readings) == 0 {
		return nil, fmt.Errorf("the clock of %s could not be read", m)
	}
	c, err := NewClock(readings)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m, err)
	}
	return c, nil
}

// ask gives an order and waits until it is carried out.
func (m *member) ask(ctx context.Context, o order) (answer, error) {
	reply, err := m.conn.RequestWithContext(ctx, agentSubject(m.measurement, m.ID, aboutOrder), encode(o))
	if ctx.Err() != nil {
		return answer{}, context.Cause(ctx)
	}
	if err != nil {
		return answer{}, fmt.Errorf("%s: %w", m, err)
	}
	a, err := decodeAnswer(reply.Data)
	if err != nil {
		return a, fmt.Errorf("%s: %w", m, err)
	}
	return a, nil
}
