package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/internal/faketime"
)

// libc is preloaded after libfaketime so that its malloc is used. Debian's Redis has jemalloc, which
// reads the clock when libfaketime, while starting, allocates.
const libc = "libc.so.6"

// HasClock reports whether the server can tell its time, which FakeClock needs.
func (p *Process) HasClock() bool { return p.now != nil }

// FakeClock restarts the server under libfaketime, which slows it down, and checks that SetClock works.
// Call it before the server has clients. If the error wraps errors.ErrUnsupported, the server still
// runs, with the host's clock.
func (p *Process) FakeClock(ctx context.Context) error {
	if p.now == nil {
		return faketime.Unsupportedf("the clock of %s cannot be set", p.name)
	}
	if _, err := faketime.Library(); err != nil {
		return err
	}
	clock, err := faketime.New()
	if err != nil {
		return err
	}
	err = p.restartWith(ctx, clock)
	if err == nil {
		err = errors.Join(p.SetClock(ctx, faketime.TrialOffset), p.SetClock(ctx, 0))
	}
	if err == nil {
		return nil
	}
	if err := p.restartWith(ctx, nil); err != nil {
		return err
	}
	return faketime.Unsupportedf("%s does not work under libfaketime: %v", p.name, err)
}

// restartWith restarts the server with the given clock, or with the host's if it is nil.
func (p *Process) restartWith(ctx context.Context, clock *faketime.Clock) error {
	p.mu.Lock()
	p.shutdown()
	err := p.closeClock()
	p.clock = clock
	p.mu.Unlock()
	if err != nil {
		return err
	}
	return p.Start(ctx)
}

// closeClock is called with p.mu held.
func (p *Process) closeClock() error {
	clock := p.clock
	if clock == nil {
		return nil
	}
	p.clock = nil
	return clock.Close()
}

// SetClock sets the offset of the server's wall clock from the host's, and asks the server for its time
// to confirm it. The offset outlasts restarts. SetClock needs FakeClock.
func (p *Process) SetClock(ctx context.Context, offset time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.clock == nil {
		return faketime.Unsupportedf("%s was started with the host's clock", p.name)
	}
	if err := p.clock.Set(offset); err != nil || p.local == nil { // while it is down, there is nobody to ask
		return err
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
