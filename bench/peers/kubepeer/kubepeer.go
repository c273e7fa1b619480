// Package kubepeer has the locks on a Kubernetes API server: the reference
// lock on its backend, and client-go's leader election.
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

// namespace is where all of them keep their Leases. On a server of the
// user's it stays behind, with those.
const namespace = "lockproof-compare"

// electionModule is as go.mod pins it.
const electionModule = "k8s.io/client-go/tools/leaderelection v0.36.3"

// Peers starts a server and names the locks on it. ttl is the lease of those
// with the same settings: whole seconds, at least 2.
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
		Name: "kubernetes", Describe: server.Describe(), Stop: server.Stop,
		Peers: []bench.Peer{
			ours(server, bench.PublishedSettings, adapter.Watching(bench.DefaultSettings(0))),
			election(server, bench.PublishedSettings, publishedElection()),
			ours(server, bench.SameSettings, adapter.Watching(bench.DefaultSettings(ttl))),
			election(server, bench.SameSettings, same),
		},
		Notes: []string{"kubernetes: client-go's own limit of 5 requests a second is off for all of them"},
	}, nil
}

// prepare makes the namespace.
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

// configFor is the server's configuration for a client whose connections line
// cuts.
func configFor(server *servers.Kubernetes, line *adapter.Line) *rest.Config {
	config := server.RESTConfig("")
	config.Dial = line.DialContext
	config.QPS = -1
	return config
}

func ours(server *servers.Kubernetes, preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		line := &adapter.Line{}
		store, err := kubernetes.Open(ctx, configFor(server, line), kubernetes.Config{Namespace: namespace})
		if err != nil {
			return nil, err
		}
		return adapter.Subject(reference.Name, store, line, store.Close, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.Ours, Settings: settings, Open: open}, Preset: preset}
}

func election(server *servers.Kubernetes, preset bench.Preset, e electionSettings) bench.Peer {
	open := func(_ context.Context, o bench.ClientOptions) (*bench.Client, error) {
		line := &adapter.Line{}
		client, err := clientset.NewForConfig(configFor(server, line))
		if err != nil {
			return nil, err
		}
		return adapter.Client(&electionClient{client: client, line: line, owner: fmt.Sprintf("c%d", o.Number), settings: e}, e.lease()), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "leaderelection", Settings: e.lease(), Open: open}, Preset: preset, Module: electionModule,
		Notes: []string{
			fmt.Sprintf("LeaseDuration %s, RenewDeadline %s, RetryPeriod %s, ReleaseOnCancel", e.duration, e.deadline, e.retry),
			"a candidate that waits looks again after 1 to 2.2 x RetryPeriod",
		},
	}
}
