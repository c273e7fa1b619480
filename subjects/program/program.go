// Package program makes a lock under test of a program that speaks the subject protocol
// (docs/subject-protocol.md), wherever it runs: as a child process beside a real server, or as
// a node of the simulator.
//
// Like every subject, it uses nothing of the machine but subjects.Env, so that it can run in
// the simulator.
package program

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// Transport is the world's end of a program's standard input and output.
type Transport interface {
	// Send writes a line, which includes its end, to the program. It does not wait until the
	// program has read it.
	Send(line []byte) error
	// Receive returns the next line of the program, without its end. It blocks as a task of the
	// world may. The error says what became of the program, in words that follow "the program ";
	// it wraps ErrStopped if the program did not end by itself.
	Receive() ([]byte, error)
	// Close ends the program. It may be called more than once.
	Close()
}

// ErrStopped is wrapped by the error of Receive after a Close or a crash, for which the program
// is not to blame.
var ErrStopped = errors.New("was stopped")

// Error is a mistake of the program itself: it ended, did not answer, or did not follow the
// protocol. It says nothing about the lock.
type Error struct{ Reason error }

func (e *Error) Error() string { return "the program " + e.Reason.Error() }

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Reason }

// Description is what a program says of itself.
type Description struct {
	Name     string
	Promises history.Promises
	Can      []protocol.Capability
}

// abilities are the valid elements of Description.Can.
var abilities = []protocol.Capability{protocol.CanShare, protocol.CanRenew, protocol.CanClose, protocol.CanSetClock, protocol.NeedsExpiry}

// Describe asks a program to describe itself, and closes the link.
func Describe(ctx context.Context, rt lock.Runtime, link Transport, s subjects.Settings) (Description, error) {
	c := newClient(subjects.Env{Runtime: rt, Monotonic: rt.Now, Settings: s}, link)
	join := rt.Go(c.read)
	defer join()
	defer link.Close()
	k, err := c.ask(ctx, protocol.Request{Type: protocol.Describe, Protocol: protocol.Version, Settings: settings(s)}, true)
	if err == nil {
		err = version(*k.answer)
	}
	if err != nil {
		return Description{}, err
	}
	a := k.answer
	d := Description{Name: a.Name, Can: a.Can}
	for _, can := range a.Can {
		if !slices.Contains(abilities, can) {
			return Description{}, &Error{fmt.Errorf("has the unknown ability %q; there are %v", can, abilities)}
		}
	}
	if len(a.Promises) > 0 {
		if err := d.Promises.UnmarshalJSON(a.Promises); err != nil {
			return Description{}, &Error{fmt.Errorf("promises what cannot be judged: %w", err)}
		}
	}
	return d, nil
}

// version checks the answer to Describe or Init.
func version(a protocol.Response) error {
	switch {
	case a.Type != protocol.OK:
		return &Error{fmt.Errorf("refuses to start: %s", a.Message)}
	case a.Protocol != protocol.Version:
		return &Error{fmt.Errorf("speaks version %d of the subject protocol, not version %d", a.Protocol, protocol.Version)}
	}
	return nil
}

func settings(s subjects.Settings) *protocol.Settings {
	return &protocol.Settings{
		TTL: int64(s.TTL), RenewEvery: int64(s.RenewEvery), PollEvery: int64(s.PollEvery),
		RequestTimeout: int64(s.RequestTimeout), MaxClockDriftPPM: s.MaxClockDriftPPM,
	}
}

// server returns how the client reaches the server, or nil if there is none.
func server(s subjects.Server) *protocol.Server {
	if s.Address == "" {
		return nil
	}
	return &protocol.Server{
		Address: s.Address, Namespace: s.Namespace, User: s.User, Password: s.Password, Token: s.Token, TLS: s.PEM,
	}
}

// Start makes the program at the other end of link the lock of the client in env. It does not
// wait for the program: a mistake of the program is reported with env.Fail.
func Start(env subjects.Env, link Transport, can []protocol.Capability) *Client {
	c := newClient(env, link)
	c.can = can
	k, err := c.call(protocol.Request{
		Type: protocol.Init, Protocol: protocol.Version, Settings: settings(env.Settings),
		Client: env.Client, Owner: env.Owner, Server: server(env.Server),
	})
	env.Runtime.Go(c.read)
	if err != nil {
		return c // the task that reads learns why
	}
	env.Runtime.Go(func() {
		err := c.wait(context.Background(), k, true)
		if err == nil {
			err = version(*k.answer)
		}
		if err != nil {
			c.end(err)
		}
	})
	return c
}

// Locker returns the client as a subjects.Locker, with the optional interfaces that the program
// supports.
func (c *Client) Locker() subjects.Locker {
	if c.able(protocol.CanClose) {
		return closer{c}
	}
	return c
}

// SetClock has the program change its clocks. It does not wait for the program, and does nothing for
// one that cannot do this.
func (c *Client) SetClock(s protocol.ClockSkew) {
	if c.able(protocol.CanSetClock) {
		_, _ = c.call(protocol.Request{Type: protocol.Clock, Clock: &s})
	}
}

// closer is a Client that can be closed.
type closer struct{ *Client }

// Close implements subjects.Closer, and ends the program.
func (c closer) Close(ctx context.Context) error {
	defer c.link.Close()
	k, err := c.ask(ctx, protocol.Request{Type: protocol.Close}, false)
	if err != nil {
		return err
	}
	return outcome(*k.answer)
}
