//go:build !lite

package connect

import (
	"context"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/lock"
)

var kubernetesKind = Kind{
	Name: "kubernetes", Server: "a kubeconfig file; without one, that of kubectl, or the service account of the pod", Variable: "KUBECONFIG",
	Container: "an existing namespace; default that of the context", Open: openKubernetes,
}

func openKubernetes(ctx context.Context, o Options) (lock.Store, func(), error) {
	rules := clientcmd.NewDefaultClientConfigLoadingRules() // reads KUBECONFIG, which may be a list
	rules.ExplicitPath = o.Server
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, nil)
	config, err := loader.ClientConfig()
	if err != nil {
		return nil, nil, err
	}
	namespace := o.Container
	if namespace == "" {
		if namespace, _, err = loader.Namespace(); err != nil {
			return nil, nil, err
		}
	}
	store, err := kubernetes.Open(ctx, config, kubernetes.Config{Namespace: namespace})
	if err != nil {
		return nil, nil, err
	}
	return store, store.Close, nil
}
