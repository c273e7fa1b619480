package sdk

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// layout opens a store on a namespace.
type layout func(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error)

func openLeases(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.Open(ctx, config, kubernetes.Config{Namespace: namespace})
}

func openAnnotations(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.OpenAnnotations(ctx, config, kubernetes.AnnotationConfig{
		Resource: configMapResource, Namespace: namespace, Name: annotatedConfigMap,
	})
}

func (open layout) dial(_ context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	config := s.RESTConfig(via)
	access, err := kubernetesAccess(config)
	if err != nil {
		return nil, err
	}
	c, closeIdle, err := dynamicClient(config)
	if err != nil {
		return nil, err
	}
	return &client{
		access: access,
		create: func(ctx context.Context) error {
			return createNamespaces(ctx, c, o)
		},
		drop: func(ctx context.Context) error { return dropNamespaces(ctx, c, o) },
		open: func(ctx context.Context) (lock.Store, error) {
			return open(ctx, config, o.Namespace)
		},
		baseline: func(ctx context.Context, key string) (backend.Swap, error) {
			return kubernetesBaseline(ctx, c, setup.BaselineNamespace(o), key)
		},
		close: closeIdle,
	}, nil
}

// annotatedConfigMap is the ConfigMap whose annotations hold locks.
const annotatedConfigMap = "locks"

var (
	namespaceResource = schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}
	configMapResource = schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}
	leaseResource     = schema.GroupVersionResource{Group: "coordination.k8s.io", Version: "v1", Resource: "leases"}
)

// createNamespaces creates the namespaces of the locks and the baselines, and the annotated ConfigMap.
func createNamespaces(ctx context.Context, client dynamic.Interface, o backend.Options) error {
	for _, name := range []string{o.Namespace, setup.BaselineNamespace(o)} {
		if _, err := createObject(ctx, client.Resource(namespaceResource), "v1", "Namespace", name); err != nil {
			return fmt.Errorf("create namespace %s: %w", name, err)
		}
	}
	configMaps := client.Resource(configMapResource).Namespace(o.Namespace)
	if _, err := createObject(ctx, configMaps, "v1", "ConfigMap", annotatedConfigMap); err != nil {
		return fmt.Errorf("create config map %s in %s: %w", annotatedConfigMap, o.Namespace, err)
	}
	return nil
}

// kubernetesAccess returns the credentials of config, for a client that connects through a proxy.
func kubernetesAccess(config *rest.Config) (subject.Credentials, error) {
	config = rest.CopyConfig(config)
	if err := rest.LoadTLSFiles(config); err != nil {
		return subject.Credentials{}, err
	}
	t := config.TLSClientConfig
	if base, _, err := rest.DefaultServerUrlFor(config); err == nil && t.ServerName == "" {
		t.ServerName = base.Hostname()
	}
	pem := &subject.PEM{ServerName: t.ServerName, Roots: string(t.CAData), Certificate: string(t.CertData), Key: string(t.KeyData)}
	tlsConfig, err := rest.TLSConfigFor(config)
	return subject.Credentials{User: config.Username, Password: config.Password, Token: config.BearerToken, TLS: tlsConfig, PEM: pem}, err
}

// kubernetesBaseline returns a Lease update through client-go, without rate limiting. The
// server skips an update that changes nothing, and benchmarks write the same value repeatedly,
// so a second annotation makes every write unique.
func kubernetesBaseline(ctx context.Context, client dynamic.Interface, namespace, key string) (backend.Swap, error) {
	leases := client.Resource(leaseResource).Namespace(namespace)
	lease, err := createObject(ctx, leases, "coordination.k8s.io/v1", "Lease", "baseline-"+key)
	return func(ctx context.Context, value []byte) error {
		lease.SetAnnotations(map[string]string{"lockproof.test/value": string(value), "lockproof.test/write": rand.Text()})
		next, err := leases.Update(ctx, lease, meta.UpdateOptions{})
		if err != nil {
			return err
		}
		if next.GetResourceVersion() == lease.GetResourceVersion() {
			return fmt.Errorf("the update of %s was not stored", lease.GetName())
		}
		lease = next
		return nil
	}, err
}

func dropNamespaces(ctx context.Context, client dynamic.Interface, o backend.Options) (err error) {
	for _, name := range []string{o.Namespace, setup.BaselineNamespace(o)} {
		err = errors.Join(err, client.Resource(namespaceResource).Delete(ctx, name, meta.DeleteOptions{}))
	}
	return err
}

// dynamicClient returns a client without rate limiting. The typed clientset would pull in every
// Kubernetes API, a third of the commands' build time.
func dynamicClient(config *rest.Config) (client dynamic.Interface, closeIdle func(), err error) {
	config = rest.CopyConfig(config)
	config.QPS = -1
	httpClient, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, nil, err
	}
	client, err = dynamic.NewForConfigAndClient(config, httpClient)
	return client, func() { utilnet.CloseIdleConnectionsFor(httpClient.Transport) }, err
}

// createObject creates an object that has only a name, and returns it as stored.
func createObject(
	ctx context.Context, in dynamic.ResourceInterface, apiVersion, kind, name string,
) (*unstructured.Unstructured, error) {
	object := map[string]any{"apiVersion": apiVersion, "kind": kind, "metadata": map[string]any{"name": name}}
	return in.Create(ctx, &unstructured.Unstructured{Object: object}, meta.CreateOptions{})
}
