package sdk

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/lock"
)

func dialEtcd(_ context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	c, err := connect.Etcd(s.Endpoint(via, dialTimeout(o)))
	if err != nil {
		return nil, err
	}
	return &client{
		drop: func(ctx context.Context) error { return dropEtcd(ctx, c, o) },
		open: func(ctx context.Context) (lock.Store, error) {
			return etcd.Open(ctx, c, etcd.Config{Prefix: o.Namespace + "/", Logger: setup.NoWarnings})
		},
		baseline: func(ctx context.Context, key string) (backend.Swap, error) {
			return etcdBaseline(ctx, c, setup.BaselineNamespace(o)+"/"+key)
		},
		close: func() { _ = c.Close() },
	}, nil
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

func dropEtcd(ctx context.Context, client *clientv3.Client, o backend.Options) error {
	for _, namespace := range []string{o.Namespace, setup.BaselineNamespace(o)} {
		if _, err := client.Delete(ctx, namespace+"/", clientv3.WithPrefix()); err != nil {
			return fmt.Errorf("delete the keys of %s: %w", namespace, err)
		}
	}
	return nil
}
