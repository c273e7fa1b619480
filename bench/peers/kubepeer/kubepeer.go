// Package kubepeer compares the reference lock with client-go's leader election, on a
// Kubernetes API server.
package kubepeer

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/servers"
)

// namespace holds the peers' Leases. It is left behind on a user's own server.
const namespace = "lockproof-compare"

// electionModule is the version pinned in go.mod.
const electionModule = "k8s.io/client-go/tools/leaderelection v0.36.3"

// Peers finds or starts a server and returns its peers. ttl applies to bench.SameSettings,
// and must be whole seconds and at least 2s.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	same, err := sameElection(ttl)
	if err != nil {
		return nil, err
	}
	server, err := servers.StartKubernetes(ctx, servers.KubernetesConfig{})
	if err != nil {
		return nil, err
	}
	if err := prepare(ctx, server.RESTConfig("")); err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	return &bench.PeerServer{
		Name: "kubernetes", Description: server.Describe(), Stop: server.Stop,
		Peers: []bench.Peer{
			referencePeer(server, bench.PublishedSettings, adapter.Watching(bench.DefaultSettings(0))),
			election(server, bench.PublishedSettings, publishedElection()),
			referencePeer(server, bench.SameSettings, adapter.Watching(bench.DefaultSettings(ttl))),
			election(server, bench.SameSettings, same),
		},
		Notes: []string{"kubernetes: client-go's own limit of 5 requests a second is off for all of them"},
	}, nil
}

// prepare creates the namespace.
func prepare(ctx context.Context, config *rest.Config) error {
	client, err := clientset.NewForConfig(config)
	if err != nil {
		return err
	}
	_, err = client.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("kubernetes: namespace %s: %w", namespace, err)
	}
	return nil
}

// configFor returns a client configuration that connects through dialer, without rate
// limiting.
func configFor(server *servers.Kubernetes, dialer *adapter.Dialer) *rest.Config {
	config := server.RESTConfig("")
	config.Dial = dialer.DialContext
	config.QPS = -1
	return config
}

func referencePeer(server *servers.Kubernetes, preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		store, err := kubernetes.Open(ctx, configFor(server, dialer), kubernetes.Config{Namespace: namespace})
		if err != nil {
			return nil, err
		}
		return adapter.Subject(reference.Name, store, dialer, store.Close, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.ReferencePeer, Settings: settings, Open: open}, Preset: preset}
}

func election(server *servers.Kubernetes, preset bench.Preset, e electionSettings) bench.Peer {
	open := func(_ context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		client, err := clientset.NewForConfig(configFor(server, dialer))
		if err != nil {
			return nil, err
		}
		return adapter.Client(&electionClient{client: client, dialer: dialer, owner: fmt.Sprintf("c%d", o.Number), settings: e}, e.lease()), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "leaderelection", Settings: e.lease(), Open: open}, Preset: preset, Module: electionModule,
		Notes: []string{
			fmt.Sprintf("LeaseDuration %s, RenewDeadline %s, RetryPeriod %s, ReleaseOnCancel", e.duration, e.deadline, e.retry),
			"a waiting candidate polls every 1 to 2.2 x RetryPeriod",
		},
	}
}
