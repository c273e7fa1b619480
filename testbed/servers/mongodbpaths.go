//go:build !lite

package servers

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
)

// The members of a MongoDBCluster know each other by the addresses of doors, so that one
// can be cut off. That is how MongoDB's own tests do it, with mongobridge: a member that
// connects says in its first message which port it listens on.
//
//	client ── proxy of the client ── gate ── door of a member ── member
//	                          other member ── door of a member ── member

// mongoFirstLimit is far more than a first message has.
const mongoFirstLimit = 64 << 10

// mongoPath is a connection to a member. Its fields are guarded by MongoDBCluster.mu.
type mongoPath struct {
	near, on net.Conn     // from where it comes, and to where it goes; on is nil until it is known
	from     *mongoMember // nil for a client
	to       *mongoMember
}

// severed is called with c.mu held.
func (c *MongoDBCluster) severed(p *mongoPath) bool {
	return c.lone != nil && p.from != nil && p.from != p.to && (p.from == c.lone || p.to == c.lone)
}

// isolate cuts a member off from the others, instead of the one that was; nil is none.
func (c *MongoDBCluster) isolate(m *mongoMember) {
	c.mu.Lock()
	c.lone = m
	c.mu.Unlock()
	c.hangUp(c.severed)
}

// hangUp closes the connections of which is true.
func (c *MongoDBCluster) hangUp(is func(*mongoPath) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.open {
		if is(p) {
			_ = p.near.Close()
			if p.on != nil {
				_ = p.on.Close()
			}
		}
	}
}

// serve accepts connections until the listener is closed. Stop waits for the goroutines.
func (c *MongoDBCluster) serve(l net.Listener, handle func(*mongoPath)) {
	c.serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			p := &mongoPath{near: conn}
			c.mu.Lock()
			c.open[p] = struct{}{}
			c.mu.Unlock()
			c.serving.Go(func() {
				handle(p)
				_ = conn.Close()
				c.mu.Lock()
				defer c.mu.Unlock()
				delete(c.open, p)
			})
		}
	})
}

// admit leads a client to the member that its first line names, or, as long as it knows
// none, to any that runs.
func (c *MongoDBCluster) admit(p *mongoPath) {
	said := bufio.NewReaderSize(p.near, 256)
	line, err := said.ReadSlice('\n')
	if err != nil {
		return
	}
	name := strings.TrimSpace(string(line))
	named := slices.ContainsFunc(c.members, func(m *mongoMember) bool { return m.name() == name })
	for _, m := range c.members {
		if named && m.name() != name {
			continue
		}
		if on, err := net.Dial("tcp", m.server.Address()); err == nil {
			c.connect(p, nil, m, on, said)
			return
		}
	}
}

// enter leads to a member whoever comes to its door.
func (c *MongoDBCluster) enter(p *mongoPath, to *mongoMember) {
	first, err := firstMongoMessage(p.near)
	if err != nil {
		return
	}
	var from *mongoMember
	for _, m := range c.members {
		if _, port, _ := net.SplitHostPort(m.server.Address()); port == mongoSender(first) {
			from = m
		}
	}
	if on, err := net.Dial("tcp", to.server.Address()); err == nil {
		c.connect(p, from, to, on, io.MultiReader(bytes.NewReader(first), p.near))
	}
}

// connect copies both ways until one side ends or the members are cut off. said is what comes
// from the near side.
func (c *MongoDBCluster) connect(p *mongoPath, from, to *mongoMember, on net.Conn, said io.Reader) {
	defer on.Close()
	c.mu.Lock()
	p.from, p.to, p.on = from, to, on
	severed := c.severed(p)
	c.mu.Unlock()
	if severed {
		return
	}
	c.serving.Go(func() {
		_, _ = io.Copy(p.near, on)
		_ = p.near.Close()
	})
	_, _ = io.Copy(on, said)
}

// firstMongoMessage reads a message, which begins with its length.
func firstMongoMessage(conn io.Reader) ([]byte, error) {
	message := make([]byte, 4)
	if _, err := io.ReadFull(conn, message); err != nil {
		return nil, err
	}
	length := binary.LittleEndian.Uint32(message)
	if length < 4 || length > mongoFirstLimit {
		return nil, errors.New("no message of MongoDB's")
	}
	message = append(message, make([]byte, length-4)...)
	_, err := io.ReadFull(conn, message[4:])
	return message, err
}

// mongoSender returns the port of the member that sent a first message, or "" for that of
// a client: the string hostInfo, after its name and length.
func mongoSender(first []byte) string {
	_, rest, found := bytes.Cut(first, []byte("\x02hostInfo\x00"))
	if !found || len(rest) < 4 {
		return ""
	}
	host, _, _ := bytes.Cut(rest[4:], []byte{0})
	return string(host[bytes.LastIndexByte(host, ':')+1:])
}
