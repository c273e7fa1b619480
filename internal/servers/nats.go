package servers

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/locktest/subject"
)

var natsKind = backend.Kind{
	Name: "nats", Variable: local.NATSVariable, Summary: "NATS JetStream, embedded, or " + local.NATSVariable,
	Faults: serverFaults, Protocol: backend.NATS, Open: openNATS,
	Attach: setup.AttachWith(dialNATS), Restarts: func() bool { return local.NATSURL() == "" },
}

// dialNATS connects a client in a child process.
func dialNATS(ctx context.Context, s subject.Server, o backend.Options) (*backend.Connection, error) {
	u := url.URL{Scheme: "nats", Host: s.Address}
	if s.User != "" {
		u.User = url.UserPassword(s.User, s.Password)
	}
	return (&natsInstance{o: o}).connect(ctx, 0, u.String())
}

// natsInstance is the server in local.NATSVariable, or one or more embedded servers. It spreads its clients
// over them. Each client knows only one server, so it is cut off while that one is down.
type natsInstance struct {
	o           backend.Options
	description string
	urls        []string
	embedded    *local.NATS         // nil for an external server
	admin       jetstream.JetStream // nil until connected
	credentials []natsgo.Option     // from the environment
	hasBaseline atomic.Bool         // the baseline bucket exists
}

func openNATS(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if local.NATSURL() == "" {
		return embedNATS(ctx, o, local.NATSConfig{})
	}
	credentials, err := nats.EnvCredentials()
	if err != nil {
		return nil, err
	}
	return (&natsInstance{o: o, urls: []string{local.NATSURL()}, credentials: credentials}).open(ctx)
}

func openNATSCluster(ctx context.Context, o backend.Options) (backend.Instance, error) {
	return embedNATS(ctx, o, local.NATSConfig{Servers: setup.ClusterSize})
}

func embedNATS(ctx context.Context, o backend.Options, config local.NATSConfig) (backend.Instance, error) {
	server, err := local.StartNATS(ctx, config)
	if err != nil {
		return nil, err
	}
	return (&natsInstance{o: o, urls: server.URLs(), embedded: server}).open(ctx)
}

// open creates the bucket, and returns t. If that fails, it closes t.
func (t *natsInstance) open(ctx context.Context) (backend.Instance, error) {
	if err := t.create(ctx); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	switch version := t.admin.Conn().ConnectedServerVersion(); {
	case t.embedded == nil:
		t.description = "nats-server " + version + " at " + t.urls[0]
	case len(t.urls) == 1:
		t.description = "embedded nats-server " + version
	default:
		t.description = fmt.Sprintf("%d embedded nats-servers %s, a bucket with %[1]d replicas", len(t.urls), version)
	}
	return t, nil
}

func (t *natsInstance) Describe() string { return t.description }

func (t *natsInstance) Faults() (f backend.Faults) {
	if t.embedded != nil {
		f.Stop = func() error { t.embedded.Shutdown(); return nil }
		f.Start = func() error { return t.embedded.Start(context.Background()) }
	}
	if len(t.urls) > 1 {
		stop := t.embedded.ShutdownServer
		if t.o.Abrupt {
			stop = t.embedded.KillServer
		}
		f.Failover = func() (func() error, error) { return t.failover(stop) }
		f.Replace = func() (func() error, error) { return t.failover(t.embedded.EraseServer) }
	}
	return f
}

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
	if t.admin != nil {
		defer t.admin.Conn().Close()
	}
	if t.embedded != nil {
		return t.embedded.Stop()
	}
	return setup.WithAdminTimeout(t.drop)
}

// dial opens a connection, which the caller must close.
func (t *natsInstance) dial(url string, options ...natsgo.Option) (jetstream.JetStream, error) {
	if t.embedded != nil {
		// The SDK would print each connection that a fault of the server resets.
		options = append(options, natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}))
	}
	conn, err := natsgo.Connect(url, slices.Concat(t.credentials, options)...)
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
func (t *natsInstance) create(ctx context.Context) error {
	o, url := t.o, strings.Join(t.urls, ",")
	js, err := t.dial(url, natsgo.Name("lockproof"), natsgo.MaxReconnects(-1))
	if err != nil {
		return fmt.Errorf("nats at %s: %w", url, err)
	}
	t.admin = js
	if o.Expiry > 0 {
		_, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: o.Namespace, TTL: o.Expiry, Replicas: len(t.urls)})
		return err
	}
	return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: o.Namespace, Replicas: len(t.urls)})
}

func (t *natsInstance) connect(ctx context.Context, client int, url string) (*backend.Connection, error) {
	ping := setup.PingEvery(t.o)
	js, err := t.dial(url, append(nats.ConnOptions(ping),
		natsgo.Name(fmt.Sprintf("c%d", client)), natsgo.RetryOnFailedConnect(true), natsgo.IgnoreDiscoveredServers())...)
	if err != nil {
		return nil, err
	}
	store, err := setup.Retry(ctx, 2*ping, func(ctx context.Context) (*nats.Store, error) {
		return nats.Open(ctx, js, nats.Config{Bucket: t.o.Namespace, AllowUnsafe: t.o.Expiry > 0, Logger: setup.NoWarnings})
	})
	if err != nil {
		js.Conn().Close()
		return nil, err
	}
	baseline := func(ctx context.Context, key string) (backend.Swap, error) { return t.baseline(ctx, js, key) }
	return &backend.Connection{Store: store, Baseline: baseline, Close: func() {
		js.Conn().Close()
		store.Close()
	}}, nil
}

// baseline returns an Update of the SDK's key-value API, in a bucket like that of the locks.
func (t *natsInstance) baseline(ctx context.Context, js jetstream.JetStream, key string) (backend.Swap, error) {
	bucket := setup.BaselineNamespace(t.o)
	if err := nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: bucket, Replicas: len(t.urls)}); err != nil {
		return nil, err
	}
	t.hasBaseline.Store(true)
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
func (t *natsInstance) drop(ctx context.Context) error {
	if t.admin == nil {
		return nil
	}
	buckets := []string{t.o.Namespace}
	if t.hasBaseline.Load() {
		buckets = append(buckets, setup.BaselineNamespace(t.o))
	}
	for _, bucket := range buckets {
		if err := t.admin.DeleteKeyValue(ctx, bucket); err != nil {
			return fmt.Errorf("delete bucket %s: %w", bucket, err)
		}
	}
	return nil
}

var natsClusterKind = backend.Kind{
	Name: "nats-cluster", Summary: "three embedded NATS servers, with a replicated bucket",
	Faults: clusterFaults + ",store-replace", Protocol: backend.NATS, Open: openNATSCluster,
	Attach: setup.AttachWith(dialNATS), Restarts: func() bool { return true },
}

// failover calls stop for the server that leads the bucket's stream.
func (t *natsInstance) failover(stop func(name string) error) (restore func() error, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), setup.AdminTimeout)
	defer cancel()
	stream, err := setup.Retry(ctx, setup.PingEvery(t.o), func(ctx context.Context) (jetstream.Stream, error) {
		return t.admin.Stream(ctx, "KV_"+t.o.Namespace)
	})
	if err != nil {
		return nil, fmt.Errorf("find the stream leader: %w", err)
	}
	leader := stream.CachedInfo().Cluster.Leader
	if err := stop(leader); err != nil {
		return nil, err
	}
	return func() error { return t.embedded.StartServer(context.Background(), leader) }, nil
}
