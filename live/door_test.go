package live

import (
	"bufio"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"
)

// enter opens a door and talks through it.
func enter(t *testing.T, p *Proxy) (*Endpoint, *caller) {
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
	return d, &caller{t, conn.(*net.TCPConn), bufio.NewReader(conn)}
}

func TestADoorDiesWithItsProcessAndNoOther(t *testing.T) {
	s, p, bystander := talk(t)
	d, c := enter(t, p)
	c.says("alive")
	s.hears(t, "alive")
	c.hears("alive")

	d.Close()
	s.hears(t, "end: finished")
	if _, err := d.Dial(t.Context(), "tcp", ""); !errors.Is(err, ErrKilled) {
		t.Errorf("a dead process dials: %v", err)
	}
	// A library that was given the address alone dials by itself.
	zombie, err := net.DialTimeout("tcp", d.Addr(), patience)
	if err == nil {
		defer zombie.Close()
		_ = zombie.SetReadDeadline(time.Now().Add(patience))
		_, err = zombie.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a dead process that dials by itself hears %v, want a reset", err)
	}
	s.hearsNothing(t)
	bystander.says("still here")
	s.hears(t, "still here")
	bystander.hears("still here")
}

func TestWhatAProcessSentBeforeItsDeathArrives(t *testing.T) {
	s, p, _ := talk(t)
	d, c := enter(t, p)
	c.says("alive")
	s.hears(t, "alive")
	c.hears("alive") // or this reply would be held, and counted
	p.Hold()
	c.says("last words")
	eventually(t, "they are under way", func() bool { return p.Counts().Held > 0 })
	d.Close()
	p.Release()
	s.hears(t, "last words")
}

func TestNobodyHearsOfADoorThatClosesDuringACut(t *testing.T) {
	s, p, _ := talk(t)
	d, c := enter(t, p)
	c.says("alive")
	s.hears(t, "alive")
	c.hears("alive")
	p.Partition(Requests, Replies)
	d.Close()
	s.hearsNothing(t)
	p.Heal(Requests, Replies)
	s.hears(t, "end: reset")
}

func TestDialsAreRefusedAtEveryDoor(t *testing.T) {
	s, p, _ := talk(t)
	d, _ := enter(t, p)
	p.RefuseDials()
	late, err := p.NewEndpoint()
	if err != nil {
		t.Fatal(err)
	}
	for _, door := range []*Endpoint{d, late} {
		if conn, err := door.Dial(t.Context(), "tcp", ""); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial: %v, %v", conn, err)
		}
	}
	if err := p.AllowDials(); err != nil {
		t.Fatal(err)
	}
	for _, door := range []*Endpoint{d, late} {
		conn, err := door.Dial(t.Context(), "tcp", "")
		if err != nil {
			t.Fatal(err)
		}
		c := &caller{t, conn.(*net.TCPConn), bufio.NewReader(conn)}
		c.says("again")
		s.hears(t, "again")
		c.hears("again")
		_ = conn.Close()
		s.hears(t, "end: finished")
	}
}
