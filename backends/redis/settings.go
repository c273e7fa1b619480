package redis

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/warn"
	"github.com/lockproof/lockproof/lock"
)

// check rejects a server that may evict locks when it is full, and warns about one
// that may lose writes. In a cluster it asks one node.
func (s *Store) check(ctx context.Context, logger *slog.Logger) error {
	if err := outcome.CheckContext(ctx); err != nil {
		return err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	resp, err := s.sendOnce(ctx, []any{"info"})
	if redis.HasErrorPrefix(err, "NOPERM") {
		warn.Log(ctx, logger, "redis", "no permission to check that the server neither evicts nor loses locks; allow INFO, or set Config.Unchecked")
		return nil
	}
	if err != nil {
		return classify(ctx, err)
	}
	text, _ := resp.(string)
	info := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[name] = value
	}
	if policy := info["maxmemory_policy"]; strings.HasPrefix(policy, "allkeys-") {
		return fmt.Errorf("%w: the server evicts any key when it is full, which loses holders and fencing tokens; set its maxmemory-policy, which is %s, to noeviction or volatile-lru", lock.ErrRefused, policy)
	}
	warn.Check(ctx, logger, "redis", func(ctx context.Context) []string { return s.warnings(ctx, info) })
	return nil
}

// warnings reports how a server with the given INFO fields may lose writes.
func (s *Store) warnings(ctx context.Context, info map[string]string) []string {
	var found []string
	if info["aof_enabled"] == "0" {
		found = append(found, "appendonly is no, so a restart can lose holders and fencing tokens; set appendonly yes and appendfsync always")
	} else if fsync := s.setting(ctx, "appendfsync"); fsync != "" && fsync != "always" {
		found = append(found, "appendfsync is "+fsync+", so a crash can lose holders and fencing tokens; set appendfsync always")
	}
	if replicas := info["connected_slaves"]; info["role"] == "slave" || replicas != "" && replicas != "0" {
		found = append(found, "replication is asynchronous, so a failover can lose holders and fencing tokens; keep locks on a server without failover, or in another store")
	}
	return found
}

// setting returns the value of a configuration parameter, or "" if the server does
// not tell. Managed services usually disable CONFIG.
func (s *Store) setting(ctx context.Context, name string) string {
	resp, _ := s.sendOnce(ctx, []any{"config", "get", name})
	var value any
	switch resp := resp.(type) {
	case map[any]any: // RESP3
		value = resp[name]
	case []any: // RESP2
		if len(resp) == 2 {
			value = resp[1]
		}
	}
	text, _ := value.(string)
	return text
}
