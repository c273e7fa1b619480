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
	// probeInterval is the time between clock samples, over which clocks may drift by
	// 0.1%. probeTimeout bounds one request.
	probeInterval, probeTimeout = 25 * time.Millisecond, time.Second
	// burst is the number of back-to-back samples before and after a measurement.
	burst = 20
)

// member is the coordinator's view of an agent.
type member struct {
	joinRequest
	conn        *natsgo.Conn
	measurement string
	number      int // 1-based
	// ctx is canceled, with the reason, when the agent is lost.
	ctx  context.Context
	lost context.CancelCauseFunc

	probing      sync.Mutex // serializes probes so that samples are in order
	samples      []clockSample
	lastResponse time.Time
}

func (m *member) String() string { return "the agent " + m.Name }

// probe samples the agent's clock. An error means that the agent is lost.
func (m *member) probe(ctx context.Context) error {
	m.probing.Lock()
	defer m.probing.Unlock()
	reqCtx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	now := lock.SystemRuntime{}.Now
	from := now()
	msg, err := m.conn.RequestWithContext(reqCtx, agentSubject(m.measurement, m.ID, topicClock), nil)
	to := now()
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, natsgo.ErrNoResponders):
		return fmt.Errorf("%s is gone: it was stopped or killed, or has lost its connection", m)
	case err != nil && time.Since(m.lastResponse) > peerTimeout:
		return fmt.Errorf("%s has not responded for %s", m, peerTimeout)
	case err != nil:
		return nil // retried by the next probe
	}
	at, err := strconv.ParseInt(string(msg.Data), 10, 64)
	if err != nil {
		return fmt.Errorf("%s sent the invalid time %q", m, msg.Data)
	}
	m.lastResponse = time.Now()
	m.samples = append(m.samples, clockSample{time.Duration(at), interval{from, to}})
	return nil
}

// watch samples the clock until the agent is lost or ctx is done.
func (m *member) watch(ctx context.Context) {
	for {
		err := m.probe(ctx)
		if err != nil {
			m.lost(err)
			return
		}
		if sleep(ctx, probeInterval) != nil {
			return
		}
	}
}

// resetSamples discards all samples and takes a new burst.
func (m *member) resetSamples(ctx context.Context) error {
	m.probing.Lock()
	m.samples = nil
	m.probing.Unlock()
	return m.sampleBurst(ctx)
}

// sampleBurst takes several samples in a row; the fastest gives the tightest bound.
func (m *member) sampleBurst(ctx context.Context) error {
	for range burst {
		if err := m.probe(ctx); err != nil {
			return err
		}
	}
	return nil
}

// clock builds the agent's clock from the samples since resetSamples.
func (m *member) clock() (*agentClock, error) {
	m.probing.Lock()
	samples := slices.Clone(m.samples)
	m.probing.Unlock()
	if len(samples) == 0 {
		return nil, fmt.Errorf("the clock of %s could not be read", m)
	}
	c, err := newAgentClock(samples)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m, err)
	}
	return c, nil
}

// send sends a command and waits for its response.
func (m *member) send(ctx context.Context, o command) (response, error) {
	reply, err := m.conn.RequestWithContext(ctx, agentSubject(m.measurement, m.ID, topicCommand), encode(o))
	if ctx.Err() != nil {
		return response{}, context.Cause(ctx)
	}
	if err != nil {
		return response{}, fmt.Errorf("%s: %w", m, err)
	}
	a, err := decodeResponse(reply.Data)
	if err != nil {
		return a, fmt.Errorf("%s: %w", m, err)
	}
	return a, nil
}
