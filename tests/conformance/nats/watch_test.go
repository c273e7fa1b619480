package nats_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed/servers"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// consumers returns the number of consumers of the test's bucket.
func consumers(t *testing.T, js jetstream.JetStream) int {
	t.Helper()
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	info, err := stream.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return info.State.Consumers
}

func TestWaitsShareOneConsumerPerKey(t *testing.T) {
	store, js := fresh(t, shared)
	ctx, cancel := context.WithCancel(t.Context())
	var waits []<-chan error
	for i := range 20 {
		key := "k" + strconv.Itoa(i%5)
		waits = append(waits, storetest.StartWait(ctx, store, key, ""))
	}
	storetest.Eventually(t, "a consumer for each key", func() bool { return consumers(t, js) >= 5 })
	if n := consumers(t, js); n != 5 {
		t.Errorf("%d consumers for 20 waits for 5 keys", n)
	}
	for i := range 4 {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if i%5 == 4 {
			continue
		}
		if err := storetest.Await(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	if n := consumers(t, js); n < 1 || n > 5 {
		t.Errorf("%d consumers with waits pending", n)
	}
	cancel()
	for i := 4; i < len(waits); i += 5 {
		if err := storetest.Await(t, waits[i]); !errors.Is(err, context.Canceled) {
			t.Errorf("wait %d, canceled: %v", i, err)
		}
	}
}

func TestConsumerIsRemovedAfterLastWait(t *testing.T) {
	slow.Test(t)
	store, js := fresh(t, shared)
	ctx, cancel := context.WithCancel(t.Context())
	done := storetest.StartWait(ctx, store, "k", "")
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	cancel()
	_ = storetest.Await(t, done)
	storetest.Eventually(t, "no consumer", func() bool { return consumers(t, js) == 0 })
	again := storetest.StartWait(t.Context(), store, "k", "")
	storetest.Eventually(t, "a consumer again", func() bool { return consumers(t, js) == 1 })
	storetest.Create(t, store, "k")
	if err := storetest.Await(t, again); err != nil {
		t.Fatal(err)
	}
}

func TestCloseEndsWaitsAndRemovesTheConsumer(t *testing.T) {
	store, js := fresh(t, shared)
	done := storetest.StartWait(t.Context(), store, "k", "")
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	storetest.CloseEndsWaits(t, store, done)
	if n := consumers(t, js); n != 0 {
		t.Errorf("%d consumers after Close", n)
	}
}

// Waiters must not hang when an operator deletes their consumer.
func TestLostConsumerEndsWaits(t *testing.T) {
	store, js := fresh(t, shared)
	done := storetest.StartWait(t.Context(), store, "k", "")
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	for name := range stream.ConsumerNames(t.Context()).Name() {
		if err := stream.DeleteConsumer(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Fatal(err)
	}
	again := storetest.StartWait(t.Context(), store, "k", "")
	storetest.Create(t, store, "k")
	if err := storetest.Await(t, again); err != nil {
		t.Fatal("a wait after the loss:", err)
	}
}

// A paused consumer sends heartbeats but no messages, which simulates a server that
// fails to deliver a write.
func TestWaitFindsUndeliveredWrite(t *testing.T) {
	slow.Test(t)
	store, js := fresh(t, shared)
	revision := storetest.Create(t, store, "k")
	done := storetest.StartWait(t.Context(), store, "k", revision)
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	for name := range stream.ConsumerNames(t.Context()).Name() {
		if _, err := stream.PauseConsumer(t.Context(), name, time.Now().Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte("w")); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); err != nil {
		t.Error(err)
	}
}

func TestRestartEndsWaitsAndLaterOnesWork(t *testing.T) {
	srv, err := servers.StartNATS(t.Context(), servers.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Stop()
	store, js := fresh(t, srv)
	revision := storetest.Create(t, store, "k")
	for range 3 {
		done := storetest.StartWait(t.Context(), store, "k", revision)
		storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
		if err := srv.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
			t.Fatal("a wait during a restart:", err)
		}
		storetest.Eventually(t, "a connection", func() bool { return js.Conn().Status() == natsgo.CONNECTED })
		record, err := store.Get(t.Context(), "k")
		if err != nil || record.Revision != revision {
			t.Fatalf("after a restart: %+v, %v; want revision %q", record, err, revision)
		}
		again := storetest.StartWait(t.Context(), store, "k", revision)
		if revision, err = store.CompareAndSwap(t.Context(), "k", revision, []byte("v")); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Await(t, again); err != nil {
			t.Fatal("a wait after a restart:", err)
		}
	}
}

// Writers keep going while the server restarts. Every call must return,
// acknowledged writes must survive, and writes with a definite error must never
// appear.
func TestRestartKeepsWriteOutcomesAccurate(t *testing.T) {
	slow.Test(t)
	srv, err := servers.StartNATS(t.Context(), servers.NATSConfig{SyncAlways: true})
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Stop()
	_, js := fresh(t, srv)
	var writers sync.WaitGroup
	stop := make(chan struct{})
	for i := range 4 {
		store := open(t, connect(t, srv))
		writers.Go(func() { writeUntil(t, stop, store, "k"+strconv.Itoa(i)) })
	}
	for range 3 {
		if err := srv.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		storetest.Eventually(t, "a connection", func() bool { return js.Conn().Status() == natsgo.CONNECTED })
	}
	close(stop)
	writers.Wait()
}

// writeUntil writes key repeatedly as its only writer, and checks that each read is
// consistent with the results of earlier writes.
func writeUntil(t *testing.T, stop <-chan struct{}, store *nats.Store, key string) {
	acknowledged, rejected, count := "", map[string]bool{}, 0
	for {
		select {
		case <-stop:
			return
		default:
		}
		record, err := store.Get(t.Context(), key)
		found := string(record.Value)
		switch {
		case err != nil && !errors.Is(err, lock.ErrNotFound):
			continue // the server is down
		case rejected[found]:
			t.Errorf("%s: %q was written despite a definite error", key, found)
			return
		case found != acknowledged && number(found) < number(acknowledged):
			t.Errorf("%s: %q was acknowledged, %q was found", key, acknowledged, found)
			return
		}
		count++
		value := strconv.Itoa(count)
		ctx, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
		_, err = store.CompareAndSwap(ctx, key, record.Revision, []byte(value))
		cancel()
		switch {
		case err == nil:
			acknowledged = value
		case lock.Definite(err):
			rejected[value] = true
		}
	}
}

func number(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}
