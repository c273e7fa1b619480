package servers

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/testbed/local"
)

// mongoDBClusterTimeout bounds a start whose context has no earlier deadline.
const mongoDBClusterTimeout = 2 * time.Minute

// MongoDBCluster is a replica set of child processes. It is safe for concurrent use.
type MongoDBCluster struct {
	members []*mongoMember
	gateway net.Listener // for clients
	serving sync.WaitGroup

	mu          sync.Mutex
	isolated    *mongoMember // partitioned from the other members
	open        map[*mongoConn]struct{}
	description string
}

// mongoMember is a server and its bridge, whose address is its name in the replica set.
type mongoMember struct {
	server *local.Process
	bridge net.Listener
}

func (m *mongoMember) name() string { return m.bridge.Addr().String() }

// StartMongoDBCluster starts size instances of the installed mongod and waits up to two
// minutes for all to join. It ignores MONGODB_URI and Docker.
func StartMongoDBCluster(ctx context.Context, size int) (*MongoDBCluster, error) {
	ctx, cancel := context.WithTimeout(ctx, mongoDBClusterTimeout)
	defer cancel()
	gateway, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("servers: MongoDB replica set: %w", err)
	}
	c := &MongoDBCluster{gateway: gateway, open: make(map[*mongoConn]struct{})}
	if err := c.start(ctx, size); err != nil {
		return nil, errors.Join(fmt.Errorf("servers: MongoDB replica set: %w", err), c.Stop())
	}
	return c, nil
}

func (c *MongoDBCluster) start(ctx context.Context, size int) error {
	var hosts []string
	for range size {
		// With test commands enabled, members send their port when they connect.
		server, err := local.StartMongod(ctx, "--replSet", local.MongoDBSet, "--setParameter", "enableTestCommands=1")
		if err != nil {
			return err
		}
		bridge, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return errors.Join(err, server.Stop())
		}
		c.members = append(c.members, &mongoMember{server, bridge})
		hosts = append(hosts, bridge.Addr().String())
	}
	for _, m := range c.members {
		c.serve(m.bridge, func(p *mongoConn) { c.routeMember(p, m) })
	}
	c.serve(c.gateway, c.routeClient)
	first := c.members[0].server
	c.description = fmt.Sprintf("%s, replica set %s of %d members", first.Describe(), local.MongoDBSet, size)
	if err := local.InitiateMongoDB(ctx, first.Address(), hosts...); err != nil {
		return err
	}
	return c.await(ctx)
}

// await waits until there is a primary and all members, except an isolated one, are in sync. A
// member still in initial sync could not take over.
func (c *MongoDBCluster) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, mongoDBClusterTimeout)
	defer cancel()
	client, closeAll, err := c.Connect("")
	if err != nil {
		return err
	}
	defer closeAll()
	for {
		var status struct {
			Members []struct {
				State string `bson:"stateStr"`
			}
		}
		err := adminCommand(ctx, client, bson.D{{Key: "replSetGetStatus", Value: 1}}, &status)
		ready := 0
		for _, m := range status.Members {
			if m.State == "PRIMARY" || m.State == "SECONDARY" {
				ready++
			}
		}
		c.mu.Lock()
		complete := ready == len(c.members) || ready == len(c.members)-1 && c.isolated != nil
		c.mu.Unlock()
		if err == nil && complete {
			return nil
		}
		select {
		case <-time.After(containerPoll):
		case <-ctx.Done():
			return fmt.Errorf("%d of %d members are ready: %w", ready, len(c.members), errors.Join(context.Cause(ctx), err))
		}
	}
}

