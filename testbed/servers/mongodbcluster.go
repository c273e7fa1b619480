//go:build !lite

package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// mongoDBClusterTimeout bounds a start whose context has no earlier deadline.
const mongoDBClusterTimeout = 2 * time.Minute

// MongoDBCluster is a replica set of MongoDB servers that run as child processes. Its
// methods may be called from any goroutine.
type MongoDBCluster struct {
	members []*mongoMember
	gate    net.Listener // for clients
	serving sync.WaitGroup

	mu       sync.Mutex
	lone     *mongoMember // cut off from the others
	open     map[*mongoPath]struct{}
	describe string
}

// mongoMember is one server, and the address by which it goes in the replica set.
type mongoMember struct {
	server *Process
	door   net.Listener
}

func (m *mongoMember) name() string { return m.door.Addr().String() }

// StartMongoDBCluster starts so many servers and returns once all take part. They
// are found as by StartMongoDB, but for MONGODB_URI and Docker. ctx bounds the start (two
// minutes at most).
func StartMongoDBCluster(ctx context.Context, size int) (*MongoDBCluster, error) {
	program, err := mongoDBProgram()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, mongoDBClusterTimeout)
	defer cancel()
	c := &MongoDBCluster{open: make(map[*mongoPath]struct{})}
	if err := c.start(ctx, program, size); err != nil {
		return nil, errors.Join(fmt.Errorf("servers: a replica set of MongoDB: %w", err), c.Stop())
	}
	return c, nil
}

func (c *MongoDBCluster) start(ctx context.Context, program string, size int) error {
	gate, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	c.gate = gate
	var hosts []string
	for range size {
		dir, err := tempdir.New("mongodb")
		if err != nil {
			return err
		}
		door, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return errors.Join(err, dir.Remove())
		}
		// With test commands, members tell their port when they connect.
		server := mongod(program, dir, anyMongoDB, "--replSet", mongoDBSet, "--setParameter", "enableTestCommands=1")
		c.members = append(c.members, &mongoMember{server, door})
		hosts = append(hosts, door.Addr().String())
	}
	for _, m := range c.members {
		c.serve(m.door, func(p *mongoPath) { c.enter(p, m) })
	}
	c.serve(gate, c.admit)
	if err := c.startMembers(ctx); err != nil {
		return err
	}
	first := localMongoDB(c.members[0].server.Address())
	if err := askMongoDB(first, func(client *mongo.Client) error { return initiate(ctx, client, hosts...) }); err != nil {
		return err
	}
	if err := c.await(ctx); err != nil {
		return err
	}
	m := &MongoDB{uri: first}
	if err := m.introduce(ctx); err != nil {
		return err
	}
	c.describe = fmt.Sprintf("%s of %d members", m.describe, size)
	return nil
}

func (c *MongoDBCluster) startMembers(ctx context.Context) error {
	for _, m := range c.members {
		if err := m.server.Start(ctx); err != nil {
			return err
		}
	}
	return nil
}

// await returns once there is a primary that all members follow but one that is cut off: who
// still copies the data could not take its place.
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
		err := command(ctx, client, bson.D{{Key: "replSetGetStatus", Value: 1}}, &status)
		ready := 0
		for _, m := range status.Members {
			if m.State == "PRIMARY" || m.State == "SECONDARY" {
				ready++
			}
		}
		c.mu.Lock()
		whole := ready == len(c.members) || ready == len(c.members)-1 && c.lone != nil
		c.mu.Unlock()
		if err == nil && whole {
			return nil
		}
		select {
		case <-time.After(mongoDBPoll):
		case <-ctx.Done():
			return fmt.Errorf("%d of %d members are ready: %w", ready, len(c.members), errors.Join(context.Cause(ctx), err))
		}
	}
}

// primary asks for the member that clients take for the primary.
func (c *MongoDBCluster) primary(ctx context.Context) (*mongoMember, error) {
	client, closeAll, err := c.Connect("")
	if err != nil {
		return nil, err
	}
	defer closeAll()
	var hello struct{ Me string }
	if err := command(ctx, client, bson.D{{Key: "hello", Value: 1}}, &hello); err != nil {
		return nil, fmt.Errorf("ask for the primary: %w", err)
	}
	for _, m := range c.members {
		if m.name() == hello.Me {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the primary is %q, which was not started here", hello.Me)
}

// Describe says in a few words what the servers are.
func (c *MongoDBCluster) Describe() string { return c.describe }

// Address is where clients reach all members, for a proxy. What comes after a connection
// is in ConnectMongoDBCluster.
func (c *MongoDBCluster) Address() string { return c.gate.Addr().String() }

// Connect is ConnectMongoDBCluster, without a proxy if via is empty.
func (c *MongoDBCluster) Connect(via string) (client *mongo.Client, closeAll func(), err error) {
	return ConnectMongoDBCluster(cmp.Or(via, c.Address()))
}

// ConnectToPrimary returns a client of the member that is the primary now, and of no other.
func (c *MongoDBCluster) ConnectToPrimary(ctx context.Context) (client *mongo.Client, closeAll func(), err error) {
	m, err := c.primary(ctx)
	if err != nil {
		return nil, nil, err
	}
	return connect.MongoDB(connect.Endpoint{Server: localMongoDB(m.server.Address())})
}

// ConnectMongoDBCluster returns a client that finds the primary by itself, and what closes
// its connections. All of them lead to via, which is the Address of a MongoDBCluster or
// a proxy before it; their first line names the member.
func ConnectMongoDBCluster(via string) (client *mongo.Client, closeAll func(), err error) {
	return connect.MongoDB(connect.Endpoint{Server: "mongodb://any:27017/?replicaSet=" + mongoDBSet}, options.Client().SetDialer(mongoDialer(via)))
}

type mongoDialer string

// DialContext is [options.ContextDialer].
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

// KillPrimary ends the primary as a crash would. restore starts it again.
func (c *MongoDBCluster) KillPrimary(ctx context.Context) (restore func() error, err error) {
	m, err := c.primary(ctx)
	if err != nil {
		return nil, err
	}
	m.server.Kill()
	return func() error { return m.server.Start(context.Background()) }, nil
}

// IsolatePrimary cuts the primary off from the other members, but not from its clients, so
// that it takes itself for the primary until it has missed the others for long enough.
// restore ends that. One member can be cut off at a time.
func (c *MongoDBCluster) IsolatePrimary(ctx context.Context) (restore func() error, err error) {
	m, err := c.primary(ctx)
	if err != nil {
		return nil, err
	}
	c.isolate(m)
	return func() error { c.isolate(nil); return nil }, nil
}

// Kill ends all servers as a crash would, and keeps their ports and data for Start.
func (c *MongoDBCluster) Kill() {
	for _, m := range c.members {
		m.server.Kill()
	}
}

// Start starts all servers that do not run, and returns once all take part.
func (c *MongoDBCluster) Start(ctx context.Context) error {
	if err := c.startMembers(ctx); err != nil {
		return err
	}
	return c.await(ctx)
}

// Stop ends all servers for good, with their data. It may be called more than once.
func (c *MongoDBCluster) Stop() error {
	c.Kill()
	_ = c.gate.Close()
	var errs []error
	for _, m := range c.members {
		_ = m.door.Close()
		errs = append(errs, m.server.Stop())
	}
	c.hangUp(func(*mongoPath) bool { return true })
	c.serving.Wait()
	return errors.Join(errs...)
}
