//go:build sdk

package sdk_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// open opens a backend or skips the test, and checks that closing it leaves no files.
func open(t *testing.T, k backend.Kind) backend.Instance {
	t.Helper()
	return openWith(t, k, backend.Options{})
}

func openWith(t *testing.T, k backend.Kind, o backend.Options) backend.Instance {
	t.Helper()
	o.Namespace = "lockproof-target-test"
	require.Enabled(t, k.Server)
	temp := t.TempDir()
	// Under root, PostgreSQL runs as another user, which needs access.
	if err := os.Chmod(filepath.Dir(temp), 0o711); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", temp)
	opened, err := k.Open(t.Context(), o)
	require.Server(t, k.Server, err)
	t.Cleanup(func() {
		if err := opened.Close(); err != nil {
			t.Error(err)
		}
		left, err := os.ReadDir(os.Getenv("TMPDIR"))
		if err != nil || len(left) > 0 {
			t.Errorf("left behind: %v %v", left, err)
		}
	})
	return opened
}

// A lock passes between two clients, each behind its own proxy if there is a network, and then
// to one that attaches as a child process would.
func TestLockHandOff(t *testing.T) {
	for _, k := range sdk.Stores() {
		t.Run(k.Name, func(t *testing.T) {
			opened := open(t, k)
			if opened.Describe() == "" {
				t.Error("Describe returned nothing")
			}
			var stores []lock.Store
			var access subject.Credentials
			for i := range 2 {
				c, err := opened.Connect(t.Context(), i, proxied(t, opened.Address(i)))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(c.Close)
				stores, access = append(stores, c.Store), c.Access
			}
			if k.Attach != nil {
				server := subject.Server{Address: proxied(t, opened.Address(2)), Namespace: "lockproof-target-test", Credentials: access}
				server.Directory = backend.Directory(opened) + "/locks" // of the file store
				store, closeStore, err := k.Attach(t.Context(), server, backend.Options{})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(closeStore)
				stores = append(stores, store)
			}
			var before *lock.Client
			for _, store := range stores {
				client, err := lock.New(store, lock.Config{TTL: 30 * time.Second, PollEvery: 50 * time.Millisecond})
				if err != nil {
					t.Fatal(err)
				}
				if before != nil {
					handOver(t, before, client)
				}
				before = client
			}
		})
	}
}

