package live

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestProxyForwardsDataAndEOF(t *testing.T) {
	s, p, c := setUp(t)
	big := strings.Repeat("x", 5<<20)
	go func() { // the server's receipt shows that this has finished
		if _, err := io.WriteString(c.conn, big+"\n"); err != nil {
			t.Error(err)
		}
	}()
	s.expect(t, big)
	c.expect(big)
	c.send("last words")
	if err := c.conn.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	s.expect(t, "last words")
	s.expect(t, "end: finished")
	c.expect("last words")
	c.expect("end: finished")
	if got := p.Counts(); got.Accepted != 1 || got.Reset != 0 || got.Lost != 0 || got.Held != 0 {
		t.Errorf("counted %+v", got)
	}
}

func TestPartitionRequests(t *testing.T) {
	s, p, c := setUp(t)
	bystander := dial(t, p)
	bystander.send("b")
	s.expect(t, "b")
	bystander.expect("b")

	p.Partition(Requests)
	c.send("lost")
	s.expectNothing(t)
	c.expectNothing()
	p.Heal(Requests)
	c.expect("end: reset")
	s.expect(t, "end: reset")
	// A connection that lost nothing stays open.
	bystander.send("still here")
	s.expect(t, "still here")
	bystander.expect("still here")
	if got := p.Counts(); got.Reset != 1 || got.Lost == 0 {
		t.Errorf("counted %+v", got)
	}
}

func TestPartitionReplies(t *testing.T) {
	s, p, c := setUp(t)
	p.Partition(Replies)
	c.send("one")
	s.expect(t, "one")
	c.expectNothing()
	c.send("two")
	s.expect(t, "two")
	p.Heal(Replies)
	c.expect("end: reset")
	s.expect(t, "end: reset")
}

func TestPartitionRequestsPassesReplies(t *testing.T) {
	s, p, c := setUp(t)
	p.AddLatency(Replies, 100*time.Millisecond)
	c.send("sent before")
	s.expect(t, "sent before")
	p.Partition(Requests)
	c.expect("sent before")
	p.Heal(Requests)
	p.AddLatency(Replies, -100*time.Millisecond)
	c.send("nothing was lost")
	s.expect(t, "nothing was lost")
	c.expect("nothing was lost")
}

func TestPartitionDropsDataInFlight(t *testing.T) {
	s, p, c := setUp(t)
	p.AddLatency(Requests, 200*time.Millisecond)
	c.send("under way")
	p.Partition(Requests)
	eventually(t, "it is lost", func() bool { return p.Counts().Lost > 0 })
	p.Heal(Requests)
	c.expect("end: reset")
	s.expect(t, "end: reset")
}

func TestPartitionsNest(t *testing.T) {
	s, p, c := setUp(t)
	p.Partition(Requests, Replies)
	p.Partition(Requests)
	c.send("lost")
	c.expectNothing()
	p.Heal(Requests, Replies)
	c.expectNothing()
	s.expectNothing(t)
	p.Hold()
	p.Heal(Requests)
	c.expectNothing()
	p.Release()
	c.expect("end: reset")
	s.expect(t, "end: reset")
}

func TestPartitionHidesClose(t *testing.T) {
	for _, dying := range []struct {
		how  string
		end  func(c *lineClient)
		want string
	}{
		{"close", func(c *lineClient) { _ = c.conn.Close() }, "end: reset"},
		{"reset", func(c *lineClient) { abort(c.conn) }, "end: reset"},
	} {
		t.Run(dying.how, func(t *testing.T) {
			s, p, c := setUp(t)
			p.Partition(Requests)
			dying.end(c)
			s.expectNothing(t)
			p.Heal(Requests)
			s.expect(t, dying.want)
		})
	}
}

func TestPartitionHidesFailedReply(t *testing.T) {
	s, p, c := setUp(t)
	p.AddLatency(Replies, 100*time.Millisecond)
	c.send("a")
	s.expect(t, "a")
	c.send("b")
	s.expect(t, "b")
	p.Partition(Requests)
	abort(c.conn)
	s.expectNothing(t)
	s.expectNothing(t)
	s.expectNothing(t)
	p.Heal(Requests)
	s.expect(t, "end: reset")
}

