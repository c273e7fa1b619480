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

// consumers lists the consumers of the test's bucket.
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

func TestWaitersForAKeyShareOneConsumer(t *testing.T) {
	store, js := fresh(t, shared)
	ctx, cancel := context.WithCancel(t.Context())
	var waits []<-chan error
	for i := range 20 {
		key := "k" + strconv.Itoa(i%5)
		waits = append(waits, storetest.Waiting(ctx, store, key, ""))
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
		if err := storetest.Ends(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	if n := consumers(t, js); n < 1 || n > 5 {
		t.Errorf("%d consumers while waits go on", n)
	}
	cancel()
	for i := 4; i < len(waits); i += 5 {
		if err := storetest.Ends(t, waits[i]); !errors.Is(err, context.Canceled) {
			t.Errorf("wait %d, given up: %v", i, err)
		}
	}
}

func TestConsumerGoesAfterTheLastWaiter(t *testing.T) {
	slow.Test(t)
	store, js := fresh(t, shared)
	ctx, cancel := context.WithCancel(t.Context())
	done := storetest.Waiting(ctx, store, "k", "")
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	cancel()
	_ = storetest.Ends(t, done)
	storetest.Eventually(t, "no consumer", func() bool { return consumers(t, js) == 0 })
	again := storetest.Waiting(t.Context(), store, "k", "")
	storetest.Eventually(t, "a consumer again", func() bool { return consumers(t, js) == 1 })
	storetest.Create(t, store, "k")
	if err := storetest.Ends(t, again); err != nil {
		t.Fatal(err)
	}
}

func TestCloseEndsWaitsAndRemovesTheConsumer(t *testing.T) {
	store, js := fresh(t, shared)
	done := storetest.Waiting(t.Context(), store, "k", "")
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	storetest.CloseEndsWaits(t, store, done)
	if n := consumers(t, js); n != 0 {
		t.Errorf("%d consumers after Close", n)
	}
}

// A consumer that an operator removes must not leave its waiters asleep.
func TestLostConsumerEndsWaits(t *testing.T) {
	store, js := fresh(t, shared)
	done := storetest.Waiting(t.Context(), store, "k", "")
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
	if err := storetest.Ends(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Fatal(err)
	}
	again := storetest.Waiting(t.Context(), store, "k", "")
	storetest.Create(t, store, "k")
	if err := storetest.Ends(t, again); err != nil {
		t.Fatal("a wait after the loss:", err)
	}
}

// A paused consumer sends heartbeats and no messages. So looks, from here, one that
// the server forgot to tell of a write.
func TestAWriteThatTheConsumerIsNotSentIsFound(t *testing.T) {
	slow.Test(t)
	store, js := fresh(t, shared)
	revision := storetest.Create(t, store, "k")
	done := storetest.Waiting(t.Context(), store, "k", revision)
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
	if err := storetest.Ends(t, done); err != nil {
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
		done := storetest.Waiting(t.Context(), store, "k", revision)
		storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
		if err := srv.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Ends(t, done); !errors.Is(err, lock.ErrUnavailable) {
			t.Fatal("a wait during a restart:", err)
		}
		storetest.Eventually(t, "a connection", func() bool { return js.Conn().Status() == natsgo.CONNECTED })
		record, err := store.Get(t.Context(), "k")
		if err != nil || record.Revision != revision {
			t.Fatalf("after a restart: %+v, %v; want revision %q", record, err, revision)
		}
		again := storetest.Waiting(t.Context(), store, "k", revision)
		if revision, err = store.CompareAndSwap(t.Context(), "k", revision, []byte("v")); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Ends(t, again); err != nil {
			t.Fatal("a wait after a restart:", err)
		}
	}
}

// Writers go on while the server restarts. Each call must end, and each claim
// must be true: what was acknowledged is there, what was definitely not written
// never shows, and only indefinite writes may go either way.
func TestWritesDuringRestartEndAndTellTheTruth(t *testing.T) {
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

// writeUntil keeps writing key, of which it is the only writer, and checks at
// each step that what it finds is explained by what it was told.
func writeUntil(t *testing.T, stop <-chan struct{}, store *nats.Store, key string) {
	acknowledged, refuted, count := "", map[string]bool{}, 0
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
			continue // the server is away
		case refuted[found]:
			t.Errorf("%s: %q was written, though its error denied it", key, found)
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
			refuted[value] = true
		}
	}
}

func number(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}
