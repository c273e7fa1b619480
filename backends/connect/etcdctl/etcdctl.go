// Package etcdctl connects to etcd as the program of that name does: by the same
// variables of the environment, so that who can use the one can use the other.
package etcdctl

import (
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// Variable names the servers: "127.0.0.1:2379", or a list with commas.
const Variable = "ETCDCTL_ENDPOINTS"

// Options say how to connect.
type Options struct {
	// Endpoints are the servers, as in ETCDCTL_ENDPOINTS.
	Endpoints string
	// Via, if not empty, takes the place of all endpoints, for a proxy (host:port). A
	// certificate is still verified under the name of the first endpoint.
	Via string
	// DialTimeout is how long a connection may take, and half a second at least.
	DialTimeout time.Duration
}

// Connect returns a client, which the caller closes. It connects with the first request,
// or at once if the environment names a user. User, password and certificates are those
// of ETCDCTL_USER, ETCDCTL_PASSWORD, ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY.
func Connect(o Options) (*clientv3.Client, error) {
	endpoints := strings.Split(o.Endpoints, ",")
	spec := &clientv3.ConfigSpec{
		Endpoints: endpoints, DialTimeout: max(o.DialTimeout, time.Second/2),
		// A connection that has fallen silent is noticed by nothing else for minutes. gRPC
		// allows no shorter time.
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
	config, err := clientv3.NewClientConfig(spec, zap.NewNop())
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	if o.Via != "" {
		config.Endpoints = []string{o.Via}
		if config.TLS != nil {
			config.Endpoints = []string{"https://" + o.Via}
			config.TLS.ServerName = host(endpoints[0])
		}
	}
	config.Logger = zap.NewNop()
	// By default gRPC waits for up to two minutes before it tries to connect again.
	pause := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: config.DialTimeout}
	config.DialOptions = []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: pause, MinConnectTimeout: config.DialTimeout})}
	client, err := clientv3.New(*config)
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	return client, nil
}

// Address is host:port of the first endpoint.
func Address(endpoints string) string {
	first, _, _ := strings.Cut(endpoints, ",")
	if _, rest, found := strings.Cut(first, "://"); found {
		return strings.TrimSuffix(rest, "/")
	}
	return first
}

func host(endpoint string) string {
	u, err := url.Parse("https://" + Address(endpoint))
	if err != nil {
		return ""
	}
	return u.Hostname()
}
