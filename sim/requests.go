package sim

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

// A RequestLog is told of each step in the life of a store call, as it happens. Its methods are called
// as observers, so they must not block. They must not modify their arguments.
type RequestLog interface {
	// Sent reports that a request leaves a client. method is the name of a method of ClientStore, and
	// old and value are empty if that method does not take them. Sent returns the ID by which the
	// other methods refer to the request, or 0 to hear no more of it.
	Sent(client int, method, key string, old lock.Revision, value []byte) (id int)
	// Hit reports that a fault has fired at the request.
	Hit(id int, effect fault.Effect)
	// Delivered reports that the request has reached the store.
	Delivered(id int)
	// Replied reports the store's reply, which the client may never get. keys has the keys that a Scan
	// found. It is nil for every other method, and never nil for a Scan.
	Replied(id int, record lock.Record, keys []string, err error)
	// Answered reports that the reply has reached the client.
	Answered(id int)
}

// LogRequests reports the clients' store calls to log. It must be called before the first Run.
// Logging does not change the run or its Hash.
func (w *World) LogRequests(log RequestLog) {
	w.log = log
	w.scripted = w.scripted || !w.config.PassiveLog
}

// method returns the name of the method of ClientStore that made c.
func (c *call) method() string {
	methods := [...]string{
		opGet: "Get", opCAS: "CompareAndSwap", opDelete: "Delete", opPut: "Put", opRemove: "Remove", opWait: "Wait",
		opPutIf: "PutIf", opScan: "Scan",
	}
	return methods[c.kind]
}

// foundKeys returns the keys that c has found, or nil if c is not a Scan.
func (c *call) foundKeys() []string {
	if c.kind != opScan {
		return nil
	}
	keys := make([]string, len(c.found))
	for i, x := range c.found {
		keys[i] = x.key
	}
	return keys
}
