package sdk

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// client is a client of a store's SDK, with what it can do in the namespace of a run.
type client struct {
	access       subject.Credentials // for subjects that bring their own SDK
	create, drop task                // of the namespace
	open         func(context.Context) (lock.Store, error)
	baseline     func(ctx context.Context, key string) (backend.Swap, error)
	close        func()
}

// task changes a server. It is nil if there is nothing to do.
type task func(context.Context) error

// driver makes the clients of one backend.
type driver struct {
	// dial returns a client that reaches s through the proxy at via, if that is not empty.
	dial func(ctx context.Context, s *container.Server, via string, o backend.Options) (*client, error)
	// openTimeout bounds an attempt to open the store.
	openTimeout func(backend.Options) time.Duration
	// layer begins the description of the server, if the store is not directly on it.
	layer string
}

var drivers = map[string]driver{
	"dynamodb":              {dial: dialDynamoDB, openTimeout: dialTimeout},
	"etcd":                  {dial: dialEtcd, openTimeout: dialTimeout},
	"kind":                  {dial: layout(openLeases).dial, openTimeout: tlsTimeout},
	"kubernetes":            {dial: layout(openLeases).dial, openTimeout: tlsTimeout},
	"kubernetes-annotation": {dial: layout(openAnnotations).dial, openTimeout: tlsTimeout},
	"mongodb":               {dial: dialMongoDB, openTimeout: slowTimeout},
	"postgres":              {dial: dialPostgres, openTimeout: dialTimeout},
	"redis":                 {dial: dialRedis, openTimeout: dialTimeout},
	"redis-replica":         {dial: dialRedis, openTimeout: dialTimeout},
	"docstore-dynamodb":     {dial: dialDocstoreDynamoDB, openTimeout: slowTimeout, layer: "gocloud.dev awsdynamodb on "},
	"docstore-firestore":    {dial: dialFirestore, openTimeout: slowTimeout, layer: "gocloud.dev gcpfirestore on "},
}

func dialTimeout(o backend.Options) time.Duration { return 2 * setup.PingEvery(o) }
func tlsTimeout(o backend.Options) time.Duration  { return 2 * dialTimeout(o) }

// slowTimeout is for a store that takes many requests to open, or may run into an election.
func slowTimeout(o backend.Options) time.Duration { return max(4*dialTimeout(o), 4*time.Second) }

// complete returns a backend of package servers with a store.
func (d driver) complete(k backend.Kind) backend.Kind {
	k.NeedsSDK, k.NoStore = false, false
	start, find := k.Open, container.OfParent
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) { return d.start(ctx, k, o) }
	switch k.Name {
	case "docstore-mem":
		k.Open = openDocstoreMem
		return k
	case "kubernetes-annotation":
		server, _ := local.FindKind(local.Kinds(), k.Server)
		k.OneRecord, k.Restarts = true, server.IsChild
	case "redis-replica": // its servers are never external
		find = container.At
		k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
			instance, err := start(ctx, o)
			if pair, ok := instance.(*backend.Servers); ok {
				pair.Dial = d.connector(container.At(k.Server, pair.Address(0), pair.Access), o)
			}
			return instance, err
		}
	}
	k.Attach = setup.AttachWith(func(ctx context.Context, s subject.Server, o backend.Options) (*backend.Connection, error) {
		return d.connector(find(k.Server, s.Address, s.Credentials), o)(ctx, s.Address)
	})
	return k
}

// start finds or starts the server of k, and creates the namespace.
func (d driver) start(ctx context.Context, k backend.Kind, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry(k.Name); err != nil {
		return nil, err
	}
	s, err := container.Start(ctx, k.Server)
	if err != nil {
		return nil, err
	}
	instance, err := d.openOn(ctx, k, s, o)
	if err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return instance, nil
}

// openOn creates the namespace on s, which is a running server of k.
func (d driver) openOn(ctx context.Context, k backend.Kind, s *container.Server, o backend.Options) (_ *backend.Servers, err error) {
	instance := &backend.Servers{Description: d.layer + s.Describe(), Dial: d.connector(s, o), Stop: s.Stop}
	if s.Address() != "" {
		instance.HostPorts = []string{s.Address()}
	}
	if k.Restarts != nil {
		instance.Inject, err = setup.Faults(ctx, o, s.Local())
	}
	if err == nil {
		err = d.administer(ctx, s, o, func(c *client) task { return c.create })
	}
	if err != nil {
		return nil, err
	}
	if p := s.Local(); p != nil {
		instance.Clear = func(ctx context.Context) error { return p.Clear(ctx, o.Namespace, setup.BaselineNamespace(o)) }
		instance.Reopen = func(ctx context.Context, o backend.Options) (*backend.Servers, error) { return d.openOn(ctx, k, s, o) }
	}
	if s.Shared() {
		drop := func(ctx context.Context) error {
			return d.administer(ctx, s, o, func(c *client) task { return c.drop })
		}
		instance.Stop = func() error { return errors.Join(setup.WithAdminTimeout(drop), s.Stop()) }
	}
	return instance, nil
}

// administer connects a client directly to s, and runs one of its tasks.
func (d driver) administer(ctx context.Context, s *container.Server, o backend.Options, choose func(*client) task) error {
	o.PingEvery = setup.AdminTimeout // it does not retry, so it must wait for a slow server
	c, err := d.dial(ctx, s, "", o)
	if err != nil {
		return err
	}
	defer c.close()
	if run := choose(c); run != nil {
		return run(ctx)
	}
	return nil
}

// connector returns a function that connects to s through a proxy, and retries until the store is open.
func (d driver) connector(s *container.Server, o backend.Options) func(context.Context, string) (*backend.Connection, error) {
	return func(ctx context.Context, via string) (*backend.Connection, error) {
		return setup.Retry(ctx, d.openTimeout(o), func(ctx context.Context) (*backend.Connection, error) {
			c, err := d.dial(ctx, s, via, o)
			if err != nil {
				return nil, err
			}
			return c.connection(ctx)
		})
	}
}

// connection opens the store. The result closes it and then c. After an error, c is closed.
func (c *client) connection(ctx context.Context) (*backend.Connection, error) {
	store, err := c.open(ctx)
	if err != nil {
		c.close()
		return nil, err
	}
	return &backend.Connection{Store: store, Access: c.access, Baseline: c.baseline, Close: func() {
		if s, ok := store.(interface{ Close() }); ok {
			s.Close()
		}
		c.close()
	}}, nil
}
