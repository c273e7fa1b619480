package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/internal/live/faketime"
)

// FakeClock restarts the server with a wall clock of its own, for SetClock. The server is then traced,
// which slows it down. Call FakeClock before the server has clients. If the error wraps
// errors.ErrUnsupported, the server still runs, with the host's clock.
func (p *Process) FakeClock(ctx context.Context) error {
	clock, err := faketime.New()
	if err != nil {
		return err
	}
	err = p.restartWith(ctx, clock)
	if err == nil && p.now != nil {
		err = errors.Join(p.SetClock(ctx, faketime.TrialOffset), p.SetClock(ctx, 0))
	}
	if err == nil {
		return nil
	}
	if err := p.restartWith(ctx, nil); err != nil {
		return err
	}
	return faketime.Unsupportedf("the clock of %s cannot be set: %v", p.name, err)
}

// restartWith restarts the server with the given clock, or with the host's if it is nil.
func (p *Process) restartWith(ctx context.Context, clock *faketime.Clock) error {
	p.mu.Lock()
	p.shutdown(ctx)
	p.clock = clock
	p.mu.Unlock()
	return p.Start(ctx)
}

// SetClock sets the offset of the server's wall clock from the host's. If the server can tell its
// time, SetClock confirms the change. The offset outlasts restarts. SetClock needs FakeClock.
func (p *Process) SetClock(ctx context.Context, offset time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clock == nil {
		return faketime.Unsupportedf("%s was started with the host's clock", p.name)
	}
	if err := p.clock.Set(offset); err != nil {
		return err
	}
	if p.local == nil || p.now == nil { // it is down, or cannot be asked
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	from := time.Now()
	reading, err := p.now(ctx, p.Address())
	if err != nil {
		return fmt.Errorf("servers: ask %s for its time: %w", p.name, err)
	}
	// Redis answers with a cached time, which it updates at least ten times a second.
	const cached = 250 * time.Millisecond
	if !faketime.Shows(reading, offset, from.Add(-cached), time.Now()) {
		return fmt.Errorf("servers: the clock of %s is offset by %s, not by %s", p.name, reading.Sub(from).Round(time.Millisecond), offset)
	}
	return nil
}
