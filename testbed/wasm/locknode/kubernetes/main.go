//go:build wasip1

// Command kubernetes is the reference lock on Kubernetes Leases, including backends/kubernetes
// and client-go, as a WebAssembly subject.
package main

import (
	"context"

	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/backends/kubernetes"
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/wasm/locknode/node"
)

func main() { node.Run(connect) }

func connect(env guest.Env) (subjects.RawStore, error) {
	ctx, cancel := context.WithTimeout(context.Background(), env.Settings.TTL)
	defer cancel()
	config := &rest.Config{Host: "http://" + env.Server.Address, Dial: env.Server.Dial}
	store, err := kubernetes.Open(ctx, config, kubernetes.Config{Namespace: env.Server.Namespace})
	return subjects.CASOnly(store), err
}
