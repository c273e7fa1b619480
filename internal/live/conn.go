package live

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/wire"
)

const (
	// chunkSize is the size of a read.
	chunkSize = 32 << 10
	// maxChunksInFlight is how many chunks one direction of a connection can buffer. Beyond that,
	// reading stops and the sender's buffer fills up.
	maxChunksInFlight = 1024
	// dialTimeout is the timeout for connecting to the server.
	dialTimeout = 10 * time.Second
	// Linux retransmits after a round trip plus TCP_RTO_MIN, and backs off up to TCP_RTO_MAX.
	minRetransmissionTimeout = 200 * time.Millisecond
	maxRetransmissionTimeout = 2 * time.Minute
)

// conn is one connection through a proxy.
type conn struct {
	proxy    *Proxy
	endpoint *Endpoint // that accepted it
	client   *net.TCPConn
	ctx      context.Context // canceled when the connection ends
	end      context.CancelFunc

	decoder *wire.Conn // nil unless requests are logged
	queues  [directions]*line
	// replying is held from decoding replies until they are queued, so that the proxy's own replies
	// cannot overtake them.
	replying   sync.Mutex
	clientGone atomic.Bool // the end of its stream has been read

	// Used only by the goroutine that delivers the direction.
	muted       [directions]bool // the client crashed at a message, so only the end of the stream passes
	lingerUntil time.Time        // before which the end of the requests does not pass

	// Guarded by proxy.mu.
	server   *net.TCPConn     // nil until dialled
	broken   [directions]bool // dropped a chunk, so delivers nothing more
	halfOpen bool             // the server's end is closed, and the client has not been told
	closed   bool
	crashed  bool // the client's process crashed, which closed its end
	lingers  bool // a request was held, which must arrive even if the client has gone
	drained  bool // the client's data and EOF have all been delivered
}

// chunk is some bytes in transit, or the end of the stream.
type chunk struct {
	bytes []byte
	id    wire.ID // the request that the bytes are, or answer
	due   time.Time
	end   streamEnd

	faults []*injection // that have fired at it
	reply  []byte       // of the one whose fate is answered

	holds     int  // faults that keep it in its line; guarded by line.mu
	overtakes bool // once those have ended, it passes the chunks that still wait
	leads     bool // a chunk that passes it takes it along, as a request needs the subscription for its reply
}

type streamEnd int

const (
	notEnded streamEnd = iota
	finished           // the sender closed its stream
	aborted            // the sender's connection was reset
)

// stream is one end of a connection.
type stream interface {
	io.ReadWriter
	CloseWrite() error
}

// run forwards the connection's bytes until it ends.
func (c *conn) run() {
	p := c.proxy
	if client, server, ok := c.open(); ok {
		var both sync.WaitGroup
		both.Go(func() { c.forward(Requests, client, server) })
		both.Go(func() { c.forward(Replies, server, client) })
		both.Wait()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c.close()
	delete(p.conns, c)
}

// open returns both ends of the connection, unless it has ended before they are ready.
func (c *conn) open() (client, server stream, ok bool) {
	if !c.roundTrip() || !c.connect() {
		return nil, nil, false
	}
	if c.proxy.config.Protocol == MySQL && c.decoder != nil {
		return c.openMySQL()
	}
	if c.endpoint.tls == nil {
		return c.client, c.server, true
	}
	if !c.roundTrip() {
		return nil, nil, false
	}
	return c.handshake(c.endpoint.tls)
}

// roundTrip waits until a handshake has passed the network: for its latency, or for a hold. It returns
// false if the connection ended before.
func (c *conn) roundTrip() bool {
	p := c.proxy
	due := time.Now().Add(p.delay(Requests) + p.delay(Replies))
	if !c.arrive(Requests, due) || !c.arrive(Replies, due) {
		<-c.ctx.Done() // no response until the network heals
		return false
	}
	return true
}

// connect dials the server. It returns false if the connection has ended.
func (c *conn) connect() bool {
	p := c.proxy
	dialer := net.Dialer{Timeout: dialTimeout}
	server, err := dialer.DialContext(c.ctx, "tcp", p.upstream)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		c.reset()
		return false
	}
	c.server = server.(*net.TCPConn)
	if c.closed {
		abort(c.server)
		return false
	}
	return true
}

