package connect

import (
	"context"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/lock"
)

// KubernetesVariable is the environment variable that lists kubeconfig files.
const KubernetesVariable = "KUBECONFIG"

var kubernetesBackend = Backend{
	Name: "kubernetes", Server: "a kubeconfig file; default that of kubectl, or the pod's service account", Variable: KubernetesVariable,
	Namespace: "an existing namespace; default that of the context", Open: openKubernetes,
}

func openKubernetes(ctx context.Context, o Options) (lock.Store, func(), error) {
	kubeconfig := Kubeconfig(o.Server)
	config, err := kubeconfig.ClientConfig()
	if err != nil {
		return nil, nil, err
	}
	namespace := o.Namespace
	if namespace == "" {
		if namespace, _, err = kubeconfig.Namespace(); err != nil {
			return nil, nil, err
		}
	}
	store, err := kubernetes.Open(ctx, config, kubernetes.Config{Namespace: namespace})
	return withClient(func() {}, store, err)
}

// Kubeconfig returns the client configuration in file. If file is empty, it follows
// kubectl's rules: KUBECONFIG, ~/.kube/config, then the pod's service account.
func Kubeconfig(file string) clientcmd.ClientConfig {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = file
	return clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, nil)
}
