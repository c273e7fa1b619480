package live

import (
	"sync"
	"sync/atomic"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// A Race makes the proxies that share it follow a script which orders single messages. They must share a log too.
// The zero value is ready for use. In a race:
//
//   - A fault fires as soon as its message has been sent, even if that waits behind a held one. Only a partition
//     waits for the message's turn, since it would otherwise cut off earlier ones.
//   - A fault that is injected when another fires counts all later requests, even those that were sent in one write.
//   - In NATS, a message whose hold has ended overtakes those that still wait, and a lost one leaves its
//     connection working.
//   - An operation can be named by its first word, such as "update" for "update leases".
type Race struct {
	// mu is held from the logging of requests until the faults have seen them, so that they see them in the log's order.
	mu sync.Mutex
	// offered is the last request that the faults have seen, or are seeing.
	offered atomic.Int64
}

func (r *Race) offer(id wire.ID) { r.offered.Store(max(r.offered.Load(), int64(id))) }

// firesWhenSent reports whether a fault does not wait for the turn of its message.
func (t *tap) firesWhenSent(in *injection) bool { return t.race != nil && in.Effect != fault.Partition }

// raceChunks is like chunks, and fires the faults that wait for them.
func (c *conn) raceChunks(race *Race, dir Direction, b []byte, over bool) []*chunk {
	race.mu.Lock()
	defer race.mu.Unlock()
	chunks := c.chunks(dir, b, over)
	for _, next := range chunks {
		race.offer(next.id)
		c.fire(dir, next, true)
	}
	race.offer(c.proxy.config.Log.Last())
	if c.speaks(NATS) {
		for _, next := range chunks {
			next.overtakes = true
			next.leads = dir == Requests && next.id != 0 && c.proxy.config.Log.Get(next.id).Op == "SUB"
		}
	}
	return chunks
}
