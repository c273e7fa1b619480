package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/lock"
)

// EtcdVariable is the environment variable that holds comma-separated etcd endpoints.
const EtcdVariable = "ETCDCTL_ENDPOINTS"

var etcdBackend = Backend{
	Name: "etcd", Server: "endpoints, as for etcdctl; credentials come from ETCDCTL_* variables", Variable: EtcdVariable,
	Namespace: `a key prefix, followed by a slash; default "lockproof"`, Open: openEtcd,
}

func openEtcd(ctx context.Context, o Options) (lock.Store, func(), error) {
	e := o.endpoint(EtcdVariable)
	if e.Server == "" {
		return nil, nil, errNoServer("etcd", EtcdVariable)
	}
	config := etcd.Config{Logger: o.Logger} // the default prefix is the backend's, so that library users see the same locks
	if o.Namespace != "" {
		config.Prefix = strings.TrimSuffix(o.Namespace, "/") + "/"
	}
	client, err := Etcd(e)
	if err != nil {
		return nil, nil, err
	}
	store, err := etcd.Open(ctx, client, config)
	return withClient(func() { _ = client.Close() }, store, err)
}

// Etcd returns a client, which the caller must close. Like etcdctl, it reads
// ETCDCTL_USER, ETCDCTL_PASSWORD, ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY. It
// connects on the first request, or immediately if a user is set. The dial timeout is at
// least 500ms. With e.Via, the certificate is verified against the first endpoint's name.
func Etcd(e Endpoint, options ...grpc.DialOption) (*clientv3.Client, error) {
	endpoints := strings.Split(e.Server, ",")
	spec := &clientv3.ConfigSpec{
		Endpoints: endpoints, DialTimeout: max(e.connectTimeout(), time.Second/2),
		// Without keepalives a dead connection goes unnoticed for minutes. 10s is gRPC's minimum.
		KeepAliveTime: 10 * time.Second, KeepAliveTimeout: 2 * time.Second,
		Secure: &clientv3.SecureConfig{
			Cacert: os.Getenv("ETCDCTL_CACERT"), Cert: os.Getenv("ETCDCTL_CERT"), Key: os.Getenv("ETCDCTL_KEY"),
			InsecureTransport: !strings.HasPrefix(endpoints[0], "https://"),
		},
		Auth: &clientv3.AuthConfig{},
	}
	spec.Auth.Username, spec.Auth.Password, _ = strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
	if password := os.Getenv("ETCDCTL_PASSWORD"); password != "" {
		spec.Auth.Password = password
	}
	if e.Temporary {
		spec.Secure, spec.Auth = &clientv3.SecureConfig{InsecureTransport: true}, &clientv3.AuthConfig{}
	}
	config, err := clientv3.NewClientConfig(spec, zap.NewNop())
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	if e.Via != "" {
		config.Endpoints = []string{e.Via}
		if config.TLS != nil {
			config.Endpoints = []string{"https://" + e.Via}
			config.TLS.ServerName = (&url.URL{Host: EtcdAddress(e.Server)}).Hostname()
		}
	}
	config.Logger = zap.NewNop()
	// gRPC's default reconnect backoff grows to two minutes.
	maxDelay := cmp.Or(e.TTL/pingsPerTTL, config.DialTimeout)
	reconnect := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: maxDelay}
	config.DialOptions = []grpc.DialOption{
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: config.DialTimeout}),
		grpc.WithChainUnaryInterceptor(dropStaleToken),
	}
	config.DialOptions = append(config.DialOptions, options...)
	client, err := clientv3.New(*config)
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	return client, nil
}

// dropStaleToken lets a client log in again to an old server, such as 3.4.16, that rejects a login
// which carries an invalid token (etcd-io/etcd#12385). The client would otherwise retry the login
// recursively with the same token. When told that authentication is off, it discards the token; the
// server then rejects its next request, and it logs in without one.
func dropStaleToken(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	err := invoke(ctx, method, request, reply, conn, options...)
	if method == "/etcdserverpb.Auth/Authenticate" && errors.Is(rpctypes.Error(err), rpctypes.ErrInvalidAuthToken) {
		return rpctypes.ErrGRPCAuthNotEnabled
	}
	return err
}

// EtcdAddress returns the host:port of the first of the comma-separated endpoints.
func EtcdAddress(endpoints string) string {
	first, _, _ := strings.Cut(endpoints, ",")
	if _, rest, found := strings.Cut(first, "://"); found {
		return strings.TrimSuffix(rest, "/")
	}
	return first
}