// forward copies one direction until the stream ends. A second goroutine reads chunks and sets
// their due times; this one delivers them.
func (c *conn) forward(dir Direction, from, to stream) {
	var reader sync.WaitGroup
	reader.Go(func() { c.read(dir, from) })
	defer reader.Wait()
	for next := c.dequeue(dir); next != nil; next = c.dequeue(dir) {
		if !c.arrive(dir, next.due) || !c.intercept(dir, next) {
			break
		}
		if !c.deliver(dir, to, next) && !c.abort(dir) {
			break
		}
		if next.end != notEnded {
			return
		}
	}
	// The stream has a gap. Read and discard what follows, so that the sender notices nothing until
	// the connection is reset.
	for c.dequeue(dir) != nil {
		c.proxy.mu.Lock()
		c.proxy.counts.Lost++
		c.proxy.mu.Unlock()
	}
}

// enqueue queues a chunk, unless the connection ends first.
func (c *conn) enqueue(dir Direction, next *chunk) { c.queues[dir].add(c.ctx, next) }

// dequeue returns the next chunk, or nil if the connection ends first.
func (c *conn) dequeue(dir Direction) *chunk { return c.queues[dir].take(c.ctx) }

// read queues the bytes from one side, followed by the end of the stream.
func (c *conn) read(dir Direction, from stream) {
	buffer := make([]byte, chunkSize)
	for {
		n, err := from.Read(buffer)
		b, over := bytes.Clone(buffer[:n]), err != nil
		due := time.Now().Add(c.proxy.delay(dir))
		c.depart(dir, n)
		if dir == Requests {
			c.clientGone.Store(over)
		}
		c.queue(dir, b, over, due)
		if dir == Requests {
			c.resetIfHalfOpen()
		}
		if !over {
			continue
		}
		end := aborted
		if errors.Is(err, io.EOF) || c.endsNormally(dir) {
			end = finished
		}
		c.enqueue(dir, &chunk{due: due, end: end})
		return
	}
}

// queue splits bytes into messages, and queues those.
func (c *conn) queue(dir Direction, b []byte, over bool, due time.Time) {
	if dir == Replies {
		c.replying.Lock()
		defer c.replying.Unlock()
	}
	var chunks []*chunk
	if race := c.proxy.tap.race; race != nil {
		chunks = c.raceChunks(race, dir, b, over)
	} else {
		chunks = c.chunks(dir, b, over)
	}
	for _, next := range chunks {
		next.due = due
		c.enqueue(dir, next)
	}
}

// chunks returns the messages that the next bytes complete.
func (c *conn) chunks(dir Direction, b []byte, over bool) (chunks []*chunk) {
	for _, f := range c.frames(dir, b, over) {
		// Except in NATS, the client would take the reply to a duplicate for that to its next request.
		if !f.Duplicate || c.speaks(NATS) {
			chunks = append(chunks, &chunk{bytes: f.Bytes, id: f.ID})
		}
	}
	return chunks
}

// respond queues a reply on behalf of the server. It is delayed, held or lost like a real one.
func (c *conn) respond(id wire.ID, reply []byte) {
	c.replying.Lock()
	defer c.replying.Unlock()
	next := &chunk{bytes: reply, id: id, due: time.Now().Add(c.proxy.delay(Replies)), overtakes: c.speaks(NATS)}
	c.fire(Replies, next, true)
	c.enqueue(Replies, next)
}

// delay draws the transit time of a chunk that departs now.
func (p *Proxy) delay(dir Direction) time.Duration {
	p.mu.Lock()
	l := p.lanes[dir]
	p.mu.Unlock()
	d := max(0, l.latency)
	if l.jitter > 0 {
		d += time.Duration(p.config.Chooser.Choose("jitter/"+dir.String()+"/"+p.config.Name, uint64(l.jitter)+1))
	}
	timeout := minRetransmissionTimeout + 2*max(0, l.latency)
	for ; l.loss > 0 && timeout < maxRetransmissionTimeout && p.config.Chooser.perMille("loss/"+p.config.Name, l.loss); timeout *= 2 {
		d += timeout
	}
	return d
}

