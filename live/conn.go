package live

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

const (
	// chunkSize is the size of a read.
	chunkSize = 32 << 10
	// chunksUnderWay is how many chunks one direction of a connection can buffer. If
	// there are more, reading stops, and the sender's buffer fills up.
	chunksUnderWay = 1024
	// dialTimeout is the timeout for connecting to the server.
	dialTimeout = 10 * time.Second
)

// conn is one connection through a proxy.
type conn struct {
	proxy  *Proxy
	door   *Endpoint // that accepted it
	calls  *exchange
	client *net.TCPConn
	ctx    context.Context // ends with the connection
	end    context.CancelFunc

	// Guarded by proxy.mu.
	server *net.TCPConn     // nil until dialled
	broken [directions]bool // lost something, and so delivers nothing more
	over   bool
	died   bool // the client's process crashed, which closed its end
	sent   bool // everything that the client sent has been delivered, and its end too
}

// chunk is some bytes in transit, or the end of the stream.
type chunk struct {
	bytes []byte
	due   time.Time
	end   streamEnd
}

type streamEnd int

const (
	notEnded streamEnd = iota
	finished           // the sender closed its stream
	aborted            // the sender's connection was reset
)

// run forwards the connection's bytes until it ends.
func (c *conn) run() {
	p := c.proxy
	if c.connect() {
		var both sync.WaitGroup
		both.Go(func() { c.carry(Requests, c.client, c.server) })
		both.Go(func() { c.carry(Replies, c.server, c.client) })
		both.Wait()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c.close()
	delete(p.conns, c)
}

// connect dials the server once the handshake has passed the network: after a round trip,
// or after a hold. It returns false if the connection ended before.
func (c *conn) connect() bool {
	p := c.proxy
	due := time.Now().Add(p.delay(Requests) + p.delay(Replies))
	if !c.arrive(Requests, due) || !c.arrive(Replies, due) {
		<-c.ctx.Done() // unanswered, until the network heals
		return false
	}
	dialer := net.Dialer{Timeout: dialTimeout}
	server, err := dialer.DialContext(c.ctx, "tcp", p.upstream)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		c.reset()
		return false
	}
	c.server = server.(*net.TCPConn)
	if c.over {
		abort(c.server)
		return false
	}
	return true
}

// carry forwards the bytes of one direction until the stream ends. A second goroutine
// reads them and sets the time at which each chunk is due; this one delivers.
func (c *conn) carry(dir Direction, from, to *net.TCPConn) {
	queue := make(chan chunk, chunksUnderWay)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(queue)
		c.read(dir, from, queue)
	})
	defer reader.Wait()
	for next := range queue {
		if c.arrive(dir, next.due) && (c.deliver(dir, to, next) || c.abort(dir)) {
			continue
		}
		// The stream has a gap. Read and discard what follows, so that the sender
		// notices nothing until the connection is reset.
		for range queue {
			c.proxy.counts.lost.Add(1)
		}
		<-c.ctx.Done()
	}
}

