//go:build wasip1

// Command natsnode runs the unmodified NATS server, with JetStream, in the simulator.
//
//	natsnode BUCKET EXPIRY HOST HOSTS...
//
// It creates the key-value bucket BUCKET. If EXPIRY is positive, keys expire that long after
// their last write. HOST is this server's address and HOSTS are those of all servers; more
// than one form a cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
)

func main() {
	expiry, err := time.ParseDuration(os.Args[2])
	host, hosts := os.Args[3], os.Args[4:]
	b := bucket{os.Args[1], expiry, len(hosts)}
	switch {
	case err != nil:
	case len(hosts) > 1:
		err = serveInCluster(b, host, hosts)
	default:
		err = serve(b)
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

type bucket struct {
	name     string
	expiry   time.Duration
	replicas int
}

// startTimeout bounds the start of the server.
const startTimeout = 10 * time.Second

// start starts a server with JetStream.
func start(o *server.Options) (*server.Server, error) {
	o.Port, o.NoSigs = 4222, true
	o.JetStream, o.StoreDir, o.JetStreamMaxMemory, o.JetStreamMaxStore = true, "/data", 64<<20, 256<<20
	s, err := server.NewServer(o)
	if err != nil {
		return nil, err
	}
	s.ConfigureLogger() // logs to stderr, which is shown if the server exits
	s.Start()
	if !s.ReadyForConnections(startTimeout) {
		return nil, fmt.Errorf("the server is not ready after %s", startTimeout)
	}
	return s, nil
}

var errShutDown = errors.New("the server has shut down")

func serve(b bucket) error {
	s, err := start(&server.Options{ServerName: "nats", DontListen: true})
	if err != nil {
		return err
	}
	if err := b.create(s); err != nil {
		return err
	}
	s.AcceptLoop(make(chan struct{})) // after the bucket exists
	s.WaitForShutdown()
	return errShutDown
}

// create creates the bucket unless it is already on disk.
func (b bucket) create(s *server.Server) error {
	conn, err := natsgo.Connect("", natsgo.InProcessServer(s))
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if b.expiry > 0 {
		_, err = js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: b.name, TTL: b.expiry, Replicas: b.replicas})
		return err
	}
	return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: b.name, Replicas: b.replicas})
}

const (
	routePort = 6222
	// leaderPoll is how often a server checks whether it is the leader.
	leaderPoll = 100 * time.Millisecond
)

// serveInCluster runs one member of a cluster. The JetStream leader creates the bucket. A
// server that becomes the bucket's leader prints "leads" (see harness/wasm.Server).
func serveInCluster(b bucket, host string, hosts []string) error {
	o := &server.Options{
		ServerName: "nats-" + strings.ReplaceAll(host, ".", "-"), Host: host,
		// Accepted connections have no address in the simulator, so each server advertises its
		// own.
		Cluster: server.ClusterOpts{Name: "lockproof", Host: host, Port: routePort, Advertise: route(host)},
	}
	for _, other := range hosts {
		if other != host {
			o.Routes = append(o.Routes, &url.URL{Scheme: "nats", Host: route(other)})
		}
	}
	s, err := start(o)
	if err != nil {
		return err
	}
	account, stream := server.DEFAULT_GLOBAL_ACCOUNT, "KV_"+b.name
	for led := false; s.Running(); time.Sleep(leaderPoll) {
		if s.JetStreamIsLeader() && !s.JetStreamIsStreamAssigned(account, stream) && len(s.JetStreamClusterPeers()) == len(hosts) {
			_ = b.create(s) // may fail during a fault; retried on the next poll
		}
		leads := s.JetStreamIsStreamLeader(account, stream)
		if leads && !led {
			fmt.Println("leads")
		}
		led = leads
	}
	return errShutDown
}

func route(host string) string { return net.JoinHostPort(host, strconv.Itoa(routePort)) }
