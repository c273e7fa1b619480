//go:build sdk

package conformance_test

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// openingRedis returns a function for wantRisks.
func openingRedis(t *testing.T, client goredis.UniversalClient, config redis.Config) func(bool, *slog.Logger) error {
	return func(allow bool, l *slog.Logger) error {
		config.AllowUnsafe, config.Logger = allow, l
		store, err := redis.Open(t.Context(), client, config)
		if err == nil {
			store.Close()
		}
		return err
	}
}

// This is how lockrun opens it.
func TestRedisStockServerIsRefused(t *testing.T) {
	srv := startRedis(t, "--appendonly", "no", "--appendfsync", "everysec", "--save", "3600 1")
	kind, err := connect.Find("redis")
	storetest.Must(t, err)
	wantRisks(t, func(allow bool, l *slog.Logger) error {
		_, closeStore, err := kind.Open(t.Context(), connect.Options{Server: srv.URL(), AllowUnsafe: allow, Logger: l})
		if err == nil {
			closeStore()
		}
		return err
	}, "set appendonly yes and appendfsync always")
}

func TestRedisOpenRefusesSettingsThatLoseWrites(t *testing.T) {
	for _, c := range []struct{ setting, value string }{
		{"appendfsync", "everysec"}, {"appendfsync", "no"}, {"no-appendfsync-on-rewrite", "yes"}, {"maxmemory-policy", "allkeys-lru"},
	} {
		srv := startRedis(t)
		client := connectToRedis(t, srv, "")
		wantRisks(t, openingRedis(t, client, redis.Config{}))
		storetest.Must(t, client.ConfigSet(t.Context(), c.setting, c.value).Err())
		resp2 := connectRedisWith(t, srv, func(o *goredis.Options) { o.Protocol = 2 })
		for _, client := range []*goredis.Client{client, resp2} {
			wantRisks(t, openingRedis(t, client, redis.Config{}), c.setting+" is "+c.value)
		}
	}
}

func TestRedisOpenRefusesReplicas(t *testing.T) {
	srv := startRedis(t)
	client := connectToRedis(t, srv, "")
	host, port, err := net.SplitHostPort(srv.Address())
	storetest.Must(t, err)
	replica := connectToRedis(t, startRedis(t), "")
	storetest.Must(t, replica.ReplicaOf(t.Context(), host, port).Err())
	wantRisks(t, openingRedis(t, replica, redis.Config{}), "replication is asynchronous")
	storetest.Eventually(t, "a replica", func() bool {
		return strings.Contains(client.Info(t.Context(), "replication").Val(), "connected_slaves:1")
	})
	wantRisks(t, openingRedis(t, client, redis.Config{}), "replication is asynchronous")
}

// Such a client shows the risk by itself, so the test needs no server.
func TestRedisOpenRefusesSentinelAndUnchecked(t *testing.T) {
	address := storetest.ClosedAddress(t)
	sentinel := &goredis.FailoverOptions{MasterName: "locks", SentinelAddrs: []string{address}}
	for _, c := range []struct {
		client goredis.UniversalClient
		want   []string
	}{
		{goredis.NewClient(&goredis.Options{Addr: address}), []string{"Unchecked"}},
		{goredis.NewFailoverClient(sentinel), []string{"Sentinel", "Unchecked"}},
		{goredis.NewFailoverClusterClient(sentinel), []string{"Sentinel", "Unchecked"}},
	} {
		t.Cleanup(func() { _ = c.client.Close() })
		wantRisks(t, openingRedis(t, c.client, redis.Config{Unchecked: true}), c.want...)
	}
}

