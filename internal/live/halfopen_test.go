package live

import "testing"

func TestHalfOpen(t *testing.T) {
	if !showsKeepalive() {
		t.Skip("this host does not show which sockets have keepalive")
	}
	s, p, keepsAlive := setUp(t)
	waits := dial(t, p)
	if err := waits.conn.SetKeepAlive(false); err != nil {
		t.Fatal(err)
	}
	waits.send("a")
	s.expect(t, "a")
	waits.expect("a")

	start(t, behind(p), "half-open c0")()
	s.expect(t, "end: reset")
	s.expect(t, "end: reset")
	keepsAlive.expect("end: reset")
	// The end of a partition does not tell the client either.
	p.Partition(Requests)
	p.Heal(Requests)
	waits.expectNothing()

	waits.send("lost")
	waits.expect("end: reset")
	fresh := dial(t, p)
	fresh.send("b")
	s.expect(t, "b")
	fresh.expect("b")
}
