package servers

import (
	"context"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/testbed/local"
)

// etcdProbeTimeout bounds the first requests to an external cluster, which the SDK would retry.
const etcdProbeTimeout = 2 * time.Second

// Etcd is an etcd cluster.
type Etcd struct {
	Server
	endpoints string
}

// StartEtcd returns the cluster at ETCDCTL_ENDPOINTS, or calls local.StartEtcd.
func StartEtcd(ctx context.Context, options ...string) (e *Etcd, err error) {
	e = &Etcd{endpoints: os.Getenv(local.EtcdVariable)}
	if e.endpoints != "" {
		return e, e.identify(ctx, local.EtcdVariable, e.ask)
	}
	e.Server, err = asChild(func(ctx context.Context) (*local.Process, error) { return local.StartEtcd(ctx, options...) })(ctx)
	e.endpoints = e.address
	return e, err
}

func (e *Etcd) ask(ctx context.Context) (address, description string, err error) {
	ctx, cancel := context.WithTimeout(ctx, etcdProbeTimeout)
	defer cancel()
	client, err := e.Connect("", 0)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = client.Close() }()
	status, err := client.Status(ctx, client.Endpoints()[0])
	if err != nil {
		return "", "", err
	}
	members, err := client.MemberList(ctx)
	if err != nil {
		return "", "", err
	}
	return connect.EtcdAddress(e.endpoints), "etcd " + status.Version + ", " + humanize.Counted(len(members.Members), "member"), nil
}

// Connect returns a new client, which the caller must close. If via is not empty, it is the
// host:port of a proxy to dial instead of the server.
func (e *Etcd) Connect(via string, dialTimeout time.Duration, options ...grpc.DialOption) (*clientv3.Client, error) {
	return connect.Etcd(connect.Endpoint{Server: e.endpoints, Via: via, DialTimeout: dialTimeout}, options...)
}
