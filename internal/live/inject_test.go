package live

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// newRESPServer starts a server that replies to a command with its last word, and reports that word.
// It also sends the words that arrive on push.
func newRESPServer(t *testing.T, push <-chan string) *lineServer {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &lineServer{addr: listener.Addr().String(), received: make(chan string, 100)}
	var all sync.WaitGroup
	serve := func(conn net.Conn) {
		defer conn.Close()
		done := make(chan struct{})
		defer close(done)
		all.Go(func() {
			for {
				select {
				case word := <-push:
					_, _ = io.WriteString(conn, "+"+word+"\r\n")
				case <-done:
					return
				}
			}
		})
		for in := bufio.NewReader(conn); ; {
			var op, word string
			if _, err := in.Peek(1); err != nil {
				s.received <- "end: " + endOf(err)
				return
			}
			_, _ = fmt.Fscanf(in, "*2\n$%d\n%s\n$%d\n%s\n", new(int), &op, new(int), &word)
			s.received <- word
			_, _ = io.WriteString(conn, "+"+word+"\r\n")
		}
	}
	all.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			all.Go(func() { serve(conn) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		all.Wait()
	})
	return s
}

// command sends commands such as "GET a" in one write.
func (c *lineClient) command(commands ...string) {
	c.t.Helper()
	var b strings.Builder
	for _, command := range commands {
		op, word, _ := strings.Cut(command, " ")
		fmt.Fprintf(&b, "*2\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(op), op, len(word), word)
	}
	c.send(strings.TrimSuffix(b.String(), "\n"))
}

func (c *lineClient) expectReply(word string) {
	c.t.Helper()
	c.expect("+" + word + "\r")
}

// network is a client with logging proxies for two servers.
type network struct {
	t       *testing.T
	log     *wire.Log
	targets Targets
	servers []*lineServer
	proxies []*Proxy
	push    chan string
	process chan string // what was done to the client's process
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	began := time.Now()
	n := &network{t: t, push: make(chan string), process: make(chan string, 10)}
	n.log = wire.NewLog(func() time.Duration { return 1 + time.Since(began) }, nil)
	for server := range 2 {
		s := newRESPServer(t, n.push)
		p, err := NewProxy(s.addr, ProxyConfig{Name: "c0", Chooser: seeded(), Log: n.log, Server: server})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.Close() })
		n.servers, n.proxies = append(n.servers, s), append(n.proxies, p)
	}
	note := func(what string) func() { return func() { n.process <- what } }
	n.targets.Clients = []Client{{
		Proxies: n.proxies, Stop: note("stop"), Continue: note("continue"), Crash: note("crash"), Restart: note("restart"),
	}}
	return n
}

// connect returns a connection to a server, on which one request has been answered.
func (n *network) connect(server int) *lineClient {
	n.t.Helper()
	c := dial(n.t, n.proxies[server])
	n.works(server, c)
	return c
}

func (n *network) works(server int, c *lineClient) {
	n.t.Helper()
	c.command("GET works")
	n.servers[server].expect(n.t, "works")
	c.expectReply("works")
}

func (n *network) expectProcess(want string) {
	n.t.Helper()
	(&lineServer{received: n.process}).expect(n.t, want)
}

// injected is a fault that was injected.
type injected struct {
	t     *testing.T
	fired chan struct{}
	end   func()
}

