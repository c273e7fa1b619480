package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// natsClusterName is the name of the cluster and the prefix of its servers' names.
const natsClusterName = "lockproof"

// natsClusterTimeout bounds a start whose context has no earlier deadline. An
// election takes some seconds, and on a busy host there are several.
const natsClusterTimeout = 2 * time.Minute

// NATSCluster is a JetStream cluster of embedded servers. A stream with three replicas
// survives the loss of one. It is safe for concurrent use.
type NATSCluster struct {
	dir *tempdir.Dir

	mu      sync.Mutex
	nodes   []*natsNode
	ports   reservation
	stopped bool
}

// natsNode is one server of a cluster. It keeps its ports while shut down.
type natsNode struct {
	name        string
	client      int // port
	route       int // port
	dir         string
	server      *server.Server // nil while shut down
	otherRoutes []*url.URL
}

// StartNATSCluster starts size servers, at least three, and waits up to two minutes for them
// to elect a leader.
func StartNATSCluster(ctx context.Context, size int) (*NATSCluster, error) {
	if size < 3 {
		return nil, fmt.Errorf("servers: a NATS cluster of %d servers cannot survive a failure; it needs at least 3", size)
	}
	dir, err := tempdir.New("nats")
	if err != nil {
		return nil, err
	}
	c := &NATSCluster{dir: dir}
	for i := range size {
		client, clientErr := c.ports.reserve()
		route, routeErr := c.ports.reserve()
		if err := errors.Join(clientErr, routeErr); err != nil {
			return nil, errors.Join(err, c.Stop())
		}
		name := fmt.Sprintf("%s-%d", natsClusterName, i)
		c.nodes = append(c.nodes, &natsNode{name: name, client: client, route: route, dir: filepath.Join(dir.Path(), name)})
	}
	for _, n := range c.nodes {
		for _, other := range c.nodes {
			if other != n {
				n.otherRoutes = append(n.otherRoutes, &url.URL{Scheme: "nats", Host: net.JoinHostPort(loopbackHost, strconv.Itoa(other.route))})
			}
		}
	}
	if err := c.Start(ctx); err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// URLs returns the client URL of each server.
func (c *NATSCluster) URLs() []string {
	var urls []string
	for _, n := range c.nodes {
		urls = append(urls, "nats://"+net.JoinHostPort(loopbackHost, strconv.Itoa(n.client)))
	}
	return urls
}

// Start starts the servers that are not running and waits until the cluster is usable. It
// fails after Stop.
func (c *NATSCluster) Start(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		if err := c.start(n); err != nil {
			return err
		}
	}
	return c.await(ctx)
}

// StartServer starts the named server and waits for it to join.
func (c *NATSCluster) StartServer(ctx context.Context, name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.node(name)
	if err != nil {
		return err
	}
	if err := c.start(n); err != nil {
		return err
	}
	return c.await(ctx)
}

// ShutdownServer stops the named server and keeps its ports and data. Names are those in a
// stream's cluster info.
func (c *NATSCluster) ShutdownServer(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.node(name)
	if err == nil {
		n.shutdown()
	}
	return err
}

// Shutdown stops all servers and keeps their ports and data.
func (c *NATSCluster) Shutdown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		n.shutdown()
	}
}

// Stop stops all servers permanently and deletes their data. It is idempotent.
func (c *NATSCluster) Stop() error {
	c.Shutdown()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	c.ports.release()
	return c.dir.Remove()
}

// node is called with c.mu held.
func (c *NATSCluster) node(name string) (*natsNode, error) {
	for _, n := range c.nodes {
		if n.name == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("servers: the NATS cluster has no server called %q", name)
}

// start is called with c.mu held.
func (c *NATSCluster) start(n *natsNode) error {
	if c.stopped {
		return errNATSStopped
	}
	if n.server != nil {
		return nil
	}
	for _, port := range []int{n.client, n.route} {
		if err := checkPort(port); err != nil {
			return fmt.Errorf("servers: NATS: %w", err)
		}
	}
	srv, err := server.NewServer(&server.Options{
		ServerName: n.name, Host: loopbackHost, Port: n.client, JetStream: true, StoreDir: n.dir, NoSigs: true,
		DisableShortFirstPing: true,
		Cluster:               server.ClusterOpts{Name: natsClusterName, Host: loopbackHost, Port: n.route},
		Routes:                n.otherRoutes,
	})
	if err != nil {
		return fmt.Errorf("servers: NATS: %w", err)
	}
	srv.SetLoggerV2(&natsLog{}, false, false, false)
	srv.Start()
	n.server = srv
	return nil
}

func (n *natsNode) shutdown() {
	if n.server == nil {
		return
	}
	n.server.Shutdown()
	n.server.WaitForShutdown()
	awaitClosed(n.client)
	awaitClosed(n.route)
	n.server = nil
}

// await waits until every running server has joined. c.mu must be held.
func (c *NATSCluster) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, natsClusterTimeout)
	defer cancel()
	for _, n := range c.nodes {
		for n.server != nil && !c.joined(n) {
			select {
			case <-ctx.Done():
				return fmt.Errorf("servers: NATS server %s did not join its cluster in time: %w", n.name, context.Cause(ctx))
			case <-time.After(natsReadyPoll):
			}
		}
	}
	return nil
}

// joined reports whether a running server accepts connections and could host a stream. The
// meta leader considers a server offline until its first statistics arrive, and until then
// refuses a stream that needs all servers.
func (c *NATSCluster) joined(n *natsNode) bool {
	if !n.server.ReadyForConnections(natsReadyPoll) || !n.server.JetStreamIsCurrent() {
		return false
	}
	return slices.ContainsFunc(c.nodes, func(leader *natsNode) bool {
		return leader.server != nil && slices.Contains(leader.server.JetStreamClusterPeers(), n.name)
	})
}
