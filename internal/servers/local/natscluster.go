package local

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// formCluster gives each server a name, a directory, and routes to the others.
func (c *NATS) formCluster() error {
	for i, n := range c.nodes {
		port, err := c.ports.reserve()
		if err != nil {
			return err
		}
		o := n.options
		o.ServerName = fmt.Sprintf("%s-%d", natsName, i)
		o.StoreDir = filepath.Join(o.StoreDir, o.ServerName)
		o.Cluster = server.ClusterOpts{Name: natsName, Host: loopbackHost, Port: port}
		for _, other := range c.nodes {
			if other != n {
				other.options.Routes = append(other.options.Routes, &url.URL{Scheme: "nats", Host: loopback(port)})
			}
		}
	}
	return nil
}

// StartServer starts the named server and waits for it to join.
func (c *NATS) StartServer(ctx context.Context, name string) error {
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
func (c *NATS) ShutdownServer(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.node(name)
	if err == nil {
		n.shutdown()
	}
	return err
}

// KillServer is like ShutdownServer, but the other servers get no warning, as if the process had been killed. A
// server that shuts down hands its streams over at once, so this one is first forbidden to send anything to the others.
//
// KillServer returns at that moment. The shutdown then takes seconds, for which the next method that changes c waits.
func (c *NATS) KillServer(name string) error {
	c.mu.Lock()
	n, err := c.node(name)
	if err == nil && n.server != nil {
		silent, nothing := n.options.Clone(), &server.SubjectPermission{Deny: []string{">"}}
		silent.Cluster.Permissions = &server.RoutePermissions{Import: nothing, Export: nothing}
		// New permissions apply in full only to new routes, and a change of compression closes all old ones.
		silent.Cluster.Compression.Mode = server.CompressionS2Fast
		err = n.server.ReloadOptions(silent)
	}
	if err != nil {
		c.mu.Unlock()
		return err
	}
	go func() {
		defer c.mu.Unlock()
		n.shutdown()
	}()
	return nil
}

// EraseServer is like ShutdownServer, but deletes the server's data.
func (c *NATS) EraseServer(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.node(name)
	if err != nil {
		return err
	}
	n.shutdown()
	return os.RemoveAll(filepath.Join(n.options.StoreDir, server.JetStreamStoreDir))
}

// node is called with c.mu held.
func (c *NATS) node(name string) (*natsNode, error) {
	for _, n := range c.nodes {
		if n.options.ServerName == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("servers: the NATS cluster has no server called %q", name)
}

// joined reports whether a running server has caught up with its streams,
// and could host another. The meta leader considers a server offline until its first statistics
// arrive, and until then refuses a stream that needs all servers.
func (c *NATS) joined(n *natsNode) bool {
	if !n.server.JetStreamIsCurrent() || slices.ContainsFunc(c.nodes, n.lagsBehind) {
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
