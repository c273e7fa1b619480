package nats_test

import (
	"context"
	"sync"
	"testing"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// deliverySubject waits for the consumer of the test's bucket and returns its
// delivery subject. Anyone who may list consumers can learn it.
func deliverySubject(t *testing.T, js jetstream.JetStream) string {
	t.Helper()
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	var subject string
	for info := range stream.ListConsumers(t.Context()).Info() {
		subject = info.Config.DeliverSubject
	}
	return subject
}

// The server rejects a client's message that imitates a consumer's.
func TestForgedPublishIsIgnored(t *testing.T) {
	store, js := fresh(t, shared)
	forger := connect(t, shared, natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {})).Conn()
	storetest.IgnoresForgery(t, store, "k", storetest.Create(t, store, "k"), sync.OnceFunc(func() {
		reply := "$JS.ACK.KV_" + bucketName(t) + ".c.1.999.1.1.0@$KV." + bucketName(t) + ".k"
		if err := forger.PublishRequest(deliverySubject(t, js), reply, []byte("forged")); err != nil {
			t.Fatal(err)
		}
	}))
}

// The owner of any stream can give its messages the subject of a record, and have
// the server deliver them anywhere.
func TestForgedStreamIsIgnored(t *testing.T) {
	store, js := fresh(t, shared)
	_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "forged", Subjects: []string{"forged"}, FirstSeq: 999, Storage: jetstream.MemoryStorage,
		SubjectTransform: &jetstream.SubjectTransformConfig{Source: "forged", Destination: "$KV." + bucketName(t) + ".k"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = js.DeleteStream(context.Background(), "forged") })
	if _, err := js.Publish(t.Context(), "forged", []byte("forged")); err != nil {
		t.Fatal(err)
	}
	storetest.IgnoresForgery(t, store, "k", storetest.Create(t, store, "k"), sync.OnceFunc(func() {
		if _, err := js.CreatePushConsumer(t.Context(), "forged", jetstream.ConsumerConfig{DeliverSubject: deliverySubject(t, js)}); err != nil {
			t.Fatal(err)
		}
	}))
}

// A reader of the bucket can have the server deliver old versions again.
func TestForgedReplayIsIgnored(t *testing.T) {
	store, js := fresh(t, shared)
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	config := stream.CachedInfo().Config
	config.MaxMsgsPerSubject = 2
	if _, err := js.UpdateStream(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	revision, err := store.CompareAndSwap(t.Context(), "k", storetest.Create(t, store, "k"), []byte("new"))
	if err != nil {
		t.Fatal(err)
	}
	storetest.IgnoresForgery(t, store, "k", revision, sync.OnceFunc(func() {
		replay := jetstream.ConsumerConfig{DeliverSubject: deliverySubject(t, js), MaxAckPending: 1}
		if _, err := stream.CreatePushConsumer(t.Context(), replay); err != nil {
			t.Fatal(err)
		}
	}))
}
