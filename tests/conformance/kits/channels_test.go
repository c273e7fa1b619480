package kits_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// open connects a further client of the same process, with a listener and request IDs of its own.
func (d *driver) open(channel int64) *driver {
	d.Helper()
	c := &driver{T: d.T, stdin: d.stdin, stdout: d.stdout, listener: listen(d.T), channel: channel}
	c.init()
	c.hook("connect -").end("return")
	return c
}

// The clients of a process share no state, and none waits for another or suffers from its end.
func channels(t *testing.T, p program) {
	process := p.start(t, "full")
	first, second := process.open(1), process.open(2)
	first.hold("a")
	first.acquire("b")
	blocked := first.hook("acquire ns-b")

	lease := second.try("c")
	h := second.hook("try ns-c")
	if got := h.order("count"); got != "0" {
		t.Errorf("the second client sees %s calls that the first has kept", got)
	}
	h.order("keep c")
	h.end("return c")
	second.expect(lease, protocol.OK)

	first.send(protocol.Request{Type: protocol.Drop})
	blocked.order("await-cancel")
	blocked.order("throw")
	blocked.end("return b") // too late
	var calls []string
	want := []string{"close -", "disconnect -", "release a", "release b"}
	for range want {
		h, line := first.anyHook()
		calls = append(calls, line[:strings.LastIndexByte(line, ' ')])
		h.end("fail cut off")
	}
	slices.Sort(calls)
	if !slices.Equal(calls, want) {
		t.Errorf("after the drop, the kit called %q, want %q", calls, want)
	}

	third := process.open(3)
	third.hold("d") // so it has connected
	closing := third.send(protocol.Request{Type: protocol.Close})
	third.hook("close -").end("return")
	third.expect(closing, protocol.OK)
	third.send(protocol.Request{Type: protocol.Drop})
	third.hook("disconnect -").end("return") // and no release, which could reach the next holder's lock

	id := second.on(lease, protocol.Reenter)
	h = second.hook("reenter c")
	h.order("lose c")
	second.expectLoss(lease)
	h.end("held")
	second.expect(id, protocol.Held)

	must(t, process.stdin.Close())
	if code := process.exit(); code != 0 || strings.Contains(process.stderr.String(), "cut off") {
		t.Errorf("exit code %d, want 0 and no word of the dropped client's errors", code)
	}
}
