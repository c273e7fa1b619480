package nats

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/internal/policy"
	"github.com/lockproof/lockproof/lock"
)

// accept returns an error if Open must refuse a bucket with these settings.
func (c Config) accept(ctx context.Context, settings jetstream.StreamConfig, cluster string) error {
	if err := checkSettings(settings); err != nil {
		return fmt.Errorf("nats: %w: bucket %q cannot hold locks: %w", lock.ErrRefused, c.Bucket, err)
	}
	if err := policy.Check(ctx, "nats", c.AllowUnsafe, c.Logger, risks(settings, cluster)); err != nil {
		return fmt.Errorf("nats: %w", err)
	}
	// Two replicas acknowledge a write only when both have it, so they lose none.
	if settings.Replicas == 2 {
		cmp.Or(c.Logger, slog.Default()).WarnContext(ctx, fmt.Sprintf(
			"nats: bucket %q has 2 replicas, so its locks stop while either server is down; %s", c.Bucket, addReplicas(settings)))
	}
	return nil
}

// checkSettings returns an error, including the fix, if locks do not work in a stream even
// when nothing fails.
func checkSettings(c jetstream.StreamConfig) error {
	const remedy = "create a dedicated bucket with CreateBucket"
	switch {
	case c.MaxMsgsPerSubject < 1:
		return fmt.Errorf("stream %s is not a key-value bucket; %s", c.Name, remedy)
	case c.Mirror != nil:
		return fmt.Errorf("it mirrors %s, and a mirror lags; use the bucket that it mirrors", c.Mirror.Name)
	case len(c.Sources) > 0:
		return fmt.Errorf("it sources from other streams, which ignore revisions; %s", remedy)
	case c.Retention != jetstream.LimitsPolicy:
		return fmt.Errorf("its retention is %v, so records are removed once consumers have read them; %s", c.Retention, remedy)
	case c.DiscardNewPerSubject:
		return fmt.Errorf("it rejects writes to a key whose history is full; %s", remedy)
	case c.NoAck:
		return fmt.Errorf("it acknowledges no writes; %s", remedy)
	case c.Sealed:
		return fmt.Errorf("it is sealed against writes; %s", remedy)
	case c.SubjectTransform != nil:
		return fmt.Errorf("it has a subject transform; %s", remedy)
	}
	return nil
}

// risks returns a sentence for each setting with which a stream loses acknowledged writes.
// cluster is the result of clusterOf.
func risks(c jetstream.StreamConfig, cluster string) (found []string) {
	add := func(format string, args ...any) {
		found = append(found, fmt.Sprintf("bucket %q ", strings.TrimPrefix(c.Name, streamPrefix))+fmt.Sprintf(format, args...))
	}
	const replace = "that cannot be changed, so use a new one from CreateBucket or `nats kv add --storage file`"
	if c.Storage == jetstream.MemoryStorage {
		add("is in memory, and is lost when its servers restart; " + replace)
	}
	if c.PersistMode == jetstream.AsyncPersistMode {
		add("acknowledges writes before they reach the disk; " + replace)
	}
	if cluster != "" && c.Replicas < 2 {
		add("has one replica in cluster %q, and starts empty if that server is replaced; %s", cluster, addReplicas(c))
	}
	if c.MaxAge > 0 {
		add("drops holders and fencing tokens, because its time to live is %v; run `nats stream edit %s --max-age 0`", c.MaxAge, c.Name)
	}
	if c.Discard == jetstream.DiscardOld && limitsOf(c).any() {
		add("discards the oldest records when it is full; run `nats stream edit %s --discard new`", c.Name)
	}
	return found
}

func addReplicas(c jetstream.StreamConfig) string {
	return fmt.Sprintf("run `nats stream edit %s --replicas %d`", c.Name, clusterReplicas)
}

// clusterOf returns the name of the cluster that stores a stream, or "" for a single server.
// The client's own server says nothing about that, because it need not store the stream.
//
// A leaf node that is in no cluster gives its own name as the cluster's.
func clusterOf(info *jetstream.StreamInfo) string {
	c := info.Cluster
	if c == nil || c.Name == c.Leader {
		return ""
	}
	return c.Name
}
