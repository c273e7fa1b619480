package live

import (
	"bufio"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"
)

// dialEndpoint adds an endpoint and connects to it.
func dialEndpoint(t *testing.T, p *Proxy) (*Endpoint, *lineClient) {
	t.Helper()
	d, err := p.NewEndpoint()
	if err != nil {
		t.Fatal(err)
	}
	conn, err := d.Dial(t.Context(), "tcp", "the.server.example:4222")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return d, &lineClient{t, conn.(*net.TCPConn), bufio.NewReader(conn)}
}

func TestEndpointCloseAffectsOnlyItsConnections(t *testing.T) {
	s, p, bystander := setUp(t)
	d, c := dialEndpoint(t, p)
	c.send("alive")
	s.expect(t, "alive")
	c.expect("alive")

	d.Close()
	s.expect(t, "end: finished")
	if _, err := d.Dial(t.Context(), "tcp", ""); !errors.Is(err, ErrKilled) {
		t.Errorf("a dead process dials: %v", err)
	}
	// A library that only knows the address uses its own dialer.
	zombie, err := net.DialTimeout("tcp", d.Addr(), testTimeout)
	if err == nil {
		defer zombie.Close()
		_ = zombie.SetReadDeadline(time.Now().Add(testTimeout))
		_, err = zombie.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a dead process that dials by itself hears %v, want a reset", err)
	}
	s.expectNothing(t)
	bystander.send("still here")
	s.expect(t, "still here")
	bystander.expect("still here")
}

func TestEndpointCloseDeliversSentData(t *testing.T) {
	s, p, _ := setUp(t)
	d, c := dialEndpoint(t, p)
	c.send("alive")
	s.expect(t, "alive")
	c.expect("alive") // or this reply would be held, and counted
	p.Hold()
	c.send("last words")
	eventually(t, "the bytes are held", func() bool { return p.Counts().Held > 0 })
	d.Close()
	p.Release()
	s.expect(t, "last words")
}

func TestEndpointCloseDuringPartition(t *testing.T) {
	s, p, _ := setUp(t)
	d, c := dialEndpoint(t, p)
	c.send("alive")
	s.expect(t, "alive")
	c.expect("alive")
	p.Partition(Requests, Replies)
	d.Close()
	s.expectNothing(t)
	p.Heal(Requests, Replies)
	s.expect(t, "end: reset")
}

func TestRefuseDialsCoversAllEndpoints(t *testing.T) {
	s, p, _ := setUp(t)
	d, _ := dialEndpoint(t, p)
	p.RefuseDials()
	late, err := p.NewEndpoint()
	if err != nil {
		t.Fatal(err)
	}
	for _, endpoint := range []*Endpoint{d, late} {
		if conn, err := endpoint.Dial(t.Context(), "tcp", ""); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial: %v, %v", conn, err)
		}
	}
	if err := p.AllowDials(); err != nil {
		t.Fatal(err)
	}
	for _, endpoint := range []*Endpoint{d, late} {
		conn, err := endpoint.Dial(t.Context(), "tcp", "")
		if err != nil {
			t.Fatal(err)
		}
		c := &lineClient{t, conn.(*net.TCPConn), bufio.NewReader(conn)}
		c.send("again")
		s.expect(t, "again")
		c.expect("again")
		_ = conn.Close()
		s.expect(t, "end: finished")
	}
}
