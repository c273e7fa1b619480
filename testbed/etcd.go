//go:build !lite

package testbed

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var etcdKind = backend.Kind{
	Name: "etcd", Server: "etcd", Faults: wired,
	Summary: "etcd: ETCDCTL_ENDPOINTS, or the one that is installed, as a child process",
	Open:    openEtcd, Attach: attachEtcd, Restarts: func() bool { return servers.EtcdEndpoints() == "" },
}

// attachEtcd is Connect in another process.
func attachEtcd(_ context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
	client, err := servers.AttachEtcd(s.Address, 2*pingEvery(o))
	if err != nil {
		return nil, nil, err
	}
	return openEtcdStore(client, s.Namespace)
}

// openEtcdStore opens the keys of a run. What it returns closes the connection, too.
func openEtcdStore(client *clientv3.Client, container string) (lock.Store, func(), error) {
	store, err := etcd.Open(client, etcd.Config{Prefix: container + "/"})
	if err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return store, func() {
		store.Close()
		_ = client.Close()
	}, nil
}

type etcdTarget struct {
	server *servers.Etcd
	o      backend.Options
}

func openEtcd(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("etcd"); err != nil {
		return nil, err
	}
	server, err := servers.StartEtcd(ctx)
	if err != nil {
		return nil, err
	}
	return &etcdTarget{server, o}, nil
}

func (e *etcdTarget) Describe() string { return e.server.Describe() }

func (e *etcdTarget) Address(int) string { return e.server.Address() }

func (e *etcdTarget) Connect(_ context.Context, _ int, via string) (*backend.Connection, error) {
	client, err := e.server.Connect(via, 2*pingEvery(e.o))
	if err != nil {
		return nil, err
	}
	store, hangUp, err := openEtcdStore(client, e.o.Namespace)
	if err != nil {
		return nil, err
	}
	floor := func(ctx context.Context, key string) (backend.Swap, error) {
		return etcdFloor(ctx, client, floorContainer(e.o)+"/"+key)
	}
	return &backend.Connection{Store: store, Baseline: floor, Close: hangUp}, nil
}

// etcdFloor is a transaction that compares the last ModRevision.
func etcdFloor(ctx context.Context, client *clientv3.Client, key string) (backend.Swap, error) {
	last := int64(0)
	swap := func(ctx context.Context, value []byte) error {
		answer, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", last)).Then(clientv3.OpPut(key, string(value))).Commit()
		if err != nil {
			return err
		}
		if !answer.Succeeded {
			return fmt.Errorf("somebody else wrote %s", key)
		}
		last = answer.Header.Revision
		return nil
	}
	return swap, swap(ctx, nil)
}

// Faults: only a server that was started here may be stopped.
func (e *etcdTarget) Faults() backend.Faults { return installedFaults(e.server.Local()) }

func (e *etcdTarget) Close() error {
	var err error
	if e.server.Local() == nil {
		err = cleanup(e.remove)
	}
	return errors.Join(err, e.server.Stop())
}

// remove leaves a user's server as it was found.
func (e *etcdTarget) remove(ctx context.Context) error {
	client, err := e.server.Connect("", 0)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	for _, container := range []string{e.o.Namespace, floorContainer(e.o)} {
		if _, err := client.Delete(ctx, container+"/", clientv3.WithPrefix()); err != nil {
			return fmt.Errorf("remove the keys of %s: %w", container, err)
		}
	}
	return nil
}