// read puts the bytes from one end into the queue, and then the end of the stream.
func (c *conn) read(dir Direction, from *net.TCPConn, queue chan<- chunk) {
	buffer := make([]byte, chunkSize)
	var last time.Time
	for {
		n, err := from.Read(buffer)
		if dir == Requests {
			c.proxy.counts.sent.Add(uint64(n))
		}
		due := time.Now().Add(c.proxy.delay(dir))
		if due.Before(last) {
			due = last
		}
		last = due
		c.depart(dir)
		next := chunk{due: due}
		if n > 0 {
			next.bytes = append([]byte(nil), buffer[:n]...)
		}
		switch {
		case errors.Is(err, io.EOF):
			next.end = finished
		case err != nil && !c.hasDied(dir):
			next.end = aborted
		case err != nil:
			next.end = finished
		}
		select {
		case queue <- next:
		case <-c.ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// delay draws the transit time of a chunk that departs now.
func (p *Proxy) delay(dir Direction) time.Duration {
	p.mu.Lock()
	l := p.lanes[dir]
	p.mu.Unlock()
	d := max(0, l.latency)
	if l.jitter > 0 {
		d += time.Duration(p.config.Chooser.Choose(p.jitters[dir], uint64(l.jitter)+1))
	}
	return d
}

// depart breaks the stream if its direction is cut when a chunk departs.
func (c *conn) depart(dir Direction) {
	p := c.proxy
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lanes[dir].cuts > 0 {
		c.broken[dir] = true
	}
}

// hasDied reports whether the sender is a crashed process, whose operating system closes
// the stream normally.
func (c *conn) hasDied(dir Direction) bool {
	c.proxy.mu.Lock()
	defer c.proxy.mu.Unlock()
	return dir == Requests && c.died
}

// arrive waits until a chunk is due and no hold is active. It returns false if the chunk
// is lost, because its direction is cut, or was cut when this chunk or an earlier one
// departed or arrived, or because the connection has ended.
func (c *conn) arrive(dir Direction, due time.Time) bool {
	p := c.proxy
	if !sleepUntil(c.ctx, due) {
		return false
	}
	held := false
	for {
		p.mu.Lock()
		holds, changed := p.holds, p.changed
		if holds == 0 {
			defer p.mu.Unlock()
			if p.lanes[dir].cuts > 0 {
				c.broken[dir] = true
			}
			if c.broken[dir] {
				p.counts.lost.Add(1)
			}
			return !c.broken[dir] && !c.over
		}
		p.mu.Unlock()
		if !held {
			held = true
			p.counts.held.Add(1)
		}
		select {
		case <-changed:
		case <-c.ctx.Done():
			return false
		}
	}
}

// deliver writes a chunk to its receiver, or closes the receiver's stream. It returns
// false if the connection must be reset.
func (c *conn) deliver(dir Direction, to *net.TCPConn, next chunk) bool {
	if c.calls.tears(dir, next.bytes) {
		return false
	}
	bytes, answer, err := c.calls.pass(dir, next.bytes)
	c.proxy.misread(err)
	if next.end != notEnded {
		bytes = append(bytes, c.calls.end(dir)...)
	}
	if len(answer) > 0 && !c.answer(answer) {
		return false
	}
	cut := false
	if dir == Replies {
		bytes, cut = c.proxy.cutReply(bytes)
	}
	if len(bytes) > 0 {
		if _, err := to.Write(bytes); err != nil && !c.speaks(dir) {
			return false
		}
	}
	switch {
	case cut || next.end == aborted:
		return false
	case next.end == finished:
		_ = to.CloseWrite() // fails if the receiver is gone, which the other direction notices
		c.proxy.mu.Lock()
		c.sent = c.sent || dir == Requests
		c.proxy.mu.Unlock()
	}
	return true
}

// speaks reports whether something that a crashed client sent is still in transit. A
// reply that nobody takes then goes unanswered: the reset would overtake it.
func (c *conn) speaks(dir Direction) bool {
	c.proxy.mu.Lock()
	defer c.proxy.mu.Unlock()
	return dir == Replies && c.died && !c.sent
}

// answer sends the client a reply on behalf of the server. It is delayed, held or lost
// like a real one.
func (c *conn) answer(bytes []byte) bool {
	if !c.arrive(Replies, time.Now().Add(c.proxy.delay(Replies))) {
		return true // lost, which the client does not notice
	}
	_, err := c.client.Write(bytes)
	return err == nil
}

// cutReply returns the part of a reply that is forwarded, and whether the connection is
// reset after it.
func (p *Proxy) cutReply(bytes []byte) (passed []byte, cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cutter == nil {
		return bytes, false
	}
	if len(bytes) <= p.cutter.left {
		p.cutter.left -= len(bytes)
		return bytes, false
	}
	passed = bytes[:p.cutter.left]
	p.endCutter()
	return passed, true
}

// abort resets the connection because bytes of one direction could not be delivered. The
// sender would learn of that through the other direction. If that one is cut, abort only
// marks the connection as broken and returns false.
func (c *conn) abort(dir Direction) bool {
	p, back := c.proxy, Replies-dir
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lanes[back].cuts > 0 {
		c.broken = [directions]bool{true, true}
		return false
	}
	c.reset()
	return true
}

// reset resets the connection at both ends. It is called with proxy.mu held.
func (c *conn) reset() {
	if c.over {
		return
	}
	c.over = true
	c.proxy.counts.reset.Add(1)
	c.end()
	abort(c.client)
	abort(c.server)
}

// close closes a connection whose streams have both ended. It is called with proxy.mu
// held.
func (c *conn) close() {
	c.end()
	if c.over {
		return
	}
	c.over = true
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
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
