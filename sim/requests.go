package sim

import (
	"errors"

	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
)

// LogRequests records the clients' store calls in log. It must be called before the first Run. The
// log's callback is called as an observer. Logging does not change the run or its Hash.
func (w *World) LogRequests(log *wire.Log) { w.log, w.scripted = log, true }

// request describes a store call for the log.
func (c *call) request() wire.Request {
	return wire.StoreCall(c.node.index, c.method(), c.key, string(c.old), c.value)
}

func (c *call) method() string {
	methods := [...]string{
		opGet: "Get", opCAS: "CompareAndSwap", opDelete: "Delete", opPut: "Put", opRemove: "Remove", opWait: "Wait",
		opPutIf: "PutIf", opScan: "Scan",
	}
	return methods[c.kind]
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
	case c.kind == opScan:
		keys := make([]string, len(c.found))
		for i, x := range c.found {
			keys[i] = x.key
		}
		return wire.ScanReply(keys)
	}
	return wire.StoreReply(string(c.record.Revision), c.record.Value)
}
