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
	"github.com/lockproof/lockproof/subjects/reference"
)

func main() {
	reference := reference.Subject()
	open := reference.New
	reference.New = func(env guest.Env) (guest.Locker, error) {
		store, err := connect(env)
		if err != nil {
			return nil, err
		}
		env.Store = subjects.CASOnly(store)
		return open(env)
	}
	guest.Run(reference)
}

func connect(env guest.Env) (*kubernetes.Store, error) {
	ctx, cancel := context.WithTimeout(context.Background(), env.Settings.TTL)
	defer cancel()
	config := &rest.Config{Host: "http://" + env.Server.Address, Dial: env.Server.Dial}
	return kubernetes.Open(ctx, config, kubernetes.Config{Namespace: env.Server.Namespace})
}