func TestRedisOpenRefusesWhatItCannotSee(t *testing.T) {
	srv := startRedis(t, "--maxmemory-policy", "allkeys-lru")
	admin := connectToRedis(t, srv, "")
	for rules, want := range map[string][]string{
		"-info":         {"allkeys-lru", "has replicas; allow INFO"},
		"-config":       {"allkeys-lru", "allow CONFIG GET"},
		"-info -config": {"allow CONFIG GET", "evicts keys; allow INFO", "has replicas; allow INFO"},
	} {
		storetest.Must(t, admin.ACLSetUser(t.Context(), "locks", strings.Fields("on >secret +@all "+rules)...).Err())
		client := connectRedisWith(t, srv, func(o *goredis.Options) { o.Username, o.Password = "locks", "secret" })
		wantRisks(t, openingRedis(t, client, redis.Config{}), want...)
	}
	renamed := connectToRedis(t, startRedis(t, "--rename-command", "CONFIG", ""), "")
	wantRisks(t, openingRedis(t, renamed, redis.Config{}), "allow CONFIG GET")
}

// A check that fails is neither a pass nor a risk to accept.
func TestRedisOpenFailsIfItsCheckFails(t *testing.T) {
	srv := startRedis(t)
	hanging := storetest.Proxy(t, srv.Address())
	hanging.Hold()
	for name, edit := range map[string]func(*goredis.Options){
		"wrong password": func(o *goredis.Options) { o.Username, o.Password = "nobody", "wrong" },
		"no reply":       func(o *goredis.Options) { o.Addr, o.ReadTimeout = hanging.Addr(), storetest.Timeout/100 },
	} {
		if err := openingRedis(t, connectRedisWith(t, srv, edit), redis.Config{})(true, nil); err == nil || errors.Is(err, lock.ErrUnsafe) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// clusterNode is a server in cluster mode, and its client.
type clusterNode struct {
	*goredis.Client
	srv *container.Server
}

// startClusterNode starts a node that joins the cluster of the others, and waits until all know each other.
func startClusterNode(t *testing.T, others ...clusterNode) clusterNode {
	t.Helper()
	_, bus, err := net.SplitHostPort(storetest.ClosedAddress(t))
	storetest.Must(t, err)
	srv := startRedis(t, "--cluster-enabled", "yes", "--cluster-port", bus)
	node := clusterNode{connectToRedis(t, srv, ""), srv}
	host, port, err := net.SplitHostPort(srv.Address())
	storetest.Must(t, err)
	for _, other := range others {
		storetest.Must(t, other.Do(t.Context(), "cluster", "meet", host, port, bus).Err())
		other.awaitView(t, node.ClusterMyID(t.Context()).Val())
		node.awaitView(t, other.ClusterMyID(t.Context()).Val())
	}
	return node
}

// awaitView waits until the node's reply to CLUSTER NODES contains text.
func (n clusterNode) awaitView(t *testing.T, text string) {
	t.Helper()
	storetest.Eventually(t, text, func() bool { return strings.Contains(n.ClusterNodes(t.Context()).Val(), text) })
}

func TestRedisOpenChecksEveryNodeOfCluster(t *testing.T) {
	a := startClusterNode(t)
	b := startClusterNode(t, a)
	storetest.Must(t, a.ClusterAddSlotsRange(t.Context(), 0, 8191).Err())
	storetest.Must(t, b.ClusterAddSlotsRange(t.Context(), 8192, 16383).Err())
	a.awaitView(t, "8192-16383")
	b.awaitView(t, "0-8191")
	cluster := goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: []string{a.srv.Address()}, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = cluster.Close() })
	opening := openingRedis(t, cluster, redis.Config{})
	wantRisks(t, opening)
	for _, node := range []clusterNode{a, b} {
		storetest.Must(t, node.ConfigSet(t.Context(), "appendfsync", "everysec").Err())
		wantRisks(t, opening, "on "+node.srv.Address()+", appendfsync is everysec")
		storetest.Must(t, node.ConfigSet(t.Context(), "appendfsync", "always").Err())
	}

	replica := startClusterNode(t, a, b)
	storetest.Must(t, replica.ClusterReplicate(t.Context(), b.ClusterMyID(t.Context()).Val()).Err())
	a.awaitView(t, "slave") // until then it lists the new node as a master
	b.awaitView(t, "slave")
	replica.srv.Local().Kill()
	storetest.Eventually(t, "a replica that is down", func() bool {
		return strings.Contains(b.Info(t.Context(), "replication").Val(), "connected_slaves:0")
	})
	wantRisks(t, opening, "replication is asynchronous")
}
