package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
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

func (c NATSConfig) validate() error {
	if c.Port < 0 || c.Port > 65535 {
		return fmt.Errorf("servers: NATSConfig.Port %d is not between 0 and 65535", c.Port)
	}
	return nil
}

// NATS is an embedded NATS server with JetStream. It is safe for concurrent use.
type NATS struct {
	config NATSConfig
	dir    string
	temp   *tempdir.Dir // nil if the caller named dir

	mu      sync.Mutex
	port    int
	ports   reservation
	server  *server.Server // nil while shut down
	stopped bool
}

// StartNATS starts an embedded server and waits up to 15 seconds until it is ready. It fails
// immediately if the port is in use.
func StartNATS(ctx context.Context, config NATSConfig) (*NATS, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}
	n := &NATS{config: config, dir: config.StoreDir, port: config.Port}
	if n.port == 0 {
		port, err := n.ports.reserve()
		if err != nil {
			return nil, err
		}
		n.port = port
	}
	if n.dir == "" {
		dir, err := tempdir.New("nats")
		if err != nil {
			return nil, errors.Join(err, n.Stop())
		}
		n.dir, n.temp = dir.Path(), dir
	}
	if err := n.Start(ctx); err != nil {
		return nil, errors.Join(err, n.Stop())
	}
	return n, nil
}

// URL returns the client URL, nats://127.0.0.1:port.
func (n *NATS) URL() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return "nats://" + net.JoinHostPort(loopbackHost, strconv.Itoa(n.port))
}

// Connect opens a named connection, which the caller must close. It reconnects forever, every
// 50ms, and does not print asynchronous errors. opts override these defaults.
func (n *NATS) Connect(name string, opts ...nats.Option) (*nats.Conn, error) {
	defaults := []nats.Option{
		nats.Name(name),
		nats.Token(n.config.Token),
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
	if n.server != nil {
		return nil
	}
	if err := checkPort(n.port); err != nil { // the server would only log this
		return fmt.Errorf("servers: NATS: %w", err)
	}
	log := &natsLog{}
	srv, err := server.NewServer(n.options())
	if err != nil {
		return fmt.Errorf("servers: NATS: %w", err)
	}
	srv.SetLoggerV2(log, false, false, false)
	srv.Start()
	if err := waitReady(ctx, srv, log); err != nil {
		srv.Shutdown()
		srv.WaitForShutdown()
		return err
	}
	n.server = srv
	return nil
}

// Shutdown stops the server and keeps its port and data for Start. Clients see
// their connections close. It does nothing to a server that is not running.
func (n *NATS) Shutdown() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.shutdown()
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
	n.shutdown()
	if n.stopped {
		return nil
	}
	n.stopped = true
	n.ports.release()
	if n.temp == nil {
		return nil
	}
	return n.temp.Remove()
}

// shutdown is called with n.mu held.
func (n *NATS) shutdown() {
	if n.server == nil {
		return
	}
	n.server.Shutdown()
	n.server.WaitForShutdown()
	awaitClosed(n.port)
	n.server = nil
}

// options returns new options for each start, because the server modifies them.
func (n *NATS) options() *server.Options {
	return &server.Options{
		ServerName:            "lockproof",
		Host:                  loopbackHost,
		Port:                  n.port,
		Authorization:         n.config.Token,
		JetStream:             true,
		StoreDir:              n.dir,
		SyncAlways:            n.config.SyncAlways,
		NoSigs:                true,
		DisableShortFirstPing: true,
	}
}

// waitReady waits until srv accepts connections.
func waitReady(ctx context.Context, srv *server.Server, log *natsLog) error {
	ctx, cancel := context.WithTimeout(ctx, natsStartTimeout)
	defer cancel()
	for !srv.ReadyForConnections(natsReadyPoll) {
		if line := log.fatal(); line != "" {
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
