package sim_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

// redisWorld has a server that answers +OK to each line, and appends the line and its time to served.
// It also writes to each connection while the injected fault lasts.
func redisWorld(t *testing.T, served *[]string) *sim.World {
	t.Helper()
	w := newWorld(t, sim.Config{Chooser: sim.NewRandom(1), Clients: 2, Servers: 1})
	serve(t, w.Server(0), func(p *peer) {
		w.At((injectAt+endAt)/2, func() { _, _ = p.conn.Write([]byte(">1\r\n+news\r\n")) })
		var line []byte
		for b := make([]byte, 1); ; {
			if n, _ := p.read(b); n == 0 {
				return
			}
			if line = append(line, b[0]); b[0] == '\n' {
				*served = append(*served, string(bytes.Fields(line)[1])+" "+when(w.Now()))
				line = nil
				_ = p.write([]byte("+OK\r\n"))
			}
		}
	})
	return w
}

// pipeline sends the requests a, b and c after the fault is armed, in writes that end in the middle
// of requests. It returns the first byte and the time of each reply, or the error.
func pipeline(n *sim.Node) string {
	w := n.World()
	p := connect(n, n.Dial(w.Server(0), 1))
	n.Await(new(sim.Signal), injectAt+time.Millisecond)
	for _, part := range []string{"SET a", " 1\r\n", "SET b", " 1\r\nSET c 1\r\n"} {
		_ = p.write([]byte(part))
		n.Await(new(sim.Signal), 10*time.Millisecond)
	}
	var replies []string
	var line []byte
	for b := make([]byte, 1); len(replies) < 3; {
		if _, err := p.read(b); err != nil {
			return "reset " + when(w.Now())
		}
		if line = append(line, b[0]); b[0] == '\n' {
			if line[0] == '-' || string(line) == "+OK\r\n" {
				replies = append(replies, string(line[0])+when(w.Now()))
			}
			line = nil
		}
	}
	return strings.Join(replies, " ")
}

func TestInjectAtRequestOnConnection(t *testing.T) {
	for _, c := range []struct {
		kind           fault.Kind
		moment         fault.Moment
		served, client string
	}{
		{fault.TargetedDelay, fault.Sent, "a early, b late, c late", "+early +late +late"},
		{fault.TargetedDelay, fault.Applied, "a early, b early, c early", "+early +late +late"},
		{fault.TargetedPause, fault.Sent, "a early, b late, c late", "+late +late +late"},
		{fault.TargetedPartition, fault.Sent, "a early, b late, c late", "+early +late +late"},
		{fault.TargetedLoseRequest, fault.Sent, "a early", "reset late"},
		{fault.TargetedLoseReply, fault.Applied, "a early, b early, c early", "reset late"},
		{fault.TargetedReset, fault.Sent, "a early", "reset early"},
		{fault.TargetedReset, fault.Applied, "a early, b early", "reset early"}, // c is still in flight
		{fault.TargetedReject, fault.Sent, "a early, c early", "+early -early +early"},
		{fault.TargetedCrash, fault.Sent, "a early", ""},
		{fault.TargetedCrash, fault.Applied, "a early, b early, c early", ""},
	} {
		t.Run(fmt.Sprint(c.kind, " ", c.moment), func(t *testing.T) {
			var served []string
			w := redisWorld(t, &served)
			log, client := logRequests(w), ""
			w.Node(0).Go(func() { client = pipeline(w.Node(0)) })
			fired := injectFromTask(t, w, fault.Fault{Kind: c.kind, Selector: fault.Selector{Op: "SET", Moment: c.moment, Nth: 2}})
			run(t, w, time.Hour)
			if got := strings.Join(served, ", "); got != c.served || client != c.client {
				t.Errorf("served %q, want %q; the client got %q, want %q", got, c.served, client, c.client)
			}
			r := log.Get(2)
			if *fired != 1 || r.Fault != c.kind || (r.Delivered != 0) != strings.Contains(c.served, "b ") {
				t.Errorf("fired %d times; logged %+v", *fired, r)
			}
		})
	}
}

func TestHeldRequestOutlivesClient(t *testing.T) {
	for name, leave := range map[string]func(*peer){
		"close": func(p *peer) { p.conn.Close() },
		"crash": func(p *peer) { p.node.Crash(time.Minute) },
	} {
		var served []string
		w := redisWorld(t, &served)
		logRequests(w)
		n := w.Node(0)
		n.Go(func() {
			p := connect(n, n.Dial(w.Server(0), 1))
			n.Await(new(sim.Signal), injectAt+time.Millisecond)
			_ = p.write([]byte("SET a 1\r\n"))
			n.Await(new(sim.Signal), time.Millisecond)
			leave(p)
		})
		injectFromTask(t, w, fault.Fault{Kind: fault.TargetedDelay, Selector: fault.Selector{Moment: fault.Sent, Nth: 1}})
		run(t, w, time.Hour)
		if got := strings.Join(served, ", "); got != "a late" {
			t.Errorf("%s: served %q", name, got)
		}
	}
}

func TestLoggingKeepsHash(t *testing.T) {
	hash := func(logged bool) uint64 {
		w := redisWorld(t, new([]string))
		if logged {
			log := logRequests(w)
			defer func() {
				if r := log.Get(3); r.Text != "SET c 1" || r.Reply != "OK" || r.Delivered <= r.Sent || r.Answered <= r.Delivered {
					t.Errorf("logged %+v", r)
				}
			}()
		}
		w.Node(0).Go(func() { pipeline(w.Node(0)) })
		run(t, w, time.Hour)
		return w.Hash()
	}
	if with, without := hash(true), hash(false); with != without {
		t.Errorf("hash %#x with a log, %#x without", with, without)
	}
}
