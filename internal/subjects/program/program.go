// Package program adapts a program that speaks the subject protocol (docs/reference/subject-protocol.md) to
// subject.Locker.
//
// Like every subject, it uses only subject.Env, so its tests can run in the simulator.
package program

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Transport connects the harness to a program's standard input and output. It may also have the methods
// Stopped() bool, which reports a pause, and Output() string, which returns the program's last output.
type Transport interface {
	// Send writes a newline-terminated line. It does not wait for the program to read it.
	Send(line []byte) error
	// Receive blocks until the next line and returns it without the newline. The error message must
	// complete the sentence "the program ...". It wraps ErrStopped if the harness stopped the
	// program.
	Receive() ([]byte, error)
	// Close terminates the program. It is idempotent.
	Close()
}

// ErrStopped is wrapped by the error of Receive after Close or an injected crash, and by the errors
// of a client whose lock was closed.
var ErrStopped = errors.New("was stopped")

// Error is a failure of the program itself: it exited, did not respond, or violated the protocol.
// It says nothing about the lock.
type Error struct{ Reason error }

func (e *Error) Error() string { return "the program " + e.Reason.Error() }

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Reason }

// Description is a program's response to protocol.Describe.
type Description struct {
	Name     string
	Promises history.Promises
	Can      []protocol.Capability
	Contract history.Contract
	// Wall is the program's wall clock when it responded, or zero if it did not say.
	Wall time.Time
}

// capabilities are the valid elements of Description.Can.
var capabilities = []protocol.Capability{
	protocol.CanShare, protocol.CanRenew, protocol.CanClose, protocol.CanSetClock, protocol.NeedsExpiry,
	protocol.CanSignalLoss, protocol.CanReenter, protocol.CanDowngrade, protocol.CanSetWallClock, protocol.CanHostMany,
	protocol.CanReadInWrite,
}

// Subject returns a subject with the given name and the program's capabilities. The caller sets its
// promises, which depend on the settings, and how it is started.
func (d Description) Subject(name string) subjects.Subject {
	can := func(c protocol.Capability) bool { return slices.Contains(d.Can, c) }
	return subjects.Subject{
		Name: name, Summary: d.Name, Source: name,
		SharedMode: can(protocol.CanShare), BucketTTL: can(protocol.NeedsExpiry), Reentrant: can(protocol.CanReenter),
		Downgrades: can(protocol.CanDowngrade), LossSignal: can(protocol.CanSignalLoss) || d.Promises.LossNotice,
		ReadInWrite: can(protocol.CanReadInWrite), Contract: d.Contract}
}

// Describe asks a program for its description and closes the transport.
func Describe(ctx context.Context, rt lock.Runtime, transport Transport, s subject.Settings) (Description, error) {
	c := newClient(subject.Env{Runtime: rt, Monotonic: rt.Now, Settings: s}, transport)
	join := rt.Go(c.readLoop)
	defer join()
	defer transport.Close()
	k, err := c.roundTrip(ctx, protocol.Request{Type: protocol.Describe, Protocol: protocol.Version, Settings: new(protocol.Settings(s))}, true)
	if err == nil {
		err = checkHandshake(*k.response)
	}
	if err != nil {
		return Description{}, err
	}
	return description(*k.response)
}

