package testbed

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/local"
)

var natsKind = backend.Kind{
	Name: "nats", Summary: "NATS JetStream, embedded, or NATS_URL",
	Faults: serverFaults, Protocol: backend.NATS, Open: openNATS,
	Attach: setup.AttachWith(dialNATS), Restarts: func() bool { return local.NATSURL() == "" },
}

// dialNATS connects a client in a child process.
func dialNATS(ctx context.Context, s subjects.Server, o backend.Options) (*backend.Connection, error) {
	u := url.URL{Scheme: "nats", Host: s.Address}
	if s.User != "" {
		u.User = url.UserPassword(s.User, s.Password)
	}
	return (&natsBucket{o: o}).connect(ctx, 0, u.String())
}

// natsInstance is the server at NATS_URL, or one or more embedded servers. It spreads its clients
// over them. Each client knows only one server, so it is cut off while that one is down.
type natsInstance struct {
	natsBucket
	description string
	urls        []string
	faults      backend.Faults
	stop        func() error // nil for an external server
}

func openNATS(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if external := local.NATSURL(); external != "" {
		return openExternalNATS(ctx, o, external)
	}
	server, err := local.StartNATS(ctx, local.NATSConfig{})
	if err != nil {
		return nil, err
	}
	t := &natsInstance{urls: []string{server.URL()}, stop: server.Stop}
	if err := t.create(ctx, t.urls, o); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	t.description = "embedded nats-server " + t.version
	t.faults = backend.Faults{
		Stop:  func() error { server.Shutdown(); return nil },
		Start: func() error { return server.Start(context.Background()) },
	}
	return t, nil
}

func openExternalNATS(ctx context.Context, o backend.Options, url string) (backend.Instance, error) {
	credentials, err := nats.EnvCredentials()
	if err != nil {
		return nil, err
	}
	t := &natsInstance{natsBucket: natsBucket{credentials: credentials}, urls: []string{url}}
	if err := t.create(ctx, t.urls, o); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	t.description = "nats-server " + t.version + " at " + url
	return t, nil
}

func (t *natsInstance) Describe() string       { return t.description }
func (t *natsInstance) Faults() backend.Faults { return t.faults }

func (t *natsInstance) url(client int) string { return t.urls[client%len(t.urls)] }

func (t *natsInstance) Address(client int) string {
	address := strings.TrimPrefix(t.url(client), "nats://")
	return address[strings.LastIndex(address, "@")+1:]
}

func (t *natsInstance) Connect(ctx context.Context, client int, via string) (*backend.Connection, error) {
	address := t.url(client)
	var user *url.Userinfo
	if u, err := url.Parse(address); err == nil {
		user = u.User
	}
	if via != "" {
		address = (&url.URL{Scheme: "nats", User: user, Host: via}).String()
	}
	c, err := t.connect(ctx, client, address)
	if err == nil && user != nil {
		c.Access.User = user.Username()
		c.Access.Password, _ = user.Password()
	}
	return c, err
}

// Close stops embedded servers, or deletes the buckets from an external one.
func (t *natsInstance) Close() error {
	if t.stop == nil {
		defer t.disconnect()
		return setup.WithAdminTimeout(t.drop)
	}
	t.disconnect()
	return t.stop()
}

// natsBucket is a run's bucket on a single server or a cluster.
type natsBucket struct {
	o           backend.Options
	admin       jetstream.JetStream // nil until connected
	credentials []natsgo.Option     // from the environment
	version     string
	replicas    int

	mu          sync.Mutex
	hasBaseline bool // the baseline bucket exists
}

// dial opens a connection, which the caller must close.
func (b *natsBucket) dial(url string, options ...natsgo.Option) (jetstream.JetStream, error) {
	conn, err := natsgo.Connect(url, slices.Concat(b.credentials, options)...)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
	}
	return js, err
}

// create creates the bucket, with a replica on each server.
func (b *natsBucket) create(ctx context.Context, urls []string, o backend.Options) error {
	url := strings.Join(urls, ",")
	js, err := b.dial(url, natsgo.Name("lockproof"), natsgo.MaxReconnects(-1))
	if err != nil {
		return fmt.Errorf("nats at %s: %w", url, err)
	}
	b.o, b.replicas = o, len(urls)
	b.admin, b.version = js, js.Conn().ConnectedServerVersion()
	if o.Expiry > 0 {
		_, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: o.Namespace, TTL: o.Expiry, Replicas: b.replicas})
		return err
	}
	return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: o.Namespace, Replicas: b.replicas})
}

