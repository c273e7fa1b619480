package sdk

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completeEtcd(k *backend.Kind) {
	k.Attach = attachByName("etcd", func(s subjects.Server) string { return s.Address })
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		server, err := servers.StartEtcd(ctx)
		if err != nil {
			return nil, err
		}
		e := etcdInstance{server, o}
		return namespace{connect: e.connect, drop: e.drop}.on(ctx, &server.Server, o)
	}
}

type etcdInstance struct {
	server *servers.Etcd
	o      backend.Options
}

func (e etcdInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	client, err := e.server.Connect(via, 2*setup.PingEvery(e.o))
	if err != nil {
		return nil, err
	}
	c, err := openStore(ctx, 2*setup.PingEvery(e.o), func() { _ = client.Close() }, func(ctx context.Context) (*etcd.Store, error) {
		return etcd.Open(ctx, client, etcd.Config{Prefix: e.o.Namespace + "/", Logger: setup.NoWarnings})
	})
	if err != nil {
		return nil, err
	}
	c.Baseline = func(ctx context.Context, key string) (backend.Swap, error) {
		return etcdBaseline(ctx, client, setup.BaselineNamespace(e.o)+"/"+key)
	}
	return c, nil
}

// etcdBaseline returns a transaction that compares the last ModRevision.
func etcdBaseline(ctx context.Context, client *clientv3.Client, key string) (backend.Swap, error) {
	last := int64(0)
	swap := func(ctx context.Context, value []byte) error {
		response, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", last)).Then(clientv3.OpPut(key, string(value))).Commit()
		if err != nil {
			return err
		}
		if !response.Succeeded {
			return fmt.Errorf("conflicting write to %s", key)
		}
		last = response.Header.Revision
		return nil
	}
	return swap, swap(ctx, nil)
}

func (e etcdInstance) drop(ctx context.Context) error {
	client, err := e.server.Connect("", 0)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	for _, namespace := range []string{e.o.Namespace, setup.BaselineNamespace(e.o)} {
		if _, err := client.Delete(ctx, namespace+"/", clientv3.WithPrefix()); err != nil {
			return fmt.Errorf("delete the keys of %s: %w", namespace, err)
		}
	}
	return nil
}