// depart counts a chunk of n bytes that is sent now, and breaks the stream if its direction is partitioned.
func (c *conn) depart(dir Direction, n int) {
	p := c.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	if dir == Requests {
		p.counts.Sent += uint64(n)
	}
	if p.lanes[dir].partitions > 0 {
		c.broken[dir] = true
	}
}

// endsNormally reports whether a reset by the sender must reach the receiver as a normal end of the
// stream: as from a crashed process, or because it would overtake a held request.
func (c *conn) endsNormally(dir Direction) bool {
	c.proxy.mu.Lock()
	defer c.proxy.mu.Unlock()
	return dir == Requests && (c.crashed || c.lingers)
}

// arrive waits until a chunk is due and no hold is active. It returns false if the chunk is lost:
// its direction is partitioned, or was when this or an earlier chunk was sent or due, or the
// connection has ended.
func (c *conn) arrive(dir Direction, due time.Time) bool {
	p := c.proxy
	if !sleepUntil(c.ctx, due) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.holds > 0 {
		p.counts.Held++
	}
	for p.holds > 0 && !c.closed {
		p.changed.Wait()
	}
	if p.lanes[dir].partitions > 0 {
		c.broken[dir] = true
	}
	if c.broken[dir] {
		p.counts.Lost++
	}
	return !c.broken[dir] && !c.closed
}

// deliver writes a chunk to its receiver, or closes the receiver's stream. It returns
// false if the connection must be reset.
func (c *conn) deliver(dir Direction, to stream, next *chunk) bool {
	passed, cut := next.bytes, false
	if dir == Replies {
		passed, cut = c.proxy.truncateReply(passed)
	}
	if len(passed) > 0 {
		c.logDelivery(dir, next.id)
		if _, err := to.Write(passed); err != nil && !c.draining(dir) {
			return false
		}
	}
	switch {
	case cut || next.end == aborted:
		return false
	case next.end == finished:
		_ = to.CloseWrite() // fails if the receiver is gone, which the other direction notices
		c.proxy.mu.Lock()
		c.drained = c.drained || dir == Requests
		c.proxy.mu.Unlock()
	}
	return true
}

// draining reports whether data from a client that may have gone is still in flight. An undeliverable
// reply must then not cause a reset, which would overtake that data.
func (c *conn) draining(dir Direction) bool {
	c.proxy.mu.Lock()
	defer c.proxy.mu.Unlock()
	mayHaveGone := c.crashed || c.lingers
	return dir == Replies && mayHaveGone && !c.drained
}

// truncateReply returns the part of a reply to forward, and whether to reset the connection after
// it.
func (p *Proxy) truncateReply(bytes []byte) (passed []byte, cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.truncation == nil {
		return bytes, false
	}
	if len(bytes) <= p.truncation.left {
		p.truncation.left -= len(bytes)
		return bytes, false
	}
	passed = bytes[:p.truncation.left]
	p.endTruncation()
	return passed, true
}

// abort resets the connection because bytes of one direction could not be delivered. The sender
// would learn of that through the other direction. If that one is partitioned, abort only marks the
// connection as broken and returns false.
func (c *conn) abort(dir Direction) bool {
	p, back := c.proxy, Replies-dir
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lanes[back].partitions > 0 {
		c.broken = [directions]bool{true, true}
		return false
	}
	c.reset()
	return true
}

// reset resets the connection at both ends. proxy.mu must be held.
func (c *conn) reset() {
	if c.closed {
		return
	}
	c.closed = true
	c.proxy.counts.Reset++
	c.proxy.changed.Broadcast()
	c.end()
	abort(c.client)
	abort(c.server)
}

// close closes a connection whose streams have both ended. proxy.mu must be held.
func (c *conn) close() {
	c.end()
	if c.closed {
		return
	}
	c.closed = true
	_ = c.client.Close()
	if c.server != nil {
		_ = c.server.Close()
	}
}

// abort closes one end with a TCP reset.
func abort(end *net.TCPConn) {
	if end == nil {
		return
	}
	_ = end.SetLinger(0)
	_ = end.Close()
}

// sleepUntil returns false if ctx ends first.
func sleepUntil(ctx context.Context, due time.Time) bool {
	left := time.Until(due)
	if left <= 0 {
		return true
	}
	select {
	case <-time.After(left):
		return true
	case <-ctx.Done():
		return false
	}
}