func (b *natsBucket) connect(ctx context.Context, client int, url string) (*backend.Connection, error) {
	ping := setup.PingEvery(b.o)
	js, err := b.dial(url, append(nats.ConnOptions(ping),
		natsgo.Name(fmt.Sprintf("c%d", client)), natsgo.RetryOnFailedConnect(true), natsgo.IgnoreDiscoveredServers())...)
	if err != nil {
		return nil, err
	}
	store, err := setup.Retry(ctx, 2*ping, func(ctx context.Context) (*nats.Store, error) {
		return nats.Open(ctx, js, nats.Config{Bucket: b.o.Namespace, AllowUnsafe: b.o.Expiry > 0, Logger: setup.NoWarnings})
	})
	if err != nil {
		js.Conn().Close()
		return nil, err
	}
	baseline := func(ctx context.Context, key string) (backend.Swap, error) {
		if err := b.createBaselineBucket(ctx, js); err != nil {
			return nil, err
		}
		return natsBaseline(ctx, js, setup.BaselineNamespace(b.o), key)
	}
	return &backend.Connection{Store: store, Baseline: baseline, Close: func() {
		js.Conn().Close()
		store.Close()
	}}, nil
}

// createBaselineBucket creates a bucket like that of the locks, once.
func (b *natsBucket) createBaselineBucket(ctx context.Context, js jetstream.JetStream) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hasBaseline {
		return nil
	}
	err := nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: setup.BaselineNamespace(b.o), Replicas: b.replicas})
	b.hasBaseline = err == nil
	return err
}

// natsBaseline returns an Update of the SDK's key-value API.
func natsBaseline(ctx context.Context, js jetstream.JetStream, bucket, key string) (backend.Swap, error) {
	kv, err := js.KeyValue(ctx, bucket)
	if err != nil {
		return nil, err
	}
	last, err := kv.Create(ctx, key, []byte("{}"))
	return func(ctx context.Context, value []byte) error {
		next, err := kv.Update(ctx, key, value, last)
		if err == nil {
			last = next
		}
		return err
	}, err
}

// drop deletes the buckets.
func (b *natsBucket) drop(ctx context.Context) error {
	if b.admin == nil {
		return nil
	}
	buckets := []string{b.o.Namespace}
	if b.hasBaseline {
		buckets = append(buckets, setup.BaselineNamespace(b.o))
	}
	for _, bucket := range buckets {
		if err := b.admin.DeleteKeyValue(ctx, bucket); err != nil {
			return fmt.Errorf("delete bucket %s: %w", bucket, err)
		}
	}
	return nil
}

// disconnect closes the admin connection.
func (b *natsBucket) disconnect() {
	if b.admin != nil {
		b.admin.Conn().Close()
	}
}

var natsClusterKind = backend.Kind{
	Name: "nats-cluster", Summary: "three embedded NATS servers, with a replicated bucket",
	Faults: clusterFaults, Protocol: backend.NATS, Open: openNATSCluster,
	Attach: setup.AttachWith(dialNATS), Restarts: func() bool { return true },
}

func openNATSCluster(ctx context.Context, o backend.Options) (backend.Instance, error) {
	cluster, err := local.StartNATSCluster(ctx, setup.ClusterSize)
	if err != nil {
		return nil, err
	}
	t := &natsInstance{urls: cluster.URLs(), stop: cluster.Stop}
	if err := t.create(ctx, t.urls, o); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	t.description = fmt.Sprintf("%d embedded nats-servers %s, a bucket with %[1]d replicas", setup.ClusterSize, t.version)
	t.faults = backend.Faults{
		Stop:     func() error { cluster.Shutdown(); return nil },
		Start:    func() error { return cluster.Start(context.Background()) },
		Failover: func() (func() error, error) { return t.failover(cluster) },
	}
	return t, nil
}

// failover stops the server that leads the bucket's stream.
func (b *natsBucket) failover(cluster *local.NATSCluster) (restore func() error, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), setup.AdminTimeout)
	defer cancel()
	stream, err := setup.Retry(ctx, setup.PingEvery(b.o), func(ctx context.Context) (jetstream.Stream, error) {
		return b.admin.Stream(ctx, "KV_"+b.o.Namespace)
	})
	if err != nil {
		return nil, fmt.Errorf("find the stream leader: %w", err)
	}
	leader := stream.CachedInfo().Cluster.Leader
	if err := cluster.ShutdownServer(leader); err != nil {
		return nil, err
	}
	return func() error { return cluster.StartServer(context.Background(), leader) }, nil
}
