package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// natsStartTimeout bounds a start whose context has no deadline.
const natsStartTimeout = 15 * time.Second

// natsReadyPoll is how often a starting server is polled.
const natsReadyPoll = 25 * time.Millisecond

// errNATSStopped is returned after Stop.
var errNATSStopped = errors.New("servers: the NATS server was stopped")

// NATSURL returns the external server in NATS_URL, or "". StartNATS ignores it.
func NATSURL() string { return os.Getenv(NATSVariable) }

// NATSConfig configures an embedded NATS server. The zero value works.
type NATSConfig struct {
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

// NATS is an embedded NATS server with JetStream. It is safe for concurrent use.
type NATS struct {
	temp *tempdir.Dir // nil if the caller named a directory

	mu      sync.Mutex
	node    natsNode
	ports   reservation
	stopped bool
}

// StartNATS starts an embedded server and waits up to 15 seconds until it is ready. It fails
// immediately if the port is in use.
func StartNATS(ctx context.Context, config NATSConfig) (*NATS, error) {
	if config.Port < 0 || config.Port > 65535 {
		return nil, fmt.Errorf("servers: NATSConfig.Port %d is not between 0 and 65535", config.Port)
	}
	n, o := new(NATS), natsOptions("lockproof", config.Port, config.StoreDir)
	o.Authorization, o.SyncAlways = config.Token, config.SyncAlways
	n.node.options = o
	if o.Port == 0 {
		port, err := n.ports.reserve()
		if err != nil {
			return nil, err
		}
		o.Port = port
	}
	if o.StoreDir == "" {
		dir, err := tempdir.New("nats")
		if err != nil {
			return nil, errors.Join(err, n.Stop())
		}
		o.StoreDir, n.temp = dir.Path(), dir
	}
	if err := n.Start(ctx); err != nil {
		return nil, errors.Join(err, n.Stop())
	}
	return n, nil
}

// URL returns the client URL, nats://127.0.0.1:port.
func (n *NATS) URL() string { return n.node.url() }

// Connect opens a named connection, which the caller must close. It reconnects forever, every
// 50ms, and does not print asynchronous errors. opts override these defaults.
func (n *NATS) Connect(name string, opts ...nats.Option) (*nats.Conn, error) {
	defaults := []nats.Option{
		nats.Name(name),
		nats.Token(n.node.options.Authorization),
		nats.MaxReconnects(-1),
		nats.ReconnectWait(50 * time.Millisecond),
		nats.ReconnectJitter(10*time.Millisecond, 10*time.Millisecond),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
	}
	url := n.URL()
	conn, err := nats.Connect(url, append(defaults, opts...)...)
	if err != nil {
		return nil, fmt.Errorf("servers: connect %q to NATS at %s: %w", name, url, err)
	}
	return conn, nil
}

// Start restarts a server that was shut down, with the same port and data. It does nothing to
// a running server, and fails after Stop.
func (n *NATS) Start(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopped {
		return errNATSStopped
	}
	if n.node.server != nil {
		return nil
	}
	if err := n.node.start(); err != nil {
		return err
	}
	err := n.node.waitReady(ctx)
	if err != nil {
		n.node.shutdown()
	}
	return err
}

// Shutdown stops the server and keeps its port and data for Start. Clients see
// their connections close. It does nothing to a server that is not running.
func (n *NATS) Shutdown() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.node.shutdown()
}

// Restart is Shutdown followed by Start.
func (n *NATS) Restart(ctx context.Context) error {
	n.Shutdown()
	return n.Start(ctx)
}

// Stop stops the server permanently and removes its temporary directory. It is idempotent.
func (n *NATS) Stop() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.node.shutdown()
	n.stopped = true
	n.ports.release()
	if n.temp == nil {
		return nil
	}
	return n.temp.Remove()
}

// natsNode is one embedded server, alone or in a cluster. It keeps its ports while shut down.
type natsNode struct {
	options *server.Options // fixed before the first start
	server  *server.Server  // nil while shut down
	log     *natsLog        // of server
}

// natsOptions returns the options of a server with JetStream, whose data is in dir.
func natsOptions(name string, port int, dir string) *server.Options {
	return &server.Options{
		ServerName:            name,
		Host:                  loopbackHost,
		Port:                  port,
		JetStream:             true,
		StoreDir:              dir,
		NoSigs:                true,
		DisableShortFirstPing: true,
	}
}

func (n *natsNode) url() string { return "nats://" + loopback(n.options.Port) }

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
	n.server, n.log = srv, &natsLog{}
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

// waitReady waits until the server accepts connections.
func (n *natsNode) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, natsStartTimeout)
	defer cancel()
	for !n.server.ReadyForConnections(natsReadyPoll) {
		if line := n.log.fatal(); line != "" {
			return fmt.Errorf("servers: NATS did not start: %s", line)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("servers: NATS did not start in time: %w", context.Cause(ctx))
		}
	}
	return nil
}

// natsLog discards the server's log, except for the first fatal line, which explains a failed
// start.
type natsLog struct {
	mu    sync.Mutex
	first string
}

func (l *natsLog) Fatalf(format string, v ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first == "" {
		l.first = fmt.Sprintf(format, v...)
	}
}

func (l *natsLog) fatal() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.first
}

func (l *natsLog) Noticef(string, ...any) {}
func (l *natsLog) Warnf(string, ...any)   {}
func (l *natsLog) Errorf(string, ...any)  {}
func (l *natsLog) Debugf(string, ...any)  {}
func (l *natsLog) Tracef(string, ...any)  {}
