//go:build sdk

package conformance_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// serviceAccount returns the configuration of a service account that has the documented Role in the namespace default.
func serviceAccount(t *testing.T, server *container.Server) *rest.Config {
	t.Helper()
	const accounts = "/api/v1/namespaces/default/serviceaccounts"
	admin := rawClient(t, server.RESTConfig(""))
	admin.must(http.MethodPost, accounts, typeJSON, `{"metadata":{"name":"app"}}`)
	var granted struct{ Status struct{ Token string } }
	storetest.Must(t, json.Unmarshal(admin.must(http.MethodPost, accounts+"/app/token", typeJSON, `{"spec":{}}`), &granted))
	config := server.RESTConfig("")
	config.BearerToken = granted.Status.Token
	grant(t, admin, "default", `{"kind":"ServiceAccount","name":"app","namespace":"default"}`, config, leaseRule("get create update delete list watch"))
	return config
}

// A server that has just started denies requests until it has loaded the accounts and Roles.
func TestKubernetesRestartUnderRBAC(t *testing.T) {
	const waiters = 5
	server := ownServer(t, "kubernetes")
	config := serviceAccount(t, server)
	held, err := storetest.Client(t, openLeases(t, config, "default"), "holder", lock.Config{}).Acquire(t.Context(), "report")
	storetest.Must(t, err)
	done := make(chan error, waiters)
	for i := range waiters {
		waiting := make(chan error, 1)
		announce := sync.OnceFunc(func() { close(waiting) })
		waiter := storetest.Client(t, openLeases(t, config, "default"), fmt.Sprint(i), lock.Config{Hooks: lock.Hooks{Waiting: func(*lock.HeldError) { announce() }}})
		go func() {
			done <- waiter.Do(t.Context(), "report", func(context.Context, *lock.Lease) error {
				if held.Valid() {
					return errors.New("two holders")
				}
				return nil
			})
		}()
		_ = storetest.Await(t, waiting)
	}

	// The denials last for a moment only, so one more client keeps asking.
	reader := openLeases(t, config, "default")
	_, err = reader.Get(t.Context(), "report")
	storetest.Must(t, err)
	restarting, restarted := context.WithCancel(t.Context())
	refusal := make(chan error, 1)
	go func() {
		defer close(refusal)
		for tick := time.Tick(5 * time.Millisecond); restarting.Err() == nil; <-tick {
			if _, err := reader.Get(restarting, "report"); errors.Is(err, lock.ErrRefused) {
				refusal <- err
				return
			}
		}
	}()
	server.Local().Kill()
	err = server.Local().Start(t.Context())
	restarted()
	storetest.Must(t, errors.Join(err, <-refusal))

	// On a busy host, the restart may take longer than the lease.
	if err := held.Release(t.Context()); err != nil && (!errors.Is(err, lock.ErrLost) || errors.Is(err, lock.ErrRefused)) {
		t.Error("the holder:", err)
	}
	for range waiters {
		storetest.Must(t, storetest.Await(t, done))
	}
}