func TestPartitionStallsNewConnections(t *testing.T) {
	s, p, _ := setUp(t)
	for _, dirs := range [][]Direction{{Requests}, {Replies}, {Requests, Replies}} {
		p.Partition(dirs...)
		c := dial(t, p)
		c.send("lost")
		c.expectNothing()
		s.expectNothing(t)
		p.Heal(dirs...)
		c.expect("end: reset")
	}
	after := dial(t, p)
	after.send("after")
	s.expect(t, "after")
	after.expect("after")
}

func TestHoldReleasesInOrder(t *testing.T) {
	s, p, c := setUp(t)
	p.Hold()
	p.Hold()
	for i := range 100 {
		c.send(fmt.Sprint(i))
	}
	late := dial(t, p)
	late.send("late")
	s.expectNothing(t)
	p.Release()
	s.expectNothing(t)
	p.Release()
	for i := range 100 {
		c.expect(fmt.Sprint(i))
	}
	late.expect("late")
	if got := p.Counts(); got.Held == 0 || got.Reset != 0 || got.Lost != 0 {
		t.Errorf("counted %+v", got)
	}
}

func TestHoldBuffersReplies(t *testing.T) {
	s, p, c := setUp(t)
	p.AddLatency(Replies, 50*time.Millisecond)
	c.send("applied")
	s.expect(t, "applied")
	p.Hold()
	p.AddLatency(Replies, -50*time.Millisecond)
	eventually(t, "the reply is held", func() bool { return p.Counts().Held == 1 })
	c.expectNothing()
	p.Release()
	c.expect("applied")
}

func TestHoldDeliversAfterClientClose(t *testing.T) {
	s, p, c := setUp(t)
	p.Hold()
	c.send("late write")
	eventually(t, "the request is held", func() bool { return p.Counts().Held == 1 })
	_ = c.conn.Close()
	s.expectNothing(t)
	p.Release()
	s.expect(t, "late write")
}

func TestLatencyPerDirection(t *testing.T) {
	s, p, c := setUp(t)
	for _, dir := range []Direction{Requests, Replies} {
		const latency = 150 * time.Millisecond
		p.AddLatency(dir, latency)
		begun := time.Now()
		c.send(dir.String())
		s.expect(t, dir.String())
		heard := time.Since(begun)
		c.expect(dir.String())
		answered := time.Since(begun)
		// A delay is never shorter than asked for; how much longer it is depends on the host, and
		// is not asserted.
		if dir == Requests && heard < latency || answered < latency {
			t.Errorf("%s with a latency of %s were heard after %s and answered after %s", dir, latency, heard, answered)
		}
		p.AddLatency(dir, -latency)
	}
}

// TestLatencyDoesNotLimitThroughput sends 100 lines one after the other: if each
// waited for the one before it, they would take 100 latencies.
func TestLatencyDoesNotLimitThroughput(t *testing.T) {
	_, p, c := setUp(t)
	const latency, lines = 100 * time.Millisecond, 100
	p.AddLatency(Requests, latency)
	p.AddLatency(Replies, latency)
	begun := time.Now()
	for i := range lines {
		c.send(fmt.Sprint(i))
		time.Sleep(100 * time.Microsecond) // so that each is a chunk of its own
	}
	for i := range lines {
		c.expect(fmt.Sprint(i))
	}
	if took := time.Since(begun); took > latency*lines/2 {
		t.Errorf("%d lines took %s with a latency of %s", lines, took, latency)
	}
}

func TestJitterPreservesOrder(t *testing.T) {
	_, p, c := setUp(t)
	start(t, behind(p), "jitter c0 5ms")
	for i := range 200 {
		c.send(fmt.Sprint(i))
	}
	for i := range 200 {
		c.expect(fmt.Sprint(i))
	}
}

func TestRefuseDialsKeepsConnections(t *testing.T) {
	s, p, c := setUp(t)
	p.RefuseDials()
	p.RefuseDials()
	for range 2 {
		if _, err := net.Dial("tcp", p.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v", err)
		}
		c.send("still here")
		s.expect(t, "still here")
		c.expect("still here")
		if err := p.AllowDials(); err != nil {
			t.Fatal(err)
		}
	}
	again := dial(t, p)
	again.send("again")
	again.expect("again")
}