// primary returns the member that clients consider the primary.
func (c *MongoDBCluster) primary(ctx context.Context) (*mongoMember, error) {
	client, closeAll, err := c.Connect("")
	if err != nil {
		return nil, err
	}
	defer closeAll()
	var hello struct{ Me string }
	if err := adminCommand(ctx, client, bson.D{{Key: "hello", Value: 1}}, &hello); err != nil {
		return nil, fmt.Errorf("find the primary: %w", err)
	}
	for _, m := range c.members {
		if m.name() == hello.Me {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the primary is %q, which is not a member", hello.Me)
}

// Describe returns the version and size of the cluster.
func (c *MongoDBCluster) Describe() string { return c.description }

// Address returns the host:port of the gateway to all members. Clients must use
// [ConnectMongoDBCluster].
func (c *MongoDBCluster) Address() string { return c.gateway.Addr().String() }

// Connect calls [ConnectMongoDBCluster] with via, or if that is empty, with c.Address.
func (c *MongoDBCluster) Connect(via string) (client *mongo.Client, closeAll func(), err error) {
	return ConnectMongoDBCluster(cmp.Or(via, c.Address()))
}

// ConnectToPrimary returns a client connected only to the current primary.
func (c *MongoDBCluster) ConnectToPrimary(ctx context.Context) (client *mongo.Client, closeAll func(), err error) {
	m, err := c.primary(ctx)
	if err != nil {
		return nil, nil, err
	}
	return connect.MongoDB(connect.Endpoint{Server: localMongoDB(m.server.Address())})
}

// ConnectMongoDBCluster returns a client that discovers the primary, and a function that
// closes it. All its connections go to via, the Address of a MongoDBCluster or a proxy for it,
// and start with a line that names the member.
func ConnectMongoDBCluster(via string) (client *mongo.Client, closeAll func(), err error) {
	return connect.MongoDB(connect.Endpoint{Server: "mongodb://any:27017/?replicaSet=" + local.MongoDBSet},
		options.Client().SetDialer(mongoDialer(via)))
}

type mongoDialer string

// DialContext implements [options.ContextDialer].
func (via mongoDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, string(via))
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, address+"\n"); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// KillPrimary kills the primary. restore starts it again.
func (c *MongoDBCluster) KillPrimary(ctx context.Context) (restore func() error, err error) {
	m, err := c.primary(ctx)
	if err != nil {
		return nil, err
	}
	m.server.Kill()
	return func() error { return m.server.Start(context.Background()) }, nil
}

// IsolatePrimary partitions the primary from the other members but not from clients, so it
// acts as a stale primary until it steps down. restore heals the partition. Only one member
// can be isolated at a time.
func (c *MongoDBCluster) IsolatePrimary(ctx context.Context) (restore func() error, err error) {
	m, err := c.primary(ctx)
	if err != nil {
		return nil, err
	}
	c.isolate(m)
	return func() error { c.isolate(nil); return nil }, nil
}

// Kill kills all servers and keeps their ports and data for Start.
func (c *MongoDBCluster) Kill() {
	for _, m := range c.members {
		m.server.Kill()
	}
}

// Start starts the servers that are not running and waits for all to join.
func (c *MongoDBCluster) Start(ctx context.Context) error {
	for _, m := range c.members {
		if err := m.server.Start(ctx); err != nil {
			return err
		}
	}
	return c.await(ctx)
}

// Stop stops all servers permanently and deletes their data. It is idempotent.
func (c *MongoDBCluster) Stop() error {
	c.Kill()
	_ = c.gateway.Close()
	var errs []error
	for _, m := range c.members {
		_ = m.bridge.Close()
		errs = append(errs, m.server.Stop())
	}
	c.closeConns(func(*mongoConn) bool { return true })
	c.serving.Wait()
	return errors.Join(errs...)
}

// The members of a MongoDBCluster reach each other through bridges, so that one can be
// partitioned. MongoDB's own tests do the same with mongobridge. A member identifies itself by
// its port in its first message.
//
//	client ── client's proxy ── gateway ── member
//	               other member ── bridge ── member

// maxMongoHandshake is far above the size of a connection's first message.
const maxMongoHandshake = 64 << 10

// mongoConn is a connection to a member. Its fields are guarded by MongoDBCluster.mu.
type mongoConn struct {
	in, out net.Conn     // accepted and dialed; out is nil until the member is known
	from    *mongoMember // nil for a client
	to      *mongoMember
}

// partitioned reports whether p crosses the partition. c.mu must be held.
func (c *MongoDBCluster) partitioned(p *mongoConn) bool {
	return c.isolated != nil && p.from != nil && p.from != p.to && (p.from == c.isolated || p.to == c.isolated)
}

// isolate partitions m from the other members, replacing any earlier partition. nil heals it.
func (c *MongoDBCluster) isolate(m *mongoMember) {
	c.mu.Lock()
	c.isolated = m
	c.mu.Unlock()
	c.closeConns(c.partitioned)
}

// closeConns closes the connections that match.
func (c *MongoDBCluster) closeConns(match func(*mongoConn) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.open {
		if match(p) {
			_ = p.in.Close()
			if p.out != nil {
				_ = p.out.Close()
			}
		}
	}
}

// serve accepts connections until the listener is closed. Stop waits for the goroutines.
func (c *MongoDBCluster) serve(l net.Listener, handle func(*mongoConn)) {
	c.serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			p := &mongoConn{in: conn}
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

// routeClient connects a client to the member named in its first line, or during discovery, to
// any running member.
func (c *MongoDBCluster) routeClient(p *mongoConn) {
	input := bufio.NewReaderSize(p.in, 256)
	line, err := input.ReadSlice('\n')
	if err != nil {
		return
	}
	name := strings.TrimSpace(string(line))
	named := slices.ContainsFunc(c.members, func(m *mongoMember) bool { return m.name() == name })
	for _, m := range c.members {
		if named && m.name() != name {
			continue
		}
		if out, err := net.Dial("tcp", m.server.Address()); err == nil {
			c.relay(p, nil, m, out, input)
			return
		}
	}
}

// routeMember connects a connection accepted by a bridge to that bridge's member.
func (c *MongoDBCluster) routeMember(p *mongoConn, to *mongoMember) {
	first, err := firstMongoMessage(p.in)
	if err != nil {
		return
	}
	var from *mongoMember
	for _, m := range c.members {
		if _, port, _ := net.SplitHostPort(m.server.Address()); port == mongoSender(first) {
			from = m
		}
	}
	if out, err := net.Dial("tcp", to.server.Address()); err == nil {
		c.relay(p, from, to, out, io.MultiReader(bytes.NewReader(first), p.in))
	}
}

// relay copies in both directions until a side closes or a partition begins. input reads from
// p.in.
func (c *MongoDBCluster) relay(p *mongoConn, from, to *mongoMember, out net.Conn, input io.Reader) {
	defer out.Close()
	c.mu.Lock()
	p.from, p.to, p.out = from, to, out
	partitioned := c.partitioned(p)
	c.mu.Unlock()
	if partitioned {
		return
	}
	c.serving.Go(func() {
		_, _ = io.Copy(p.in, out)
		_ = p.in.Close()
	})
	_, _ = io.Copy(out, input)
}

// firstMongoMessage reads one length-prefixed message.
func firstMongoMessage(conn io.Reader) ([]byte, error) {
	message := make([]byte, 4)
	if _, err := io.ReadFull(conn, message); err != nil {
		return nil, err
	}
	length := binary.LittleEndian.Uint32(message)
	if length < 4 || length > maxMongoHandshake {
		return nil, errors.New("not a MongoDB message")
	}
	message = append(message, make([]byte, length-4)...)
	_, err := io.ReadFull(conn, message[4:])
	return message, err
}

// mongoSender returns the port in the hostInfo field of a first message, or "" for a client's
// message, which has none.
func mongoSender(first []byte) string {
	_, rest, found := bytes.Cut(first, []byte("\x02hostInfo\x00"))
	if !found || len(rest) < 4 {
		return ""
	}
	host, _, _ := bytes.Cut(rest[4:], []byte{0})
	return string(host[bytes.LastIndexByte(host, ':')+1:])
}
