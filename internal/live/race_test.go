package live

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// racing returns a proxy in a race, and its log.
func racing(t *testing.T, s *lineServer) (*Proxy, *wire.Log) {
	t.Helper()
	log := newLog()
	p, err := NewProxy(s.addr, ProxyConfig{Chooser: seeded(), Log: log, Race: new(Race)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p, log
}

// natsRace is a connection in a race to a server that speaks enough of NATS. The server answers each published
// message at its inbox, and reports that inbox or the subject of a subscription.
type natsRace struct {
	*lineClient
	server  *lineServer
	targets Targets
}

func newNATSRace(t *testing.T) *natsRace {
	t.Helper()
	s := newAnsweringServer(t, func(line string) (received, reply string) {
		switch words := strings.Fields(line + " -"); words[0] {
		case "PUB":
			return words[2], "MSG " + words[2] + " 1 0\r\n\r\n"
		case "SUB":
			return "SUB " + words[1], ""
		}
		return "", ""
	})
	p, _ := racing(t, s)
	n := &natsRace{dial(t, p), s, behind(p)}
	n.send("CONNECT {}\r")
	return n
}

// put sends a write for each inbox, all at once.
func (n *natsRace) put(inboxes ...string) {
	var b strings.Builder
	for _, inbox := range inboxes {
		b.WriteString("PUB $KV.b.k " + inbox + " 0\r\n\r\n")
	}
	n.send(strings.TrimSuffix(b.String(), "\n"))
}

func (n *natsRace) expectReplies(inboxes ...string) {
	n.t.Helper()
	for _, inbox := range inboxes {
		n.expect("MSG " + inbox + " 1 0\r")
		n.expect("\r")
	}
}

func nthWrite(nth int) fault.Trigger { return fault.Trigger{Class: fault.Writes, Nth: nth} }

func TestRaceOnNATSLetsDeliveredMessageOvertake(t *testing.T) {
	for _, effect := range []fault.Effect{fault.DelayRequest, fault.DelayReply} {
		n := newNATSRace(t)
		a, c, d := inject(t, n.targets, effect, nthWrite(1)), inject(t, n.targets, effect, nthWrite(3)), inject(t, n.targets, effect, nthWrite(4))
		n.put("a", "b", "c", "d", "e")
		d.await()
		n.expectNothing()
		d.end()
		c.end()
		n.expectReplies("d", "c")
		n.expectNothing()
		a.end()
		n.expectReplies("a", "b", "e")
	}
}

func TestRaceOnNATSKeepsOrderOfOneFault(t *testing.T) {
	n := newNATSRace(t)
	all := inject(t, n.targets, fault.DelayRequest, fault.Trigger{Every: true})
	last := inject(t, n.targets, fault.DelayRequest, nthWrite(3))
	n.put("a", "b", "c")
	last.await()
	last.end()
	n.expectNothing()
	all.end()
	n.expectReplies("a", "b", "c")
}

func TestRaceOnNATSTakesSubscriptionAlong(t *testing.T) {
	n := newNATSRace(t)
	inject(t, n.targets, fault.DelayRequest, nthWrite(1))
	second := inject(t, n.targets, fault.DelayRequest, nthWrite(2))
	n.put("a")
	n.send("SUB b 1\r")
	n.put("b")
	second.await()
	second.end()
	n.server.expect(t, "SUB b")
	n.server.expect(t, "b")
}

func TestRaceOnNATSLosesOneMessage(t *testing.T) {
	for _, effect := range []fault.Effect{fault.LoseRequest, fault.LoseReply} {
		n := newNATSRace(t)
		in := inject(t, n.targets, effect, nthWrite(1))
		n.put("lost", "a")
		n.expectReplies("a")
		in.end()
		n.put("b")
		n.expectReplies("b")
	}
}

func TestRaceKeepsOrderWhereRepliesComeInOrder(t *testing.T) {
	s := newRESPServer(t, nil)
	p, _ := racing(t, s)
	a, b := inject(t, behind(p), fault.DelayRequest, nthWrite(1)), inject(t, behind(p), fault.DelayRequest, nthWrite(2))
	c := dial(t, p)
	c.command("DEL a", "DEL b")
	b.await()
	b.end()
	s.expectNothing(t)
	a.end()
	c.expectReply("a")
	c.expectReply("b")
}

func TestRaceMissesNoRequestAfterFiring(t *testing.T) {
	p, log := racing(t, newRESPServer(t, nil))
	armed := make(chan injected, 1)
	end, err := behind(p).Inject(fault.Fault{Effect: fault.DelayRequest, Trigger: nthWrite(1)}, func() {
		armed <- inject(t, behind(p), fault.DelayRequest, nthWrite(1))
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = end() }()
	dial(t, p).command("DEL a", "GET b", "DEL c")
	(<-armed).await()
	for id, want := range []string{"delay-request", "", "delay-request"} {
		expectFate(t, log.Get(wire.ID(id+1)), want)
	}
}

func TestRaceNamesOperationByItsFirstWord(t *testing.T) {
	p, _ := racing(t, newRESPServer(t, nil))
	in := inject(t, behind(p), fault.DelayRequest, fault.Trigger{Op: "evalsha", Nth: 1})
	dial(t, p).command("EVALSHA abcdef")
	in.await()
}
