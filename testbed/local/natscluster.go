package local

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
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
		o := natsOptions(name, client, filepath.Join(dir.Path(), name))
		o.Cluster = server.ClusterOpts{Name: natsClusterName, Host: loopbackHost, Port: route}
		c.nodes = append(c.nodes, &natsNode{options: o})
	}
	for _, n := range c.nodes {
		for _, other := range c.nodes {
			if other != n {
				route := &url.URL{Scheme: "nats", Host: loopback(other.options.Cluster.Port)}
				n.options.Routes = append(n.options.Routes, route)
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
		urls = append(urls, n.url())
	}
	return urls
}

// Start starts the servers that are not running and waits until the cluster is usable. It
// fails after Stop.
func (c *NATSCluster) Start(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.start(ctx, c.nodes...)
}

// StartServer starts the named server and waits for it to join.
func (c *NATSCluster) StartServer(ctx context.Context, name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.node(name)
	if err != nil {
		return err
	}
	return c.start(ctx, n)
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
		if n.options.ServerName == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("servers: the NATS cluster has no server called %q", name)
}

// start starts nodes, and waits until every running server has joined. c.mu must be held.
func (c *NATSCluster) start(ctx context.Context, nodes ...*natsNode) error {
	if c.stopped {
		return errNATSStopped
	}
	for _, n := range nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, natsClusterTimeout)
	defer cancel()
	for _, n := range c.nodes {
		for n.server != nil && !c.joined(n) {
			select {
			case <-ctx.Done():
				return fmt.Errorf("servers: NATS server %s did not join its cluster in time: %w",
					n.options.ServerName, context.Cause(ctx))
			case <-time.After(natsReadyPoll):
			}
		}
	}
	return nil
}

// joined reports whether a running server accepts connections, has caught up with its streams,
// and could host another. The meta leader considers a server offline until its first statistics
// arrive, and until then refuses a stream that needs all servers.
func (c *NATSCluster) joined(n *natsNode) bool {
	if !n.server.ReadyForConnections(natsReadyPoll) || !n.server.JetStreamIsCurrent() || slices.ContainsFunc(c.nodes, n.lagsBehind) {
		return false
	}
	return slices.ContainsFunc(c.nodes, func(leader *natsNode) bool {
		return leader.server != nil && slices.Contains(leader.server.JetStreamClusterPeers(), n.options.ServerName)
	})
}

// lagsBehind reports whether leader leads a stream of which the replica on n is not current.
// A server that has just started does not know that yet, and calls itself healthy.
func (n *natsNode) lagsBehind(leader *natsNode) bool {
	if leader.server == nil {
		return false
	}
	info, err := leader.server.Jsz(&server.JSzOptions{Accounts: true, Streams: true, StreamLeaderOnly: true})
	if err != nil {
		return true
	}
	lags := func(p *server.PeerInfo) bool { return p.Name == n.options.ServerName && !p.Current }
	for _, account := range info.AccountDetails {
		for _, stream := range account.Streams {
			if stream.Cluster != nil && slices.ContainsFunc(stream.Cluster.Replicas, lags) {
				return true
			}
		}
	}
	return false
}
