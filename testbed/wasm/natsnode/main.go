//go:build wasip1

// Command natsnode is the NATS server with JetStream as a program of the simulator. Nothing of the
// server is changed.
//
//	natsnode BUCKET EXPIRY HOST HOSTS...
//
// It makes a key-value bucket for locks. If EXPIRY is more than 0, the bucket removes keys that have not
// been written for so long. HOST is its own address, and HOSTS are those of all servers; several are a cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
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
	s.ConfigureLogger() // to standard error, which is shown if it ends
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
	s.AcceptLoop(make(chan struct{})) // only now, so that every client finds the bucket
	s.WaitForShutdown()
	return errShutDown
}

// create makes the bucket, unless the server found it on its disk.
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
