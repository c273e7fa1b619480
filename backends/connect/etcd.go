//go:build !lite

package connect

import (
	"context"
	"errors"
	"strings"

	"github.com/lockproof/lockproof/backends/connect/etcdctl"
	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/lock"
)

var etcdKind = Kind{
	Name: "etcd", Server: "endpoints, as for etcdctl, whose variables name user and certificates", Variable: etcdctl.Variable,
	Container: `what the names of keys begin with, before a slash; default "lockproof"`, Open: openEtcd,
}

func openEtcd(_ context.Context, o Options) (lock.Store, func(), error) {
	prefix := "" // the backend's default, so that programs find the same locks
	if o.Container != "" {
		prefix = strings.TrimSuffix(o.Container, "/") + "/"
	}
	o = o.complete(etcdctl.Variable)
	if o.Server == "" {
		return nil, nil, errors.New("no etcd server is named; set " + etcdctl.Variable + ", or give --server")
	}
	client, err := etcdctl.Connect(etcdctl.Options{Endpoints: o.Server, DialTimeout: 2 * o.PingEvery})
	if err != nil {
		return nil, nil, err
	}
	store, err := etcd.Open(client, etcd.Config{Prefix: prefix})
	if err != nil {
		_ = client.Close()
		return nil, nil, err
	}
	return store, func() {
		store.Close()
		_ = client.Close()
	}, nil
}
