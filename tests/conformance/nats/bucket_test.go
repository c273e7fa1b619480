package nats_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestOpenRefusesMissingBucket(t *testing.T) {
	_, err := nats.Open(t.Context(), connect(t, shared), nats.Config{Bucket: "nowhere"})
	if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), `"nowhere"`) || !strings.Contains(err.Error(), "CreateBucket") {
		t.Fatal(err)
	}
	if _, err := nats.Open(t.Context(), connect(t, shared), nats.Config{}); !errors.Is(err, lock.ErrRefused) {
		t.Fatal(err)
	}
	if _, err := nats.Open(t.Context(), connect(t, shared), nats.Config{Bucket: "a.b"}); !errors.Is(err, lock.ErrRefused) {
		t.Fatal(err)
	}
}

func TestCreateBucketAcceptsExisting(t *testing.T) {
	js := connect(t, shared)
	config := nats.BucketConfig{Bucket: bucketName(t), Description: "locks"}
	for range 2 {
		if err := nats.CreateBucket(t.Context(), js, config); err != nil {
			t.Fatal(err)
		}
	}
	kv, err := js.KeyValue(t.Context(), config.Bucket)
	if err != nil {
		t.Fatal(err)
	}
	status, err := kv.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if status.History() != 1 || status.TTL() != 0 {
		t.Errorf("history %d, time to live %v", status.History(), status.TTL())
	}
	stream, err := js.Stream(t.Context(), "KV_"+config.Bucket)
	if err != nil {
		t.Fatal(err)
	}
	if c := stream.CachedInfo().Config; !c.AllowDirect || !c.AllowMsgTTL || c.Storage != jetstream.FileStorage || c.Description != "locks" {
		t.Errorf("created with %+v", c)
	}
}

func TestCreateBucketRefusesInvalidConfig(t *testing.T) {
	js := connect(t, shared)
	for _, config := range []nats.BucketConfig{{}, {Bucket: "a b"}, {Bucket: "a/b"}, {Bucket: "b", Replicas: 6}, {Bucket: "b", Replicas: -1}} {
		if err := nats.CreateBucket(t.Context(), js, config); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("%+v: %v", config, err)
		}
	}
}

// Open and CreateBucket name the setting. AllowUnsafe accepts a risk, but no bucket in
// which locks cannot work.
func TestUnsafeBucketsAreRefused(t *testing.T) {
	js := connect(t, shared)
	type config = jetstream.StreamConfig
	for name, c := range map[string]struct {
		change func(*config)
		risk   bool
		says   string
	}{
		"ttl":       {func(c *config) { c.MaxAge = time.Minute }, true, "time to live is 1m0s"},
		"evicting":  {func(c *config) { c.Discard, c.MaxMsgs = jetstream.DiscardOld, 100 }, true, "discards the oldest"},
		"async":     {func(c *config) { c.PersistMode = jetstream.AsyncPersistMode }, true, "before they reach the disk"},
		"memory":    {func(c *config) { c.Storage = jetstream.MemoryStorage }, true, "--storage file"},
		"stream":    {func(c *config) { c.MaxMsgsPerSubject = -1 }, false, "not a key-value bucket"},
		"silent":    {func(c *config) { c.NoAck = true }, false, "acknowledges no writes"},
		"consuming": {func(c *config) { c.Retention = jetstream.InterestPolicy }, false, "retention"},
		"once":      {func(c *config) { c.DiscardNewPerSubject = true }, false, "history is full"},
	} {
		t.Run(name, func(t *testing.T) {
			dropAfter(t, js)
			bucket := bucketName(t)
			stream := config{Name: "KV_" + bucket, Subjects: []string{"$KV." + bucket + ".>"}, MaxMsgsPerSubject: 1, Discard: jetstream.DiscardNew}
			c.change(&stream)
			_, err := js.CreateStream(t.Context(), stream)
			storetest.Must(t, err)
			_, openErr := nats.Open(t.Context(), js, nats.Config{Bucket: bucket})
			for _, err := range []error{openErr, nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: bucket})} {
				wantRefusal(t, err, c.says, bucket)
				if errors.Is(err, lock.ErrUnsafe) != c.risk {
					t.Errorf("ErrUnsafe must be %t: %v", c.risk, err)
				}
			}
			if c.risk {
				storetest.WantWarnings(t, opening(t, js, nats.Config{Bucket: bucket, AllowUnsafe: true}), c.says)
				return
			}
			_, err = nats.Open(t.Context(), js, nats.Config{Bucket: bucket, AllowUnsafe: true})
			wantRefusal(t, err, c.says)
		})
	}
}

// wantRefusal checks that err is a refusal that has each of the phrases.
func wantRefusal(t *testing.T, err error, phrases ...string) {
	t.Helper()
	if !errors.Is(err, lock.ErrRefused) || errors.Is(err, lock.ErrUnreachable) {
		t.Fatalf("want a refusal, got %v", err)
	}
	for _, phrase := range phrases {
		if !strings.Contains(err.Error(), phrase) {
			t.Errorf("want %q, got %v", phrase, err)
		}
	}
}

func TestCreateBucketRefusesOtherStorage(t *testing.T) {
	js := connect(t, shared)
	bucket := bucketName(t)
	if err := nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: bucket, Storage: jetstream.MemoryStorage}); err != nil {
		t.Fatal(err)
	}
	if err := nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: bucket}); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "storage") {
		t.Fatal(err)
	}
}
