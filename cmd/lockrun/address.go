package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/lock"
)

const (
	// openTimeout bounds how long it may take to connect to the store.
	openTimeout = 15 * time.Second
	// explainTimeout is how long a backend has to return its own error, which says more, once it is too late.
	explainTimeout = 20 * time.Millisecond
)

// address holds the flags that say where a lock is.
type address struct {
	kind      connect.Backend
	backend   string
	server    string
	namespace string
	lock      string
}

func (a *address) register(cmd *cobra.Command, withLock bool) {
	var names []string
	var choices []cobra.Completion
	for _, k := range connect.All() {
		names = append(names, k.Name)
		help := "--server: " + k.Server + "; --namespace: " + k.Namespace
		choices = append(choices, cobra.CompletionWithDesc(k.Name, help))
	}
	fl := cmd.Flags()
	fl.StringVar(&a.backend, "backend", "", "store that holds the lock: "+strings.Join(names, ", "))
	fl.StringVar(&a.server, "server", "",
		"server address (default from the environment: NATS_URL, KUBECONFIG, MONGODB_URI, AWS_REGION...)")
	fl.StringVar(&a.namespace, "namespace", "", "bucket, table, collection, key prefix, Kubernetes namespace "+
		"or directory that holds the locks; the default depends on the backend")
	// Registration fails only for flags that do not exist.
	_ = cmd.RegisterFlagCompletionFunc("backend", cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("server", cobra.NoFileCompletions)
	if withLock {
		fl.StringVar(&a.lock, "lock", "", "name of the lock")
		_ = cmd.RegisterFlagCompletionFunc("lock", cobra.NoFileCompletions)
	}
}

func (a *address) validate(withLock bool) (err error) {
	switch {
	case a.backend == "":
		return errors.New("--backend is required")
	case withLock && a.lock == "":
		return errors.New("--lock is required")
	}
	a.kind, err = connect.Find(a.backend)
	return err
}

// open connects to the store, with the other settings of o.
//
// Some SDKs ignore the context while they log in. So open may return an error while the attempt goes on,
// and the process must then exit.
func (a *address) open(ctx context.Context, o connect.Options) (store lock.Store, closeStore func(), err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, openTimeout, errors.New("no answer within "+openTimeout.String()))
	defer cancel()
	o.Server = a.server
	o.Namespace = a.namespace
	type result struct {
		store      lock.Store
		closeStore func()
		err        error
	}
	done := make(chan result, 1)
	go func() {
		var r result
		r.store, r.closeStore, r.err = a.kind.Open(ctx, o)
		done <- r
	}()
	var r result
	select {
	case r = <-done:
	case <-ctx.Done():
		select {
		case r = <-done:
		case <-time.After(explainTimeout):
			r.err = fmt.Errorf("connect to %s: %w", a.backend, context.Cause(ctx))
		}
	}
	return r.store, r.closeStore, r.err
}
