package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// natsName is the name of a single server or of a cluster.
const natsName = "lockproof"

// natsReadyPoll is how often a starting server is polled.
const natsReadyPoll = 25 * time.Millisecond

// NATSURL returns the external server in [NATSVariable], or "". StartNATS ignores it.
func NATSURL() string { return os.Getenv(NATSVariable) }

// NATSConfig configures an embedded NATS server. The zero value works.
type NATSConfig struct {
	// Servers is the size of a cluster, at least 3, or 0 for a single server. Only that can have a Port.
	Servers int
	// Port on 127.0.0.1; 0 chooses a free one. The port stays the same across
	// Shutdown, Start and Restart.
	Port int
	// StoreDir is JetStream's data directory, which Stop does not remove. If it is empty, a
	// temporary directory is used and removed.
	StoreDir string
	// SyncAlways syncs every write before acknowledging it (sync_interval: always). By default
	// the server syncs every two minutes, and loses later writes on power loss.
	SyncAlways bool
	// Token, if not empty, is required of every client. Otherwise any local user can connect.
	Token string
}

// NATS is an embedded NATS server with JetStream, or a cluster of them. It is safe for concurrent use.
type NATS struct {
	temp *tempdir.Dir // nil if the caller named a directory

	mu      sync.Mutex
	nodes   []*natsNode
	ports   reservation
	stopped bool
}

// StartNATS starts the servers and waits up to two minutes until they are ready. It fails
// immediately if the port is in use.
func StartNATS(ctx context.Context, config NATSConfig) (*NATS, error) {
	if config.Servers != 0 && config.Servers < 3 {
		return nil, fmt.Errorf("servers: a NATS cluster of %d servers cannot survive a failure; it needs at least 3", config.Servers)
	}
	c := new(NATS)
	err := c.configure(config)
	if err == nil {
		err = c.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.Stop())
	}
	return c, nil
}

// configure chooses the directories and ports of the servers.
func (c *NATS) configure(config NATSConfig) (err error) {
	if config.StoreDir == "" {
		if c.temp, err = tempdir.New("nats"); err != nil {
			return err
		}
		config.StoreDir = c.temp.Path()
	}
	for range max(1, config.Servers) {
		port := config.Port
		if port == 0 {
			if port, err = c.ports.reserve(); err != nil {
				return err
			}
		}
		c.nodes = append(c.nodes, &natsNode{options: &server.Options{
			ServerName: natsName, Host: loopbackHost, Port: port, Authorization: config.Token,
			JetStream: true, StoreDir: config.StoreDir, SyncAlways: config.SyncAlways,
			NoSigs: true, DisableShortFirstPing: true,
		}})
	}
	if config.Servers > 0 {
		return c.formCluster()
	}
	return nil
}

// URLs returns the client URL of each server, nats://127.0.0.1:port.
func (c *NATS) URLs() (urls []string) {
	for _, n := range c.nodes {
		urls = append(urls, "nats://"+loopback(n.options.Port))
	}
	return urls
}

// URL returns the URLs, separated by commas.
func (c *NATS) URL() string { return strings.Join(c.URLs(), ",") }

// Connect opens a named connection, which the caller must close. It reconnects forever, every
// 50ms, and does not print asynchronous errors. opts override these defaults.
func (c *NATS) Connect(name string, opts ...nats.Option) (*nats.Conn, error) {
	defaults := []nats.Option{
		nats.Name(name),
		nats.Token(c.nodes[0].options.Authorization),
		nats.MaxReconnects(-1),
		nats.ReconnectWait(50 * time.Millisecond),
		nats.ReconnectJitter(10*time.Millisecond, 10*time.Millisecond),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
	}
	url := c.URL()
	conn, err := nats.Connect(url, append(defaults, opts...)...)
	if err != nil {
		return nil, fmt.Errorf("servers: connect %q to NATS at %s: %w", name, url, err)
	}
	return conn, nil
}

// Start starts the servers that are not running, with the same ports and data. It fails after Stop.
func (c *NATS) Start(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.start(ctx, c.nodes...)
}

// start starts nodes, and waits until every running server is ready. c.mu must be held.
func (c *NATS) start(ctx context.Context, nodes ...*natsNode) error {
	if c.stopped {
		return errors.New("servers: the NATS server was stopped")
	}
	for _, n := range nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	for _, n := range c.nodes {
		for n.server != nil && !c.ready(n) {
			select {
			case line := <-n.log:
				n.shutdown()
				return fmt.Errorf("servers: NATS did not start: %s", line)
			case <-ctx.Done():
				return fmt.Errorf("servers: NATS server %s was not ready in time: %w", n.options.ServerName, context.Cause(ctx))
			case <-time.After(natsReadyPoll):
			}
		}
	}
	return nil
}

// ready reports whether a running server accepts connections and has joined its cluster, if it has one.
func (c *NATS) ready(n *natsNode) bool {
	return n.server.ReadyForConnections(natsReadyPoll) && (len(c.nodes) == 1 || c.joined(n))
}

// Shutdown stops the servers and keeps their ports and data for Start. Clients see
// their connections close. It does nothing to a server that is not running.
func (c *NATS) Shutdown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		n.shutdown()
	}
}

// Restart is Shutdown followed by Start.
func (c *NATS) Restart(ctx context.Context) error {
	c.Shutdown()
	return c.Start(ctx)
}

// Stop stops the servers permanently and removes the temporary directory. It is idempotent.
func (c *NATS) Stop() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		n.shutdown()
	}
	c.stopped = true
	c.ports.release()
	if c.temp == nil {
		return nil
	}
	return c.temp.Remove()
}

// natsNode is one embedded server, alone or in a cluster. It keeps its ports while shut down.
type natsNode struct {
	options *server.Options // fixed before the first start
	server  *server.Server  // nil while shut down
	log     natsLog         // of server
}

// ports returns the port for clients and, in a cluster, that for routes.
func (n *natsNode) ports() []int {
	if n.options.Cluster.Port == 0 {
		return []int{n.options.Port}
	}
	return []int{n.options.Port, n.options.Cluster.Port}
}

// start starts the server unless it is running, and does not wait for it.
func (n *natsNode) start() error {
	if n.server != nil {
		return nil
	}
	for _, port := range n.ports() {
		if err := checkPort(port); err != nil { // the server would only log this
			return fmt.Errorf("servers: NATS: %w", err)
		}
	}
	srv, err := server.NewServer(n.options.Clone()) // the server modifies them
	if err != nil {
		return fmt.Errorf("servers: NATS: %w", err)
	}
	n.server, n.log = srv, make(natsLog, 1)
	srv.SetLoggerV2(n.log, false, false, false)
	srv.Start()
	return nil
}

func (n *natsNode) shutdown() {
	if n.server == nil {
		return
	}
	n.server.Shutdown()
	n.server.WaitForShutdown()
	for _, port := range n.ports() {
		awaitClosed(port)
	}
	n.server = nil
}

// natsLog discards the server's log, except for the first fatal line, which explains a failed
// start.
type natsLog chan string

func (l natsLog) Fatalf(format string, v ...any) {
	select {
	case l <- fmt.Sprintf(format, v...):
	default:
	}
}

func (l natsLog) Noticef(string, ...any) {}
func (l natsLog) Warnf(string, ...any)   {}
func (l natsLog) Errorf(string, ...any)  {}
func (l natsLog) Debugf(string, ...any)  {}
func (l natsLog) Tracef(string, ...any)  {}
