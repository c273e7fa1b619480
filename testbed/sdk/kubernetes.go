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
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/local"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completeLeases(k *backend.Kind) { completeKubernetes(k, openLeases) }

func completeAnnotations(k *backend.Kind) {
	server, _ := local.FindKind(local.Kinds(), k.Server)
	k.OneRecord, k.Restarts = true, server.IsChild
	completeKubernetes(k, openAnnotations)
}

func completeKubernetes(k *backend.Kind, open openLayout) {
	k.Attach = setup.AttachWith(open.attach)
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		server, err := servers.StartKubernetes(ctx)
		if err != nil {
			return nil, err
		}
		i := &kubernetesInstance{server, open, o}
		return namespace{i.create, i.connect, i.drop}.on(ctx, &server.Server, o)
	}
}

// openLayout opens a store on a namespace.
type openLayout func(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error)

func openLeases(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.Open(ctx, config, kubernetes.Config{Namespace: namespace})
}

func openAnnotations(ctx context.Context, config *rest.Config, namespace string) (*kubernetes.Store, error) {
	return kubernetes.OpenAnnotations(ctx, config, kubernetes.AnnotationConfig{
		Resource: configMapResource, Namespace: namespace, Name: annotatedConfigMap,
	})
}

// attach connects a client in a child process.
func (open openLayout) attach(ctx context.Context, s subjects.Server, o backend.Options) (*backend.Connection, error) {
	config := &rest.Config{Host: "https://" + s.Address, Username: s.User, Password: s.Password, BearerToken: s.Token}
	if t := s.PEM; t != nil {
		config.TLSClientConfig = rest.TLSClientConfig{
			ServerName: t.ServerName, CAData: []byte(t.Roots), CertData: []byte(t.Certificate), KeyData: []byte(t.Key),
		}
	}
	return open.connect(ctx, config, o)
}

func (open openLayout) connect(ctx context.Context, config *rest.Config, o backend.Options) (*backend.Connection, error) {
	return openStore(ctx, 4*setup.PingEvery(o), func() {}, func(ctx context.Context) (*kubernetes.Store, error) {
		return open(ctx, config, o.Namespace)
	})
}

// annotatedConfigMap is the ConfigMap whose annotations hold locks.
const annotatedConfigMap = "locks"

var (
	namespaceResource = schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}
	configMapResource = schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}
	leaseResource     = schema.GroupVersionResource{Group: "coordination.k8s.io", Version: "v1", Resource: "leases"}
)

type kubernetesInstance struct {
	server *servers.Kubernetes
	open   openLayout
	o      backend.Options
}

// create creates the namespaces of the locks and the baselines, and the annotated ConfigMap.
func (k *kubernetesInstance) create(ctx context.Context) error {
	client, closeIdle, err := dynamicClient(k.server.RESTConfig(""))
	if err != nil {
		return err
	}
	defer closeIdle()
	for _, name := range k.namespaces() {
		if _, err := createObject(ctx, client.Resource(namespaceResource), "v1", "Namespace", name); err != nil {
			return fmt.Errorf("create namespace %s: %w", name, err)
		}
	}
	configMaps := client.Resource(configMapResource).Namespace(k.o.Namespace)
	if _, err := createObject(ctx, configMaps, "v1", "ConfigMap", annotatedConfigMap); err != nil {
		return fmt.Errorf("create config map %s in %s: %w", annotatedConfigMap, k.o.Namespace, err)
	}
	return nil
}

func (k *kubernetesInstance) namespaces() []string {
	return []string{k.o.Namespace, setup.BaselineNamespace(k.o)}
}

func (k *kubernetesInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	config := k.server.RESTConfig(via)
	tlsConfig, err := rest.TLSConfigFor(config)
	if err != nil {
		return nil, err
	}
	pem, err := kubernetesPEM(config)
	if err != nil {
		return nil, err
	}
	c, err := k.open.connect(ctx, config, k.o)
	if err != nil {
		return nil, err
	}
	c.Access = subjects.Credentials{
		User: config.Username, Password: config.Password, Token: config.BearerToken, TLS: tlsConfig, PEM: pem,
	}
	c.Baseline = func(ctx context.Context, key string) (backend.Swap, error) {
		return kubernetesBaseline(ctx, config, setup.BaselineNamespace(k.o), key)
	}
	return c, nil
}

// kubernetesPEM returns the certificates of config for a child process that connects through a
// proxy.
func kubernetesPEM(config *rest.Config) (*protocol.TLS, error) {
	config = rest.CopyConfig(config)
	if err := rest.LoadTLSFiles(config); err != nil {
		return nil, err
	}
	t := config.TLSClientConfig
	if base, _, err := rest.DefaultServerUrlFor(config); err == nil && t.ServerName == "" {
		t.ServerName = base.Hostname()
	}
	return &protocol.TLS{ServerName: t.ServerName, Roots: string(t.CAData), Certificate: string(t.CertData), Key: string(t.KeyData)}, nil
}

// kubernetesBaseline returns a Lease update through client-go, without rate limiting. The
// server skips an update that changes nothing, and benchmarks write the same value repeatedly,
// so a second annotation makes every write unique.
func kubernetesBaseline(ctx context.Context, config *rest.Config, namespace, key string) (backend.Swap, error) {
	client, _, err := dynamicClient(config)
	if err != nil {
		return nil, err
	}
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

func (k *kubernetesInstance) drop(ctx context.Context) error {
	client, closeIdle, err := dynamicClient(k.server.RESTConfig(""))
	if err != nil {
		return err
	}
	defer closeIdle()
	for _, name := range k.namespaces() {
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
