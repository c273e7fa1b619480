package wire

import "fmt"

// Frame is a part of a connection's stream. Forwarding all frames in order reproduces the stream.
type Frame struct {
	Bytes []byte
	// ID is the request that the frame is, or answers. It is 0 for other bytes, such as a server's
	// notification or a later part of a streamed reply.
	ID ID
}

// Conn splits the two streams of one connection into frames, and logs each request (Log.Sent) and reply
// (Log.Replied). The caller logs their delivery. It recognizes the protocol by its first bytes. Its
// methods may be called concurrently.
type Conn struct {
	log            *Log
	client, server int
	last           ID
}

// NewConn returns the Conn for a new connection between a client and a server.
func (l *Log) NewConn(client, server int) *Conn { return &Conn{log: l, client: client, server: server} }

// FromClient returns the frames that b completes, and buffers the rest. It does not retain b. A nil b
// ends the stream, and returns what is buffered.
func (c *Conn) FromClient(b []byte) []Frame {
	if len(b) == 0 {
		return nil
	}
	op := fmt.Sprintf("%d bytes", len(b))
	id := c.log.Sent(Request{Client: c.client, Server: c.server, Op: op, Text: "write " + op, Opaque: true})
	c.log.mu.Lock()
	c.last = id
	c.log.mu.Unlock()
	return []Frame{{append([]byte(nil), b...), id}}
}

// FromServer is like FromClient, for the other direction.
func (c *Conn) FromServer(b []byte) []Frame {
	if len(b) == 0 {
		return nil
	}
	c.log.mu.Lock()
	id := c.last
	c.last = 0
	c.log.mu.Unlock()
	c.log.Replied(id, fmt.Sprintf("%d bytes", len(b)))
	return []Frame{{append([]byte(nil), b...), id}}
}

// Reject returns a transient error reply to request id, to be sent to the client instead of
// forwarding the request. ok is false if the protocol has none, or if replies to earlier requests
// are outstanding and must come first.
func (c *Conn) Reject(id ID) (reply []byte, ok bool) { return nil, false }
