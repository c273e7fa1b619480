package clientcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest/subject"
)

// conversation drives a server that runs the reference lock on an in-memory store.
type conversation struct {
	t     *testing.T
	in    io.WriteCloser
	lines *bufio.Scanner
}

func converse(t *testing.T) *conversation {
	t.Helper()
	return converseWith(t, reference.Subject())
}

func converseWith(t *testing.T, s subjects.Subject) *conversation {
	t.Helper()
	store := memory.New()
	open := s.New
	s.New = func(env subject.Env) (subject.Locker, error) {
		env.Store = subjects.CASOnly(store)
		return open(env)
	}
	in, toServer := io.Pipe()
	fromServer, out := io.Pipe()
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := serve(s, in, out); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		_ = toServer.Close()
		serving.Wait()
	})
	return &conversation{t, toServer, bufio.NewScanner(fromServer)}
}

func (c *conversation) send(format string, args ...any) {
	c.t.Helper()
	if _, err := fmt.Fprintf(c.in, format+"\n", args...); err != nil {
		c.t.Fatal(err)
	}
}

// receive returns the response to a request, skipping other messages.
func (c *conversation) receive(id int64) protocol.Response {
	c.t.Helper()
	for c.lines.Scan() {
		a, err := protocol.DecodeResponse(c.lines.Bytes())
		if err != nil {
			c.t.Fatalf("%s: %v", c.lines.Bytes(), err)
		}
		if a.ID == id {
			return a
		}
	}
	c.t.Fatalf("request %d was not answered: %v", id, c.lines.Err())
	return protocol.Response{}
}

const initLine = `{"type":"init","id":1,"protocol":1,"owner":"c0","settings":{"ttl_ns":60000000000,"max_clock_drift_ppm":10000},"from a later version":1}`

func TestServeRequests(t *testing.T) {
	c := converse(t)
	c.send(initLine)
	if a := c.receive(1); a.Type != protocol.OK || a.Protocol != protocol.Version {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"acquire","id":2,"lock":"a"}`)
	a := c.receive(2)
	if a.Type != protocol.OK || a.Token != 1 || a.Valid == nil || *a.Valid <= 0 || time.Duration(*a.Valid) > time.Minute {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"acquire","id":3,"lock":"a","try":true}`)
	if a := c.receive(3); a.Type != protocol.Held || a.Holder != "c0" || a.Token != 1 {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"acquire","id":4,"lock":"a"}`)
	c.send(`{"type":"cancel","id":4}`)
	if a := c.receive(4); a.Type != protocol.Error {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"renew","id":5,"lease":2}`)
	if a := c.receive(5); a.Type != protocol.OK || a.Valid == nil {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"release","id":6,"lease":2}`)
	if a := c.receive(6); a.Type != protocol.OK {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"check","id":7,"lease":2}`)
	if a := c.receive(7); a.Type != protocol.Lost {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"dance","id":8}`)
	if a := c.receive(8); a.Type != protocol.Error || !a.Definite || !strings.Contains(a.Message, "dance") {
		t.Errorf("%+v", a)
	}
	c.send(`{"type":"close","id":9}`)
	if a := c.receive(9); a.Type != protocol.OK {
		t.Errorf("%+v", a)
	}
}

// A clock that runs twice as fast ends the lease after half of the time.
func TestServeClockRate(t *testing.T) {
	c := converse(t)
	c.send(initLine)
	c.receive(1)
	c.send(`{"type":"clock","id":2,"clock":{"rate_ppm":1000000,"wall_ns":0}}`)
	c.receive(2)
	c.send(`{"type":"acquire","id":3,"lock":"a","no_renewal":true}`)
	if a := c.receive(3); a.Valid == nil || time.Duration(*a.Valid) > 30*time.Second || *a.Valid <= 0 {
		t.Errorf("%+v", a)
	}
}

// expect sends a request with the given fields and checks the type of its response.
func (c *conversation) expect(id int64, fields string, want protocol.ResponseType) {
	c.t.Helper()
	c.send(`{"id":%d,%s}`, id, fields)
	a := c.receive(id)
	if a.Type != want {
		c.t.Errorf("%s: got %+v, want %q", fields, a, want)
	}
}

// flaky is a lock whose renewals and first release last until they are cancelled.
type flaky struct{ releases int }

func (f *flaky) Acquire(context.Context, string, subject.Options) (subject.Lease, error) {
	return f, nil
}
func (*flaky) Token() uint64                     { return 0 }
func (*flaky) ValidUntil() (time.Duration, bool) { return 0, false }
func (*flaky) Lost() context.Context             { return context.Background() }

func (*flaky) Renew(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func (f *flaky) Release(ctx context.Context) error {
	f.releases++
	if f.releases == 1 {
		return f.Renew(ctx)
	}
	return nil
}

func TestServeCancelledCallsAndRetriedRelease(t *testing.T) {
	c := converseWith(t, subjects.Subject{New: func(subject.Env) (subject.Locker, error) { return new(flaky), nil }})
	c.send(initLine)
	c.receive(1)
	c.expect(2, `"type":"acquire","lock":"a"`, protocol.OK)
	c.send(`{"type":"renew","id":3,"lease":2}`)
	c.expect(3, `"type":"cancel"`, protocol.Error)
	c.send(`{"type":"release","id":4,"lease":2}`)
	c.expect(4, `"type":"cancel"`, protocol.Error)
	c.expect(5, `"type":"release","lease":2`, protocol.OK)
	c.expect(6, `"type":"check","lease":2`, protocol.Lost)
}

func TestServeInvalidInput(t *testing.T) {
	err := serve(reference.Subject(), strings.NewReader("hello\n"), io.Discard)
	if err == nil || !strings.Contains(err.Error(), "invalid subject protocol request") {
		t.Error(err)
	}
	if err := serve(reference.Subject(), strings.NewReader(""), io.Discard); err != nil || errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
