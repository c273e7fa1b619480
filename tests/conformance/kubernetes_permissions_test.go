//go:build sdk

package conformance_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// leaseRule returns a rule of a Role. If names is not empty, it covers only those Leases.
func leaseRule(verbs string, names ...string) map[string]any {
	return map[string]any{
		"apiGroups": []string{"coordination.k8s.io"}, "resources": []string{"leases"}, "verbs": strings.Fields(verbs), "resourceNames": names,
	}
}

// restricted creates a namespace, and returns the configuration of a user who has only the given
// rules in it. They must allow reading the Lease "report".
func restricted(t *testing.T, rules ...map[string]any) (config *rest.Config, namespace string) {
	t.Helper()
	server := shared(t, "kubernetes")
	if server.Local() == nil {
		t.Skip("the cluster has no known unprivileged user")
	}
	namespace = freshNamespace(t, server)
	config = server.RESTConfig("")
	config.BearerToken = local.UnprivilegedToken(config.BearerToken)
	grant(t, rawClient(t, server.RESTConfig("")), namespace, `{"kind":"User","name":"nobody"}`, config, rules...)
	return config, namespace
}

// grant binds a Role with the rules to subject, and waits until config, which is the subject's, may read the Lease "report".
func grant(t *testing.T, admin rawAPI, namespace, subject string, config *rest.Config, rules ...map[string]any) {
	t.Helper()
	role, err := json.Marshal(map[string]any{"metadata": map[string]any{"name": "report"}, "rules": rules})
	storetest.Must(t, err)
	rbac := "/apis/rbac.authorization.k8s.io/v1/namespaces/" + namespace
	admin.must(http.MethodPost, rbac+"/roles", typeJSON, string(role))
	admin.must(http.MethodPost, rbac+"/rolebindings", typeJSON, `{"metadata":{"name":"report"},
		"subjects":[`+subject+`],"roleRef":{"kind":"Role","name":"report"}}`)
	store := openLeases(t, config, namespace)
	storetest.Eventually(t, "the Role takes effect", func() bool {
		_, err := store.Get(t.Context(), "report")
		return errors.Is(err, lock.ErrNotFound)
	})
}

// oneLease returns a user with the least permissions that docs/lock/backends.md names, on
// the Lease "report", which exists.
func oneLease(t *testing.T) (config *rest.Config, namespace string) {
	t.Helper()
	config, namespace = restricted(t, leaseRule("get update", "report"))
	makeLease(t, namespace, "report")
	return config, namespace
}

// forEachElectionRole runs test under each Role that covers only the Lease "report".
func forEachElectionRole(t *testing.T, test func(*testing.T, lock.Store)) {
	t.Run("created beforehand", func(t *testing.T) {
		config, namespace := oneLease(t)
		test(t, openLeases(t, config, namespace))
	})
	t.Run("may create", func(t *testing.T) {
		config, namespace := restricted(t, leaseRule("create"), leaseRule("get update", "report"))
		test(t, openLeases(t, config, namespace))
	})
}

func TestKubernetesLockWithPermissionForOneLease(t *testing.T) {
	forEachElectionRole(t, func(t *testing.T, store lock.Store) {
		waiting, granted := make(chan error, 1), make(chan error, 1)
		config := lock.Config{TTL: 10 * storetest.Timeout, PollEvery: 100 * time.Millisecond} // nothing expires
		held, err := storetest.Client(t, store, "holder", config).Acquire(t.Context(), "report")
		storetest.Must(t, err)
		config.Hooks.Waiting = func(held *lock.HeldError) { waiting <- held }
		waiter := storetest.Client(t, store, "waiter", config)
		go func() {
			granted <- waiter.Do(t.Context(), "report", func(_ context.Context, next *lock.Lease) error {
				if next.Token() <= held.Token() || held.Valid() {
					t.Errorf("token %d after %d, which is valid: %t", next.Token(), held.Token(), held.Valid())
				}
				return nil
			})
		}()
		_ = storetest.Await(t, waiting)
		storetest.Must(t, held.Release(t.Context()))
		storetest.Must(t, storetest.Await(t, granted))
	})
}

func TestKubernetesElectionWithPermissionForOneLease(t *testing.T) {
	forEachElectionRole(t, func(t *testing.T, store lock.Store) {
		storetest.WantWarnings(t, func(logger *slog.Logger) {
			standing := make(chan error, 1)
			candidate := func(owner string) *election.Election {
				config := lock.Config{Owner: owner, TTL: 10 * storetest.Timeout, PollEvery: 100 * time.Millisecond, Logger: logger}
				config.Hooks.Waiting = func(held *lock.HeldError) { standing <- held }
				e, err := election.New(store, "report", election.Config{Lock: config})
				storetest.Must(t, err)
				t.Cleanup(func() { _ = e.Close(context.Background()) })
				return e
			}
			first, err := candidate("first").Campaign(t.Context())
			storetest.Must(t, err)
			standby, led := candidate("second"), make(chan error, 1)
			go func() {
				second, err := standby.Campaign(t.Context())
				if err == nil {
					err = second.Resign(t.Context())
				}
				led <- err
			}()
			_ = storetest.Await(t, standing)
			storetest.Must(t, first.Resign(t.Context()))
			storetest.Must(t, storetest.Await(t, led))
		})
	})
}

func TestKubernetesDeleteWithPermissionForOneLease(t *testing.T) {
	forEachElectionRole(t, func(t *testing.T, store lock.Store) { checkRecreation(t, store, store, "report") })
}

// Each reader and each waiter has a new key. Emptying its Lease instead of deleting it would
// fill the namespace with Leases that nothing finds again.
func TestKubernetesKeyInDirectoryNeedsVerbDelete(t *testing.T) {
	config, namespace := restricted(t, leaseRule("get create update"))
	store := openLeases(t, config, namespace)
	revision := storetest.Create(t, store, "dir/k")
	err := store.Delete(t.Context(), "dir/k", revision)
	if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "lacks the verb delete") {
		t.Error("Delete:", err)
	}
	if record, err := store.Get(t.Context(), "dir/k"); err != nil || record.Revision != revision {
		t.Errorf("Get returned %v, %v; want revision %s", record, err, revision)
	}
}

func TestKubernetesRefusalNamesVerb(t *testing.T) {
	config, namespace := oneLease(t)
	store := openLeases(t, config, namespace)
	_, getErr := store.Get(t.Context(), "dir/k")
	_, createErr := store.CompareAndSwap(t.Context(), "dir/k", "", nil)
	_, scanErr := store.Scan(t.Context(), "dir/")
	for verb, err := range map[string]error{"get": getErr, "create": createErr, "list": scanErr} {
		if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "lacks the verb "+verb) {
			t.Errorf("%s: %v", verb, err)
		}
	}
}

func TestKubernetesForbiddenWatchIsNotRepeated(t *testing.T) {
	for missing, verbs := range map[string]string{"list": "get update", "watch": "get update list"} {
		config, namespace := restricted(t, leaseRule(verbs, "report"))
		config, count := counted(config)
		store := openLeases(t, config, namespace)
		var first int64
		for range 3 {
			err := storetest.Await(t, storetest.StartWait(t.Context(), store, "report", ""))
			if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "lacks the verb "+missing) {
				t.Errorf("without %s: %v", missing, err)
			}
			first = cmp.Or(first, count.lists.Load())
		}
		if n := count.lists.Load(); n != first || n > 2 { // a denial is confirmed once
			t.Errorf("without %s: %d lists, %d of them for the first wait", missing, n, first)
		}
	}
}
