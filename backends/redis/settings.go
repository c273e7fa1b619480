package redis

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

const (
	remedyFailover = "keep locks on servers without replicas, or in another store"
	riskReplicas   = "replication is asynchronous, so a failover loses the latest writes; " + remedyFailover
	riskSentinel   = "Sentinel, or whatever else tells the client where the master is, can promote a replica that lacks the latest writes; " + remedyFailover
	riskUnchecked  = "Redis loses writes with its default settings, and Unchecked keeps Open from seeing whether they were changed; unset it"
)

// sentinelAddress is the address that redis.NewFailoverClient gives to its clients.
const sentinelAddress = "FailoverClient"

// risks returns the ways in which the client's servers can lose acknowledged writes.
func (s *Store) risks(ctx context.Context, unchecked bool) ([]string, error) {
	var risks []string
	if followsFailovers(s.client) {
		risks = append(risks, riskSentinel)
	}
	if unchecked {
		return append(risks, riskUnchecked), nil
	}
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	found, err := outcome.UntilDone(ctx, func() ([]string, error) { return s.risksOfMasters(ctx) })
	if err != nil {
		return nil, classify(ctx, err)
	}
	return append(risks, found...), nil
}

// followsFailovers reports whether client asks a third party for the master. A master cannot show
// that: its replicas may be down just now.
func followsFailovers(client redis.UniversalClient) bool {
	switch client := client.(type) {
	case *redis.Client:
		return client.Options().Addr == sentinelAddress
	case *redis.ClusterClient:
		return client.Options().ClusterSlots != nil // as set by redis.NewFailoverClusterClient
	}
	return false
}

// risksOfMasters returns each risk once. In a cluster, a risk begins with the nodes that have it.
func (s *Store) risksOfMasters(ctx context.Context) ([]string, error) {
	var mu sync.Mutex
	nodes := make(map[string][]string) // by risk
	err := s.forEachMaster(ctx, func(ctx context.Context, master *redis.Client) error {
		risks, err := risksOf(ctx, master)
		mu.Lock()
		defer mu.Unlock()
		for _, risk := range risks {
			nodes[risk] = append(nodes[risk], master.Options().Addr)
		}
		return err
	})
	risks := slices.Sorted(maps.Keys(nodes))
	if _, cluster := s.client.(*redis.ClusterClient); cluster {
		for i, risk := range risks {
			slices.Sort(nodes[risk])
			risks[i] = "on " + strings.Join(nodes[risk], ", ") + ", " + risk
		}
	}
	return risks, err
}

// risksOf returns the risks of one server. What the server does not show is a risk too, because
// its defaults are unsafe.
func risksOf(ctx context.Context, server *redis.Client) ([]string, error) {
	info, err := readInfo(ctx, server)
	if err != nil {
		return nil, err
	}
	config, err := readConfig(ctx, server)
	if err != nil {
		return nil, err
	}
	risks := persistenceRisks(info, config)
	switch policy := cmp.Or(info["maxmemory_policy"], config["maxmemory-policy"]); {
	case policy == "":
		risks = append(risks, "the server does not show whether it evicts keys; allow INFO")
	case strings.HasPrefix(policy, "allkeys-"):
		risks = append(risks, "maxmemory-policy is "+policy+", so a full server evicts locks; set it to noeviction or volatile-lru in redis.conf")
	}
	switch {
	case info["role"] == "":
		return append(risks, "the server does not show whether it has replicas; allow INFO"), nil
	case info["role"] != "master" || info["connected_slaves"] != "0":
		return append(risks, riskReplicas), nil
	case info["cluster_enabled"] == "1":
		more, err := clusterRisks(ctx, server)
		return append(risks, more...), err
	}
	return risks, nil
}

// persistenceRisks returns the reasons why a server may reply before a write is on its disk.
func persistenceRisks(info, config map[string]string) []string {
	var risks []string
	switch fsync := config["appendfsync"]; {
	case info["aof_enabled"] == "0" || config["appendonly"] == "no":
		risks = append(risks, "appendonly is no, so a restart loses holders and fencing tokens; set appendonly yes and appendfsync always in redis.conf, since a restart undoes CONFIG SET")
	case fsync == "":
		risks = append(risks, "the server does not show whether appendfsync is always; allow CONFIG GET")
	case fsync != "always":
		risks = append(risks, "appendfsync is "+fsync+", so a crash loses the latest writes; set appendfsync always in redis.conf")
	}
	if config["no-appendfsync-on-rewrite"] == "yes" {
		risks = append(risks, "no-appendfsync-on-rewrite is yes, so a crash during a rewrite or a snapshot loses the latest writes; set it to no in redis.conf")
	}
	return risks
}

// clusterRisks looks for the replicas that are down, which only the cluster remembers.
func clusterRisks(ctx context.Context, node *redis.Client) ([]string, error) {
	text, err := node.ClusterNodes(ctx).Result()
	if denied(err) {
		return []string{"the cluster does not show whether it has replicas; allow CLUSTER NODES"}, nil
	}
	for line := range strings.Lines(text) { // ID ADDRESS FLAGS ...
		if fields := strings.Fields(line); len(fields) > 2 && slices.Contains(strings.Split(fields[2], ","), "slave") {
			return []string{riskReplicas}, nil
		}
	}
	return nil, err
}

// readInfo returns the fields of INFO, or none if that command is not allowed. It is the first
// request, so other errors may be those of the login.
func readInfo(ctx context.Context, server *redis.Client) (map[string]string, error) {
	text, err := server.Info(ctx).Result()
	if err != nil && !redis.HasErrorPrefix(err, "NOPERM") && !redis.HasErrorPrefix(err, "unknown command") {
		return nil, err
	}
	info := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[name] = value
	}
	return info, nil
}

// readConfig returns those of the settings of persistence and eviction that the server shows.
func readConfig(ctx context.Context, server *redis.Client) (map[string]string, error) {
	config := make(map[string]string)
	for _, pattern := range []string{"*append*", "maxmemory-policy"} { // before Redis 7, CONFIG GET takes only one
		values, err := server.ConfigGet(ctx, pattern).Result()
		if err != nil && !denied(err) {
			return nil, err
		}
		maps.Copy(config, values)
	}
	return config, nil
}

// denied reports whether the server has rejected a command for a reason that will not pass. Each
// managed service has its own words for that.
func denied(err error) bool {
	_, replied := errors.AsType[redis.Error](err)
	return replied && !errors.Is(errorClass(err), lock.ErrUnavailable)
}
