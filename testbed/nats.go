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

// natsInstance is an embedded NATS server or the one at NATS_URL.
type natsInstance struct {
	natsBucket
	embedded *local.NATS // nil for an external server
	url      string
}

func openNATS(ctx context.Context, o backend.Options) (backend.Instance, error) {
	t := &natsInstance{url: local.NATSURL()}
	if t.url != "" {
		var err error
		if t.credentials, err = nats.EnvCredentials(); err != nil {
			return nil, err
		}
	} else {
		embedded, err := local.StartNATS(ctx, local.NATSConfig{})
		if err != nil {
			return nil, err
		}
		t.embedded, t.url = embedded, embedded.URL()
	}
	if err := t.create(ctx, t.url, o, 1); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (t *natsInstance) Describe() string {
	if t.embedded != nil {
		return "embedded nats-server " + t.version
	}
	return "nats-server " + t.version + " at " + t.url
}

func (t *natsInstance) Address(int) string {
	address := strings.TrimPrefix(t.url, "nats://")
	return address[strings.LastIndex(address, "@")+1:]
}

func (t *natsInstance) Connect(ctx context.Context, client int, via string) (*backend.Connection, error) {
	address, user := t.url, t.user()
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

// user returns the credentials in the server's URL, if any.
func (t *natsInstance) user() *url.Userinfo {
	u, err := url.Parse(t.url)
	if err != nil {
		return nil
	}
	return u.User
}

func (t *natsInstance) Faults() backend.Faults {
	if t.embedded == nil {
		return backend.Faults{}
	}
	return backend.Faults{
		Stop:  func() error { t.embedded.Shutdown(); return nil },
		Start: func() error { return t.embedded.Start(context.Background()) },
	}
}

func (t *natsInstance) Close() error {
	err := t.disconnect(t.embedded == nil)
	if t.embedded != nil {
		err = errors.Join(err, t.embedded.Stop())
	}
	return err
}

// natsBucket is a run's bucket on a single server or a cluster.
type natsBucket struct {
	o           backend.Options
	admin       *natsgo.Conn
	credentials []natsgo.Option // from the environment
	version     string
	replicas    int

	mu          sync.Mutex
	hasBaseline bool // the baseline bucket exists
}

// create creates the bucket.
func (b *natsBucket) create(ctx context.Context, url string, o backend.Options, replicas int) error {
	b.o, b.replicas = o, replicas
	conn, err := natsgo.Connect(url, slices.Concat(b.credentials, []natsgo.Option{natsgo.Name("lockproof"), natsgo.MaxReconnects(-1)})...)
	if err != nil {
		return fmt.Errorf("nats at %s: %w", url, err)
	}
	b.admin, b.version = conn, conn.ConnectedServerVersion()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	if o.Expiry > 0 {
		_, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: o.Namespace, TTL: o.Expiry, Replicas: replicas})
		return err
	}
	return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: o.Namespace, Replicas: replicas})
}