func inject(t *testing.T, targets Targets, k fault.Effect, s fault.Trigger) injected {
	t.Helper()
	if k.Info().OnMessage() {
		s.Moment = ""
	}
	in := injected{t: t, fired: make(chan struct{})}
	end, err := targets.Inject(fault.Fault{Effect: k, Trigger: s}, func() { close(in.fired) })
	if err != nil {
		t.Fatal(err)
	}
	in.end = func() {
		if err := end(); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(in.end)
	return in
}

func (in injected) await() {
	in.t.Helper()
	select {
	case <-in.fired:
	case <-time.After(testTimeout):
		in.t.Fatal("the fault did not fire")
	}
}

func (in injected) expectArmed() {
	in.t.Helper()
	select {
	case <-in.fired:
		in.t.Fatal("the fault has fired")
	default:
	}
}

func first(m fault.Moment) fault.Trigger { return fault.Trigger{Moment: m, Nth: 1} }

// expectFate checks how far a logged request got, and which fault hit it.
func expectFate(t *testing.T, r wire.Request, want string) {
	t.Helper()
	got := string(r.Fault)
	for _, stage := range []struct {
		reached bool
		name    string
	}{{r.Delivered > 0, " delivered"}, {r.Reply != "", " replied"}, {r.Answered > 0, " answered"}} {
		if stage.reached {
			got += stage.name
		}
	}
	if got = strings.TrimSpace(got); got != want {
		t.Errorf("%s is logged as %q, want %q", r.Text, got, want)
	}
}

func TestInjectCountsOverAllServers(t *testing.T) {
	n := newNetwork(t)
	a, b := n.connect(0), n.connect(1)
	in := inject(t, n.targets, fault.DelayRequest, fault.Trigger{Moment: fault.Sent, Nth: 2})
	n.works(0, a)
	in.expectArmed()
	b.command("DEL held")
	in.await()
	b.command("DEL behind")
	n.works(0, a)
	n.connect(1)
	expectFate(t, n.log.Get(4), "delay-request")
	in.end()
	for _, word := range []string{"held", "behind"} {
		n.servers[1].expect(t, word)
		b.expectReply(word)
	}
	expectFate(t, n.log.Get(4), "delay-request delivered replied answered")
	if got := n.log.Get(4).Server; got != 1 {
		t.Errorf("logged for server %d", got)
	}
}

func TestInjectSelectsWithinPipeline(t *testing.T) {
	n := newNetwork(t)
	c := n.connect(0)
	in := inject(t, n.targets, fault.Partition, fault.Trigger{Op: "DEL", Moment: fault.Sent, Nth: 2})
	c.command("DEL a", "GET b", "DEL c", "GET d")
	n.servers[0].expect(t, "a")
	n.servers[0].expect(t, "b")
	in.await()
	in.end()
	if got := <-n.servers[0].received; !strings.HasPrefix(got, "end: ") {
		t.Errorf("the server received %q", got)
	}
	expectFate(t, n.log.Get(4), "partition")
}

func TestInjectReject(t *testing.T) {
	n := newNetwork(t)
	c := n.connect(0)
	in := inject(t, n.targets, fault.ErrorReply, first(fault.Sent))
	c.command("PING background")
	n.servers[0].expect(t, "background")
	c.expectReply("background")
	c.command("SET rejected", "GET next")
	if got := c.next(testTimeout); !strings.HasPrefix(got, "-") {
		t.Fatalf("the client received %q, want an error", got)
	}
	in.await()
	n.servers[0].expect(t, "next")
	c.expectReply("next")
	expectFate(t, n.log.Get(3), "error-reply replied answered")
	expectFate(t, n.log.Get(4), "delivered replied answered")
}

// opaqueProxy returns a logging proxy for a server whose protocol is unknown.
func opaqueProxy(t *testing.T) (*Proxy, *wire.Log) {
	t.Helper()
	log := wire.NewLog(func() time.Duration { return 1 }, nil)
	p, err := NewProxy(newLineServer(t).addr, ProxyConfig{Chooser: seeded(), Log: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p, log
}

func TestInjectFindsOpaqueWriteByPosition(t *testing.T) {
	p, log := opaqueProxy(t)
	targets := Targets{Clients: []Client{{Proxies: []*Proxy{p}}}}
	in := inject(t, targets, fault.Partition, fault.Trigger{Op: "write", Moment: fault.Sent, Nth: 3})
	c := dial(t, p)
	line := func(size int) string { return strings.Repeat("x", size-len("\n")) }
	for _, size := range []int{30, 304} {
		c.send(line(size))
		c.expect(line(size))
	}
	c.send(line(303))
	in.await()
	expectFate(t, log.Get(3), "partition")
}

func TestInjectCannotRejectUnknownProtocol(t *testing.T) {
	p, log := opaqueProxy(t)
	in := inject(t, Targets{Clients: []Client{{Proxies: []*Proxy{p}}}}, fault.ErrorReply, first(fault.Sent))
	c := dial(t, p)
	c.send("hello")
	c.expect("hello")
	in.expectArmed()
	if got := log.Get(1).Declined; got != fault.ErrorReply {
		t.Errorf("the request has declined %q", got)
	}
}

func TestInjectDelayedRequestOutlivesClient(t *testing.T) {
	n := newNetwork(t)
	c := n.connect(0)
	in := inject(t, n.targets, fault.DelayRequest, first(fault.Sent))
	c.command("DEL late")
	in.await()
	abort(c.conn)
	n.push <- "undeliverable"
	n.push <- "undeliverable"
	n.servers[0].expectNothing(t)
	in.end()
	n.servers[0].expect(t, "late")
	n.servers[0].expect(t, "end: finished")
}

func TestInjectPause(t *testing.T) {
	n := newNetwork(t)
	c := n.connect(0)
	in := inject(t, n.targets, fault.Pause, first(fault.Applied))
	c.command("SET a")
	n.servers[0].expect(t, "a")
	n.expectProcess("stop")
	c.expectReply("a") // it is in the socket when the process continues
	in.end()
	n.expectProcess("continue")
}

func TestInjectDropsMessage(t *testing.T) {
	for _, c := range []struct {
		kind   fault.Effect
		moment fault.Moment
		fate   string
	}{
		{fault.LoseRequest, fault.Sent, ""},
		{fault.LoseReply, fault.Applied, " delivered replied"},
		{fault.Partition, fault.Before, ""},
		{fault.Partition, fault.Applied, " delivered replied"},
		{fault.ResetRequest, fault.Sent, ""},
		{fault.ResetReply, fault.Applied, " delivered replied"},
	} {
		t.Run(fmt.Sprint(c.kind, "/", c.moment), func(t *testing.T) {
			t.Parallel()
			n := newNetwork(t)
			conn, other := n.connect(0), n.connect(1)
			in := inject(t, n.targets, c.kind, first(c.moment))
			conn.command("SET a")
			in.await()
			if c.moment == fault.Applied {
				n.servers[0].expect(t, "a")
			}
			if c.kind == fault.Partition {
				eventually(t, "the partition", func() bool { return !n.proxies[1].Healthy() })
			} else {
				n.works(1, other)
			}
			if c.kind != fault.ResetRequest && c.kind != fault.ResetReply {
				conn.expectNothing()
				in.end()
			}
			conn.expect("end: reset")
			n.servers[0].expect(t, "end: reset")
			expectFate(t, n.log.Get(3), string(c.kind)+c.fate)
			n.connect(0)
		})
	}
}

func TestInjectPartitionAfterReply(t *testing.T) {
	n := newNetwork(t)
	c := n.connect(0)
	in := inject(t, n.targets, fault.Partition, first(fault.Answered))
	n.works(0, c)
	c.command("SET lost")
	eventually(t, "the loss", func() bool { return n.proxies[0].Counts().Lost > 0 })
	in.end()
	n.servers[0].expect(t, "end: reset")
}

func TestInjectCrash(t *testing.T) {
	for _, moment := range []fault.Moment{fault.Sent, fault.Applied} {
		n := newNetwork(t)
		c := n.connect(0)
		in := inject(t, n.targets, fault.Crash, first(moment))
		c.command("SET a")
		n.expectProcess("crash")
		if moment == fault.Applied {
			n.servers[0].expect(t, "a")
		}
		_ = c.conn.CloseWrite()
		n.servers[0].expect(t, "end: finished")
		c.expect("end: finished")
		in.end()
		in.end()
		n.expectProcess("restart")
		if len(n.process) > 0 {
			t.Errorf("the second end caused a %s", <-n.process)
		}
	}
}

func TestInjectDisarms(t *testing.T) {
	n := newNetwork(t)
	in := inject(t, n.targets, fault.Crash, first(fault.Sent))
	in.end()
	n.connect(0)
	in.expectArmed()
	if len(n.process) > 0 {
		t.Errorf("a fault that never fired caused a %s", <-n.process)
	}
}

func TestInjectAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		crash := inject(t, r.targets, fault.Crash, fault.Trigger{})
		crash.await()
		end, err := r.targets.Inject(fault.Fault{Effect: fault.StoreRestart, Target: fault.Store, Start: time.Hour}, nil)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(900 * time.Millisecond)
		crash.end()
		if err := errors.Join(end(), end()); err != nil {
			t.Error(err)
		}
		if diff := cmp.Diff([]string{"0s crash", "1s restart", "0s stop", "1s start"}, append(r.log, r.server...)); diff != "" {
			t.Error(diff)
		}
		broken := errors.New("the server does not stop")
		r.targets.Server.Stop = func() error { return broken }
		if _, err := r.targets.Inject(fault.Fault{Effect: fault.StoreRestart, Target: fault.Store}, nil); !errors.Is(err, broken) || len(r.server) != 3 {
			t.Errorf("got %v after %v, want the error and another start", err, r.server)
		}
	})
}

func TestInjectUnsupported(t *testing.T) {
	for line, want := range map[string]string{
		"0s +1s pause c0":               "a process of its own",
		"0s +1s pause c0 sent nth=1":    "a proxy",
		"0s +1s delay-request c0 nth=1": "a proxy or store that logs",
		"0s +1s partition c0":           "a proxy",
		"0s +1s suspend c0":             "only the simulator",
	} {
		_, err := newRig().targets.Inject(plan(t, line)[0], func() { t.Errorf("%s fired", line) })
		if !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
	if _, err := newRig().targets.Inject(fault.Fault{Effect: fault.Partition, Target: 7}, nil); err == nil || errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("a fault of a client that does not exist: got %v", err)
	}
}

func TestInjectPicksRequestOnWireByClassOrName(t *testing.T) {
	for _, trigger := range []fault.Trigger{{Class: fault.Writes, Nth: 1}, {Op: "Del", Nth: 1}} {
		n := newNetwork(t)
		in := inject(t, n.targets, fault.DelayRequest, trigger)
		c := n.connect(0)
		in.expectArmed()
		c.command("DEL held")
		in.await()
		expectFate(t, n.log.Get(2), "delay-request")
	}
}
