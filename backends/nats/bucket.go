package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/lock"
)

// clusterReplicas is the fewest replicas that go on working when one server fails.
const clusterReplicas = 3

// BucketConfig configures [CreateBucket]. The defaults are safe for locks.
type BucketConfig struct {
	// Bucket is the bucket's name: letters, digits, "-" and "_". Required.
	Bucket string
	// Description is shown by `nats kv ls`.
	Description string
	// Replicas is the number of servers that store the bucket, 1 to 5. The default
	// is 3 in a cluster, and 1 on a single server. In a cluster, Open refuses 1.
	Replicas int
	// Storage defaults to jetstream.FileStorage. Open refuses a bucket in memory, which
	// loses all locks when its servers restart.
	Storage jetstream.StorageType
	// Placement may name the cluster and tags of the servers to use.
	Placement *jetstream.Placement
}

// CreateBucket creates a bucket for locks: one version per key, no time to live,
// and the settings that Scan uses. It fails if a cluster has too few servers for
// the replicas.
//
// An existing bucket is left unchanged. CreateBucket then fails with [lock.ErrUnsafe]
// if the bucket has a risk that config does not ask for, and with [lock.ErrRefused] if
// it cannot hold locks, or has another storage type or fewer replicas than config names.
func CreateBucket(ctx context.Context, js jetstream.JetStream, config BucketConfig) error {
	wanted, err := config.stream()
	if err != nil {
		return err
	}
	stream, err := js.CreateStream(ctx, wanted)
	// Only JetStream itself knows whether it is clustered: the client may be connected to
	// another server, such as a leaf node.
	if config.Replicas == 0 && hasCode(err, codeNotClustered) {
		wanted.Replicas = 1
		stream, err = js.CreateStream(ctx, wanted)
	}
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
		stream, err = js.Stream(ctx, wanted.Name)
	}
	if hasCode(err, codeNoPeers) {
		err = fmt.Errorf("it needs %d servers that have joined the cluster and have room: %w", wanted.Replicas, err)
	}
	if err != nil {
		return fmt.Errorf("nats: create bucket %q: %w", config.Bucket, err)
	}
	existing, cluster := stream.CachedInfo().Config, clusterOf(stream.CachedInfo())
	class, asked := lock.ErrRefused, risks(wanted, cluster)
	unasked := slices.DeleteFunc(risks(existing, cluster), func(risk string) bool { return slices.Contains(asked, risk) })
	switch err = checkSettings(existing); {
	case err != nil:
	case len(unasked) > 0:
		class, err = lock.ErrUnsafe, errors.New(strings.Join(unasked, "; "))
	case existing.Replicas < config.Replicas:
		err = fmt.Errorf("it has %d replicas, want %d", existing.Replicas, config.Replicas)
	case existing.Storage != wanted.Storage:
		err = fmt.Errorf("its storage is %v, want %v", existing.Storage, wanted.Storage)
	default:
		return nil
	}
	return fmt.Errorf("nats: %w: bucket %q exists but is unsuitable: %w", class, config.Bucket, err)
}

// stream returns the stream configuration of a key-value bucket (NATS ADR-8).
func (c BucketConfig) stream() (jetstream.StreamConfig, error) {
	if c.Bucket == "" {
		return jetstream.StreamConfig{}, fmt.Errorf("nats: %w: BucketConfig.Bucket is empty", lock.ErrRefused)
	}
	for i := range len(c.Bucket) {
		if !unreserved(c.Bucket[i]) {
			return jetstream.StreamConfig{}, fmt.Errorf("nats: %w: BucketConfig.Bucket %q has a character other than letters, digits, \"-\" and \"_\"", lock.ErrRefused, c.Bucket)
		}
	}
	if c.Replicas < 0 || c.Replicas > 5 {
		return jetstream.StreamConfig{}, fmt.Errorf("nats: %w: BucketConfig.Replicas %d is not between 1 and 5", lock.ErrRefused, c.Replicas)
	}
	return jetstream.StreamConfig{
		Name:              streamName(c.Bucket),
		Description:       c.Description,
		Subjects:          []string{"$KV." + c.Bucket + ".>"},
		MaxMsgsPerSubject: 1,
		MaxMsgs:           -1,
		MaxBytes:          -1,
		MaxMsgSize:        -1,
		MaxConsumers:      -1,
		Discard:           jetstream.DiscardNew,
		Storage:           c.Storage,
		Replicas:          cmp.Or(c.Replicas, clusterReplicas),
		Placement:         c.Placement,
		Duplicates:        2 * time.Minute,
		AllowRollup:       true,
		DenyDelete:        true,
		AllowDirect:       true,
		AllowMsgTTL:       true,
	}, nil
}