// proxied returns the address of a proxy in front of address, if there is one.
func proxied(t *testing.T, address string) string {
	t.Helper()
	if address == "" {
		return ""
	}
	p, err := live.NewProxy(address, live.ProxyConfig{Name: "p", Chooser: live.NewSyncChooser(sim.NewRandom(1))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p.Addr()
}

func handOver(t *testing.T, first, second *lock.Client) {
	t.Helper()
	held, err := first.Acquire(t.Context(), "l")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := second.TryAcquire(t.Context(), "l"); !errors.As(err, new(*lock.HeldError)) {
		t.Fatalf("a second client got %v", err)
	}
	if err := held.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	next, err := second.Acquire(t.Context(), "l")
	if err != nil {
		t.Fatal(err)
	}
	if next.Token() <= held.Token() {
		t.Errorf("token %d after %d", next.Token(), held.Token())
	}
	if err := next.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// The baseline is a real conditional write. It succeeds repeatedly, even with the same value,
// and refuses to create an existing key.
func TestBaselineIsConditionalWrite(t *testing.T) {
	for _, k := range sdk.Stores() {
		t.Run(k.Name, func(t *testing.T) {
			opened := open(t, k)
			c, err := opened.Connect(t.Context(), 0, "")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Close)
			swap, err := c.Baseline(t.Context(), "baseline")
			if err != nil {
				t.Fatal(err)
			}
			for range 3 {
				if err := swap(t.Context(), []byte(`{"a":1}`)); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := c.Baseline(t.Context(), "baseline"); err == nil {
				t.Error("an existing key was created again")
			}
		})
	}
}

// Waiters watch the locks' namespace. A baseline there would notify them all, and get slower
// with their number.
func TestBaselineHasOwnNamespace(t *testing.T) {
	for _, name := range []string{"memory", "file", "nats", "nats-cluster", "etcd", "mongodb", "postgres", "redis"} {
		t.Run(name, func(t *testing.T) {
			k, err := backend.Find(sdk.All(), name)
			if err != nil {
				t.Fatal(err)
			}
			c, err := open(t, k).Connect(t.Context(), 0, "")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Close)
			if _, err := c.Baseline(t.Context(), "baseline"); err != nil {
				t.Fatal(err)
			}
			if r, err := c.Store.Get(t.Context(), "baseline"); !errors.Is(err, lock.ErrNotFound) {
				t.Errorf("the baseline record is among the locks: %v, %v", r, err)
			}
		})
	}
}

func TestUnknownBackendAndUnsupportedExpiry(t *testing.T) {
	if _, err := backend.Find(sdk.All(), "mysql"); err == nil {
		t.Error("an unknown kind was found")
	}
	for _, name := range []string{"memory", "file", "dynamodb", "etcd", "mongodb", "postgres", "redis"} {
		k, err := backend.Find(sdk.All(), name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := k.Open(t.Context(), backend.Options{Namespace: "x", Expiry: time.Second}); err == nil {
			t.Errorf("%s accepted an expiry that it does not support", name)
		}
	}
}

// An SDK that connects by itself can use the connection's credentials to reach the run's data.
func TestCredentialsWorkForSDKs(t *testing.T) {
	for name, look := range map[string]func(t *testing.T, address, namespace string, a subject.Credentials) error{
		"nats": accessNATS, "dynamodb": accessDynamoDB, "kubernetes": accessKubernetes,
	} {
		for from, find := range map[string]func(testing.TB, string) backend.Kind{"sdk": sdk.Backend, "servers": servers.Backend} {
			t.Run(from+"/"+name, func(t *testing.T) {
				k := find(t, name)
				if k.NeedsSDK && !k.Restarts() {
					t.Skip("the server is not a child process")
				}
				opened := open(t, k)
				via := proxied(t, opened.Address(0))
				c, err := opened.Connect(t.Context(), 0, via)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(c.Close)
				if err := look(t, via, "lockproof-target-test", c.Access); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// Without its SDK, a backend must not quietly run something else than what was asked for.
func TestBackendWithoutSDKNamesThisPackage(t *testing.T) {
	t.Setenv("LOCKPROOF_REDIS_URL", "redis://127.0.0.1:1")
	_, external := servers.Backend(t, "redis").Open(t.Context(), backend.Options{Namespace: "x"})
	s := scenario.Scenario{Subject: reference.Name, Backend: "docstore-mem"}.WithDefaults()
	_, store := random.Run(t.Context(), reference.Subject(), s, servers.All()...)
	for _, err := range []error{external, store} {
		if err == nil || !strings.Contains(err.Error(), "testbed/sdk") {
			t.Errorf("got %v", err)
		}
	}
}

// An external server's credentials also apply through a proxy.
func TestExternalNATSCredentials(t *testing.T) {
	own, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: -1, Username: "ann", Password: "a b/c", JetStream: true, StoreDir: t.TempDir(), NoLog: true, NoSigs: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	own.Start()
	t.Cleanup(func() {
		own.Shutdown()
		own.WaitForShutdown()
	})
	if !own.ReadyForConnections(30 * time.Second) {
		t.Fatal("the server did not start")
	}
	address := own.Addr().String()
	t.Setenv("LOCKPROOF_NATS_URL", (&url.URL{Scheme: "nats", User: url.UserPassword("ann", "a b/c"), Host: address}).String())
	k, err := backend.Find(sdk.All(), "nats")
	if err != nil {
		t.Fatal(err)
	}
	opened := open(t, k)
	if opened.Address(0) != address {
		t.Fatalf("a proxy would go to %s, and the server is at %s", opened.Address(0), address)
	}
	via := proxied(t, address)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	c, err := opened.Connect(ctx, 0, via)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := accessNATS(t, via, "lockproof-target-test", c.Access); err != nil {
		t.Error(err)
	}
	if err := accessNATS(t, via, "lockproof-target-test", subject.Credentials{}); err == nil {
		t.Error("the server accepts clients without credentials")
	}
}

func accessNATS(t *testing.T, address, bucket string, a subject.Credentials) error {
	conn, err := nats.Connect("nats://"+address, nats.UserInfo(a.User, a.Password))
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	_, err = js.KeyValue(t.Context(), bucket)
	return err
}

func accessDynamoDB(t *testing.T, address, table string, a subject.Credentials) error {
	api := dynamodb.New(dynamodb.Options{
		BaseEndpoint: aws.String("http://" + address), Region: "us-east-1",
		Credentials: credentials.NewStaticCredentialsProvider(a.User, a.Password, a.Token),
	})
	_, err := api.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: &table})
	return err
}

func accessKubernetes(t *testing.T, address, namespace string, a subject.Credentials) error {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+"/api/v1/namespaces/"+namespace, nil)
	if err != nil {
		return err
	}
	if a.Token != "" {
		request.Header.Set("Authorization", "Bearer "+a.Token)
	}
	transport := &http.Transport{TLSClientConfig: a.TLS}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

// outcome records whether a test was failed or skipped, without ending it.
type outcome struct {
	testing.TB
	failed, skipped bool
}

func (o *outcome) Fatal(...any) { o.failed = true }
func (o *outcome) Skip(...any)  { o.skipped = true }

func TestBackendRequiredByEitherName(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("LOCKPROOF_KUBECONFIG", "")
	t.Setenv("KUBEBUILDER_ASSETS", "")
	const name = "kubernetes-annotation"
	run := func(required string) *outcome {
		t.Setenv("LOCKPROOF_REQUIRE", required)
		o := &outcome{TB: t}
		sdk.Backend(o, name)
		return o
	}
	if !run("").skipped {
		t.Skip("the server cannot be hidden on this host")
	}
	for _, required := range []string{"kubernetes", name} {
		if !run(required).failed {
			t.Errorf("LOCKPROOF_REQUIRE=%s: a missing server did not fail the test", required)
		}
	}
}

func TestEveryBackendCanBeRequired(t *testing.T) {
	for _, k := range sdk.All() {
		t.Setenv("LOCKPROOF_REQUIRE", k.Name+","+k.Server)
		if err := require.Validate(); err != nil {
			t.Error(err)
		}
	}
}

// A test is skipped, rather than failed, if its server is not installed.
func TestBackendSkipsWithoutServer(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	t.Setenv("LOCKPROOF_REDIS_URL", "")
	t.Setenv("LOCKPROOF_REQUIRE", "")
	for name, want := range map[string]bool{"redis": false, "nats": true} {
		found := false
		t.Run(name, func(t *testing.T) { found = sdk.Backend(t, name).Name == name })
		if found != want {
			t.Errorf("%s: found = %t, want %t", name, found, want)
		}
	}
}
