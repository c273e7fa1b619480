//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// freezer dials connections that it can later blackhole: writes are dropped, reads
// block, and no error is reported.
type freezer struct {
	mu    sync.Mutex
	conns []*frozen
}

type frozen struct {
	net.Conn
	silent chan struct{} // closed by freeze
	closed chan struct{}
	once   sync.Once
}

func (f *freezer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &frozen{Conn: conn, silent: make(chan struct{}), closed: make(chan struct{})}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns = append(f.conns, c)
	return c, nil
}

// freeze blackholes all current connections and returns their number.
func (f *freezer) freeze() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		close(c.silent)
	}
	n := len(f.conns)
	f.conns = nil
	return n
}

func (c *frozen) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	select {
	case <-c.silent:
		<-c.closed
		return 0, os.ErrClosed
	default:
		return n, err
	}
}

func (c *frozen) Write(p []byte) (int, error) {
	select {
	case <-c.silent:
		return len(p), nil
	default:
		return c.Conn.Write(p)
	}
}

func (c *frozen) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// Existing connections are blackholed while new ones work. One request is lost,
// later ones dial again, and a wait recovers by itself.
func TestKubernetesBlackholeCostsOneRequest(t *testing.T) {
	direct, namespace := freshLeases(t)
	config, f := shared(t, "kubernetes").RESTConfig(""), &freezer{}
	config.Dial = f.dial
	store := openLeases(t, config, namespace)
	revision := storetest.Create(t, store, "k")
	waits := storetest.StartWait(t.Context(), store, "other", "")
	var all sync.WaitGroup
	for range 8 { // fill the idle pool
		all.Go(func() {
			if _, err := store.Get(t.Context(), "k"); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := f.freeze(); n < 2 {
		t.Fatalf("%d connections to freeze", n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := store.CompareAndSwap(ctx, "k", revision, []byte("lost")); !errors.Is(err, context.DeadlineExceeded) || lock.Definite(err) {
		t.Fatal("a write on a blackholed connection:", err)
	}
	for range 3 {
		if record, err := store.Get(t.Context(), "k"); err != nil || record.Revision != revision {
			t.Errorf("the next read: %+v, %v", record, err)
		}
	}
	storetest.Create(t, direct, "other")
	if err := storetest.Await(t, waits); err != nil {
		t.Error("a wait:", err)
	}
}

// BenchmarkKubernetesBlackhole measures how long reads fail after the connections are
// blackholed, for this package's transport and for client-go's. Each read has a
// timeout of half a second.
func BenchmarkKubernetesBlackhole(b *testing.B) {
	namespace := freshNamespace(b, shared(b, "kubernetes"))
	measure := func(b *testing.B, open func(config *rest.Config) func(ctx context.Context) error) {
		var total time.Duration
		for range b.N {
			config, f := shared(b, "kubernetes").RESTConfig(""), &freezer{}
			config.Dial = f.dial
			get := open(config)
			if err := get(b.Context()); err != nil {
				b.Fatal(err)
			}
			f.freeze()
			begun := time.Now()
			for {
				ctx, cancel := context.WithTimeout(b.Context(), time.Second/2)
				err := get(ctx)
				cancel()
				if err == nil {
					break
				}
			}
			total += time.Since(begun)
		}
		b.ReportMetric(total.Seconds()/float64(b.N), "silent-s")
	}
	b.Run("lockproof", func(b *testing.B) {
		measure(b, func(config *rest.Config) func(ctx context.Context) error {
			store := openLeases(b, config, namespace)
			return func(ctx context.Context) error {
				if _, err := store.Get(ctx, "k"); !errors.Is(err, lock.ErrNotFound) {
					return err
				}
				return nil
			}
		})
	})
	b.Run("client-go", func(b *testing.B) {
		if testing.Short() {
			b.Skip("takes most of a minute")
		}
		measure(b, func(config *rest.Config) func(ctx context.Context) error {
			client := rawClient(b, config)
			return func(ctx context.Context) error {
				_, err := client.try(ctx, "GET", "/api/v1/namespaces/"+namespace, typeJSON, "")
				return err
			}
		})
	})
}