func (b *natsBucket) connect(ctx context.Context, client int, url string) (*backend.Connection, error) {
	ping := setup.PingEvery(b.o)
	conn, err := natsgo.Connect(url, slices.Concat(nats.ConnOptions(ping), b.credentials, []natsgo.Option{
		natsgo.Name(fmt.Sprintf("c%d", client)), natsgo.RetryOnFailedConnect(true), natsgo.IgnoreDiscoveredServers(),
	})...)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn)
	if err != nil {
		conn.Close()
		return nil, err
	}
	store, err := setup.Retry(ctx, 2*ping, func(ctx context.Context) (*nats.Store, error) {
		return nats.Open(ctx, js, nats.Config{Bucket: b.o.Namespace, AllowUnsafe: b.o.Expiry > 0, Logger: setup.NoWarnings})
	})
	if err != nil {
		conn.Close()
		return nil, err
	}
	baseline := func(ctx context.Context, key string) (backend.Swap, error) {
		if err := b.createBaselineBucket(ctx, js); err != nil {
			return nil, err
		}
		return natsBaseline(ctx, js, setup.BaselineNamespace(b.o), key)
	}
	return &backend.Connection{Store: store, Baseline: baseline, Close: func() {
		conn.Close()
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

// disconnect closes the admin connection, after deleting the buckets if drop is set.
func (b *natsBucket) disconnect(drop bool) error {
	if b.admin == nil {
		return nil
	}
	defer b.admin.Close()
	if !drop {
		return nil
	}
	return setup.WithAdminTimeout(func(ctx context.Context) error {
		js, err := jetstream.New(b.admin)
		if err != nil {
			return err
		}
		buckets := []string{b.o.Namespace}
		if b.hasBaseline {
			buckets = append(buckets, setup.BaselineNamespace(b.o))
		}
		for _, bucket := range buckets {
			if err := js.DeleteKeyValue(ctx, bucket); err != nil {
				return fmt.Errorf("delete bucket %s: %w", bucket, err)
			}
		}
		return nil
	})
}

var natsClusterKind = backend.Kind{
	Name: "nats-cluster", Summary: "three embedded NATS servers, with a replicated bucket",
	Faults: clusterFaults, Protocol: backend.NATS, Open: openNATSCluster,
	Attach: setup.AttachWith(dialNATS), Restarts: func() bool { return true },
}

// natsClusterInstance spreads its clients over the servers. Each client knows only one server,
// so it is cut off while that one is down.
type natsClusterInstance struct {
	natsBucket
	cluster *local.NATSCluster
}

func openNATSCluster(ctx context.Context, o backend.Options) (backend.Instance, error) {
	cluster, err := local.StartNATSCluster(ctx, setup.ClusterSize)
	if err != nil {
		return nil, err
	}
	t := &natsClusterInstance{cluster: cluster}
	if err := t.create(ctx, strings.Join(cluster.URLs(), ","), o, setup.ClusterSize); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

func (t *natsClusterInstance) Describe() string {
	return fmt.Sprintf("%d embedded nats-servers %s, a bucket with %d replicas", setup.ClusterSize, t.version, setup.ClusterSize)
}

func (t *natsClusterInstance) url(client int) string {
	urls := t.cluster.URLs()
	return urls[client%len(urls)]
}

func (t *natsClusterInstance) Address(client int) string {
	return strings.TrimPrefix(t.url(client), "nats://")
}

func (t *natsClusterInstance) Connect(ctx context.Context, client int, via string) (*backend.Connection, error) {
	if via == "" {
		return t.connect(ctx, client, t.url(client))
	}
	return t.connect(ctx, client, "nats://"+via)
}

func (t *natsClusterInstance) Faults() backend.Faults {
	return backend.Faults{
		Stop:     func() error { t.cluster.Shutdown(); return nil },
		Start:    func() error { return t.cluster.Start(context.Background()) },
		Failover: t.failover,
	}
}

// failover stops the server that leads the bucket's stream.
func (t *natsClusterInstance) failover() (restore func() error, err error) {
	var leader string
	if err := setup.WithAdminTimeout(func(ctx context.Context) error {
		js, err := jetstream.New(t.admin)
		if err != nil {
			return err
		}
		stream, err := setup.Retry(ctx, setup.PingEvery(t.o), func(ctx context.Context) (jetstream.Stream, error) {
			return js.Stream(ctx, "KV_"+t.o.Namespace)
		})
		if err == nil {
			leader = stream.CachedInfo().Cluster.Leader
		}
		return err
	}); err != nil {
		return nil, fmt.Errorf("find the stream leader: %w", err)
	}
	if err := t.cluster.ShutdownServer(leader); err != nil {
		return nil, err
	}
	return func() error { return t.cluster.StartServer(context.Background(), leader) }, nil
}

func (t *natsClusterInstance) Close() error {
	return errors.Join(t.disconnect(false), t.cluster.Stop())
}
