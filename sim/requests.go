package sim

import (
	"errors"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/wire"
)

// LogRequests records the clients' requests in log: their store calls, and the requests on their
// connections to servers. It must be called before the first Run. The log's callback is called as an
// observer. Logging does not change the run or its Hash.
func (w *World) LogRequests(log *wire.Log) { w.log, w.scripted = log, true }

// targetRequests prepares for faults that count logged requests.
func (w *World) targetRequests() {
	w.byFrame = true
	if w.log == nil {
		w.log = wire.NewLog(w.Now, nil)
	}
}

// request describes a store call for the log.
func (c *call) request() wire.Request {
	methods := [...]string{
		opGet: "Get", opCAS: "CompareAndSwap", opDelete: "Delete", opPut: "Put", opRemove: "Remove", opWait: "Wait",
		opPutIf: "PutIf",
	}
	return wire.StoreCall(c.node.index, methods[c.kind], c.key, string(c.old), c.value)
}

// replyText describes the reply to a store call for the log.
func (c *call) replyText() string {
	switch {
	case errors.Is(c.err, lock.ErrNotFound):
		return "not found"
	case errors.Is(c.err, lock.ErrConflict):
		return "conflict"
	case errors.Is(c.err, lock.ErrUnavailable):
		return "unavailable"
	case errors.Is(c.err, lock.ErrRefused):
		return "refused"
	case c.err != nil:
		return "connection reset"
	}
	return wire.StoreReply(string(c.record.Revision), c.record.Value)
}

// framer is the state of a Conn whose requests are logged.
type framer struct {
	decoder *wire.Conn // shared by both ends
	ahead   int        // bytes that were transmitted before the decoder had completed their frame
	held    []*message // by an injected fault
	lingers bool       // a request was held, so the server is not reset when it writes to this end in vain
}

// decode logs the requests or replies in a departing message, and passes it on. That leaves the
// messages as they are, unless a fault needs each frame in a message of its own.
func (c *Conn) decode(m *message) {
	var frames []wire.Frame
	switch {
	case m.kind == messageDial:
	case c.isClient:
		frames = c.decoder.FromClient(m.data)
	default:
		frames = c.decoder.FromServer(m.data)
	}
	if c.node.w.byFrame {
		c.passFrames(m, frames)
		return
	}
	c.ahead += len(m.data)
	for _, f := range frames {
		c.ahead -= len(f.Bytes)
		if f.ID != 0 {
			m.requests = append(m.requests, f.ID)
			m.call.logged = f.ID
		}
	}
	c.pass(m)
}

// passFrames passes on the frames that m completes, instead of its data.
func (c *Conn) passFrames(m *message, frames []wire.Frame) {
	c.unread -= len(m.data) // what the decoder buffers must not fill the window
	for _, f := range frames {
		sent := min(c.ahead, len(f.Bytes))
		frame := &message{kind: messageData, data: f.Bytes[sent:], call: call{kind: m.call.kind, logged: f.ID, conn: c}}
		if f.ID != 0 {
			frame.requests = []wire.ID{f.ID}
		}
		c.unread += len(frame.data)
		c.pass(frame)
		c.ahead -= sent
		if c.state == connBroken {
			return // the process has crashed
		}
	}
	if m.kind != messageData {
		c.pass(m)
	}
	c.notify()
}
