package nats

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/lock"
)

// BucketConfig configures [CreateBucket]. By default the bucket has file storage
// and one replica.
type BucketConfig struct {
	// Bucket is the bucket's name: letters, digits, "-" and "_". Required.
	Bucket string
	// Description is shown by `nats kv ls`.
	Description string
	// Replicas is the number of servers that store the bucket, 1 to 5. Three survive
	// the loss of one. The default is 1.
	Replicas int
	// Storage defaults to jetstream.FileStorage. A bucket in memory loses all locks
	// when its servers restart.
	Storage jetstream.StorageType
	// Placement may name the cluster and tags of the servers to use.
	Placement *jetstream.Placement
}

// CreateBucket creates a bucket for locks: one version per key, no time to live,
// and the settings that Scan uses. An existing bucket is left unchanged:
// CreateBucket succeeds if it is safe for locks and has the same storage type and
// at least as many replicas, and fails with [lock.ErrRefused] otherwise.
func CreateBucket(ctx context.Context, js jetstream.JetStream, config BucketConfig) error {
	wanted, err := config.stream()
	if err != nil {
		return err
	}
	stream, err := js.CreateStream(ctx, wanted)
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
		stream, err = js.Stream(ctx, wanted.Name)
	}
	if err != nil {
		return fmt.Errorf("nats: create bucket %q: %w", config.Bucket, err)
	}
	existing := stream.CachedInfo().Config
	err = checkSettings(existing)
	switch {
	case err != nil:
	case existing.Replicas < wanted.Replicas:
		err = fmt.Errorf("it has %d replicas, want %d", existing.Replicas, wanted.Replicas)
	case existing.Storage != wanted.Storage:
		err = fmt.Errorf("its storage is %v, want %v", existing.Storage, wanted.Storage)
	}
	if err != nil {
		return fmt.Errorf("nats: %w: bucket %q exists but is unsuitable: %w", lock.ErrRefused, config.Bucket, err)
	}
	return nil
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
		Replicas:          max(c.Replicas, 1),
		Placement:         c.Placement,
		Duplicates:        2 * time.Minute,
		AllowRollup:       true,
		DenyDelete:        true,
		AllowDirect:       true,
		AllowMsgTTL:       true,
	}, nil
}

// checkSettings returns an error, including the fix, if a stream is unsafe for
// locks.
func checkSettings(c jetstream.StreamConfig) error {
	const remedy = "create a dedicated bucket with CreateBucket"
	switch {
	case c.MaxAge > 0:
		return fmt.Errorf("its time to live is %v, after which the server drops holders and fencing tokens; set it to 0 (`nats kv edit`, or %s)", c.MaxAge, remedy)
	case c.MaxMsgsPerSubject < 1:
		return fmt.Errorf("stream %s is not a key-value bucket; %s", c.Name, remedy)
	case c.Mirror != nil:
		return fmt.Errorf("it mirrors %s, and a mirror lags; use the bucket that it mirrors", c.Mirror.Name)
	case len(c.Sources) > 0:
		return fmt.Errorf("it sources from other streams, which ignore revisions; %s", remedy)
	case c.Discard == jetstream.DiscardOld && (c.MaxMsgs > 0 || c.MaxBytes > 0):
		return fmt.Errorf("when full it discards the oldest records; set its discard policy to new, or %s", remedy)
	case c.Retention != jetstream.LimitsPolicy:
		return fmt.Errorf("its retention is %v, so records are removed once consumers have read them; %s", c.Retention, remedy)
	case c.NoAck:
		return fmt.Errorf("it acknowledges no writes; %s", remedy)
	case c.Sealed:
		return fmt.Errorf("it is sealed against writes; %s", remedy)
	case c.SubjectTransform != nil:
		return fmt.Errorf("it has a subject transform; %s", remedy)
	case c.PersistMode == jetstream.AsyncPersistMode:
		return fmt.Errorf("it acknowledges writes before they reach the disk; %s", remedy)
	}
	return nil
}

// warnings reports settings with which a bucket works, but does not survive failures.
func warnings(bucket string, c jetstream.StreamConfig, clustered bool) []string {
	var found []string
	if c.Storage == jetstream.MemoryStorage {
		found = append(found, fmt.Sprintf("bucket %q is in memory, so restarting its servers loses holders and fencing tokens; use a bucket with file storage", bucket))
	}
	if clustered && c.Replicas < 3 {
		found = append(found, fmt.Sprintf("bucket %q has fewer than 3 replicas, so its locks fail with one server of the cluster; run `nats stream edit %s --replicas 3`", bucket, c.Name))
	}
	return found
}