// description validates and converts the response to Describe.
func description(a protocol.Response) (Description, error) {
	d := Description{Name: a.Name, Can: a.Can}
	d.Contract = history.Contract{Lease: a.LeaseKind, SharedByThreads: a.SharedByThreads, MaxClockSkew: a.MaxClockSkew}
	if a.Wall != 0 {
		d.Wall = time.Unix(0, a.Wall)
	}
	for _, can := range a.Can {
		if !slices.Contains(capabilities, can) {
			return Description{}, &Error{fmt.Errorf("declares the unknown capability %q; valid capabilities are %v", can, capabilities)}
		}
	}
	if len(a.Promises) > 0 {
		if err := d.Promises.UnmarshalJSON(a.Promises); err != nil {
			return Description{}, &Error{fmt.Errorf("declares invalid promises: %w", err)}
		}
	}
	if err := d.Subject(d.Name).ValidateContract(d.Promises); err != nil {
		return Description{}, &Error{fmt.Errorf("declares an invalid contract: %w", err)}
	}
	for _, can := range []protocol.Capability{protocol.CanDowngrade, protocol.CanReadInWrite} {
		if slices.Contains(a.Can, can) && !slices.Contains(a.Can, protocol.CanShare) {
			return Description{}, &Error{fmt.Errorf("declares %q without %q", can, protocol.CanShare)}
		}
	}
	if a.Permits == 0 {
		return d, nil
	}
	if d.Promises.Holders != 0 && d.Promises.Holders != a.Permits {
		return Description{}, &Error{fmt.Errorf("declares %d permits, but promises %d holders", a.Permits, d.Promises.Holders)}
	}
	d.Promises.Holders = a.Permits
	if err := d.Promises.Validate(); err != nil {
		return Description{}, &Error{fmt.Errorf("declares %d permits: %w", a.Permits, err)}
	}
	return d, nil
}

// checkHandshake checks the response to Describe or Init.
func checkHandshake(a protocol.Response) error {
	switch {
	case a.Type != protocol.OK:
		return &Error{fmt.Errorf("failed to start: %s", a.Message)}
	case a.Protocol != protocol.Version:
		return &Error{fmt.Errorf("speaks version %d of the subject protocol, not version %d", a.Protocol, protocol.Version)}
	}
	return nil
}

// server returns how the client reaches the server, or nil if there is none.
func server(s subject.Server) *protocol.Server {
	if s.Address == "" && s.Directory == "" {
		return nil
	}
	return &protocol.Server{
		Address: s.Address, Addresses: s.Addresses, Directory: s.Directory, Namespace: s.Namespace,
		User: s.User, Password: s.Password, Token: s.Token, TLS: (*protocol.TLS)(s.PEM),
	}
}

// Start initializes the program behind transport as the lock of the client in env. It does not wait
// for the program; failures are reported through env.Fail.
func Start(env subject.Env, transport Transport, can []protocol.Capability) *Client {
	c := newClient(env, transport)
	c.can = can
	k, err := c.call(protocol.Request{
		Type: protocol.Init, Protocol: protocol.Version, Settings: new(protocol.Settings(env.Settings)),
		Client: env.Client, Owner: env.Owner, Server: server(env.Server),
	})
	env.Runtime.Go(c.readLoop)
	if err != nil {
		return c // the read loop reports why
	}
	env.Runtime.Go(func() {
		err := c.wait(context.Background(), k, true)
		if err == nil {
			err = checkHandshake(*k.response)
		}
		if err != nil {
			c.end(err)
		}
	})
	return c
}

// Locker returns the client as a subject.Locker, with the optional interfaces that the program
// supports.
func (c *Client) Locker() subject.Locker {
	if c.supports(protocol.CanClose) {
		return closer{c}
	}
	return c
}

// SetClock sets the program's clock skew without waiting for a response. It does nothing if the
// program has neither protocol.CanSetClock nor protocol.CanSetWallClock.
func (c *Client) SetClock(s protocol.ClockSkew) {
	if c.supports(protocol.CanSetClock) || c.supports(protocol.CanSetWallClock) {
		_, _ = c.call(protocol.Request{Type: protocol.Clock, Clock: &s})
	}
}

// closer is a Client that can be closed.
type closer struct{ *Client }

// Close implements subject.Closer. Afterwards all calls of the client fail with ErrStopped. The
// program keeps running, because its end could free a lock that the close has wrongly kept. The
// owner of the transport must end the program.
func (c closer) Close(ctx context.Context) error {
	defer c.end(&Error{ErrStopped})
	k, err := c.roundTrip(ctx, protocol.Request{Type: protocol.Close}, false)
	if err != nil {
		return err
	}
	return responseError(*k.response)
}
