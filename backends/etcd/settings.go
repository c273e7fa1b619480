package etcd

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// maxUncompacted is the number of revisions above which a cluster that was never
// compacted is reported. A client cannot read the server's flags, and a new cluster
// has not been compacted whatever they are. A heartbeat every 5 seconds gets there
// in 14 hours, at about a thousandth of the default quota.
const maxUncompacted = 10_000

const (
	remedyCompact = "start etcd with --auto-compaction-retention=1h"
	remedyFull    = "run etcdctl compact, defrag and alarm disarm, and " + remedyCompact
)

// warnTimeout limits how long the search for warnings can delay Open.
const warnTimeout = 2 * time.Second

// warn logs the warnings. They are advice, on which safety does not depend, so it leaves out what the
// cluster does not tell in time, and asks nothing if the logger would discard them.
func (s *Store) warn(ctx context.Context, logger *slog.Logger) {
	if !logger.Enabled(ctx, slog.LevelWarn) {
		return
	}
	limited, cancel := context.WithTimeout(ctx, warnTimeout)
	defer cancel()
	for _, warning := range s.warnings(limited) {
		logger.WarnContext(ctx, "etcd: "+warning)
	}
}

// warnings reports a cluster that is full or will fill up.
func (s *Store) warnings(ctx context.Context) []string {
	if s.checkConnected(ctx) != nil {
		return nil
	}
	var found []string
	// The read fails with ErrCompacted after any compaction. Its header has the current
	// revision.
	resp, err := s.client.Get(ctx, s.prefix, clientv3.WithRev(1), clientv3.WithCountOnly(), clientv3.WithSerializable())
	if err == nil && resp.Header.Revision > maxUncompacted {
		found = append(found, fmt.Sprintf("the cluster has %d revisions and was never compacted, so heartbeats will fill it until it rejects all writes; %s",
			resp.Header.Revision, remedyCompact))
	}
	if s.full(ctx) {
		found = append(found, "the cluster has exceeded its space quota and rejects all writes; "+remedyFull)
	}
	return found
}

// full reports whether the alarm NOSPACE is known to be active. Client.Status would
// dial a new connection.
func (s *Store) full(ctx context.Context) bool {
	conn := s.client.ActiveConnection()
	if conn == nil {
		return false
	}
	status, err := etcdserverpb.NewMaintenanceClient(conn).Status(ctx, &etcdserverpb.StatusRequest{})
	return err == nil && slices.ContainsFunc(status.Errors, func(alarm string) bool {
		return strings.Contains(alarm, etcdserverpb.AlarmType_NOSPACE.String())
	})
}
