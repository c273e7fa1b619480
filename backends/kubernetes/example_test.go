//go:build sdk

package kubernetes_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/lock"
)

func Example() {
	ctx := context.Background()
	// Inside a pod this is rest.InClusterConfig().
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	store, err := kubernetes.Open(ctx, config, kubernetes.Config{Namespace: "jobs"})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	client, err := lock.New(store, lock.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = client.Close(ctx) }()
	err = client.Do(ctx, "nightly-report", func(_ context.Context, lease *lock.Lease) error {
		fmt.Println("the lock is ours, with token", lease.Token())
		return nil // `kubectl -n jobs get lease nightly-report` shows who holds it
	})
	if err != nil {
		log.Fatal(err)
	}
	// On a server it prints: the lock is ours, with token 1
}

// The locks are stored in the annotations of a ConfigMap, which
// `kubectl -n shop create configmap locks` has created.
func ExampleOpenAnnotations() {
	ctx := context.Background()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	store, err := kubernetes.OpenAnnotations(ctx, config, kubernetes.AnnotationConfig{
		Resource:  schema.GroupVersionResource{Version: "v1", Resource: "configmaps"},
		Namespace: "shop",
		Name:      "locks",
	})
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	client, err := lock.New(store, lock.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = client.Close(ctx) }()
	lease, err := client.Acquire(ctx, "migration")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(lease.Release(ctx))
	// On a server it prints: <nil>
}