func TestTruncateReplyAfter(t *testing.T) {
	s, p, c := setUp(t)
	done := p.TruncateReplyAfter(10)
	c.send("four")
	c.expect("four")
	c.send("applied all the same")
	s.expect(t, "four")
	s.expect(t, "applied all the same")
	<-done
	// Five of the ten bytes are used up. A reset may overtake earlier data.
	if got := c.next(testTimeout); got != "appliend: reset" && got != "end: reset" {
		t.Errorf("the client received %q", got)
	}
	s.expect(t, "end: reset")
	again := dial(t, p)
	again.send("once is enough")
	again.expect("once is enough")
	replaced := p.TruncateReplyAfter(1000)
	p.TruncateReplyAfter(1000)
	<-replaced
}

func TestResetAllResetsBothEnds(t *testing.T) {
	s, p, c := setUp(t)
	p.Partition(Requests, Replies)
	p.ResetAll()
	c.expect("end: reset")
	s.expect(t, "end: reset")
}

func TestProxyResetsWhenServerRefuses(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = listener.Close()
	p := newProxy(t, listener.Addr().String())
	conn, err := net.Dial("tcp", p.Addr())
	if err == nil { // else the reset came before the dial's own return
		_, err = conn.Read(make([]byte, 1))
		_ = conn.Close()
	}
	if endOf(err) != "reset" {
		t.Errorf("got %v", err)
	}
}

func TestProxyCloseUnderFaults(t *testing.T) {
	s, p, c := setUp(t)
	p.AddLatency(Requests, time.Hour)
	c.send("under way")
	p.Hold()
	p.Partition(Replies)
	dial(t, p)
	p.RefuseDials()
	done := p.TruncateReplyAfter(0)
	for range 2 {
		if err := p.Close(); err != nil {
			t.Fatal(err)
		}
	}
	<-done
	c.expect("end: reset")
	s.expect(t, "end: reset")
	if err := p.AllowDials(); err != nil {
		t.Error(err)
	}
	if _, err := net.Dial("tcp", p.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a closed proxy: %v", err)
	}
}

func TestProxyRequiresChooser(t *testing.T) {
	if _, err := NewProxy("127.0.0.1:1", ProxyConfig{}); err == nil || !strings.Contains(err.Error(), "Chooser") {
		t.Errorf("got %v", err)
	}
}

// BenchmarkRoundTrip measures the proxy's overhead and the accuracy of its latency. late-ns is the
// median round trip minus twice the latency.
func BenchmarkRoundTrip(b *testing.B) {
	for _, c := range []struct {
		name    string
		latency time.Duration
	}{{"none", 0}, {"1ms", time.Millisecond}, {"10ms", 10 * time.Millisecond}} {
		b.Run(c.name, func(b *testing.B) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				b.Fatal(err)
			}
			r := NewRuntime(NewClock(func() time.Duration { return 0 }, ClockConfig{}))
			r.Go(func() {
				if conn, err := listener.Accept(); err == nil {
					_, _ = io.Copy(conn, conn)
					_ = conn.Close()
				}
			})
			p, err := NewProxy(listener.Addr().String(), ProxyConfig{Chooser: seeded()})
			if err != nil {
				b.Fatal(err)
			}
			conn, err := net.Dial("tcp", p.Addr())
			if err != nil {
				b.Fatal(err)
			}
			p.AddLatency(Requests, c.latency)
			p.AddLatency(Replies, c.latency)
			answers := bufio.NewReader(conn)
			var took []time.Duration
			for b.Loop() {
				begun := time.Now()
				if _, err := conn.Write([]byte("x")); err != nil {
					b.Fatal(err)
				}
				if _, err := answers.ReadByte(); err != nil {
					b.Fatal(err)
				}
				took = append(took, time.Since(begun))
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2]-2*c.latency), "late-ns")
			_ = conn.Close()
			_ = p.Close()
			_ = listener.Close()
			if err := r.Wait(b.Context()); err != nil {
				b.Fatal(err)
			}
		})
	}
}
