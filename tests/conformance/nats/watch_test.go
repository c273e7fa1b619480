package nats_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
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
	t.Parallel()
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
	srv, err := local.StartNATS(t.Context(), local.NATSConfig{})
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
	srv, err := local.StartNATS(t.Context(), local.NATSConfig{SyncAlways: true})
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

// delivered returns how many messages the server has sent to the consumers of the
// test's bucket.
func delivered(t *testing.T, js jetstream.JetStream) (messages uint64) {
	t.Helper()
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	list := stream.ListConsumers(t.Context())
	for info := range list.Info() {
		messages += info.Delivered.Consumer
	}
	if err := list.Err(); err != nil {
		t.Fatal(err)
	}
	return messages
}

func TestWaitReceivesOnlyItsKey(t *testing.T) {
	store, js := fresh(t, shared)
	mine, sibling := storetest.Create(t, store, "mine"), storetest.Create(t, store, "mine.too")
	done := storetest.StartWait(t.Context(), store, "mine", mine)
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	for i := range 200 {
		storetest.Create(t, store, "other"+strconv.Itoa(i))
	}
	if _, err := store.CompareAndSwap(t.Context(), "mine.too", sibling, []byte("v")); err != nil {
		t.Fatal(err)
	}
	if n := delivered(t, js); n != 0 {
		t.Errorf("%d messages for 201 writes of other keys", n)
	}
	if _, err := store.CompareAndSwap(t.Context(), "mine", mine, []byte("v")); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); err != nil {
		t.Fatal(err)
	}
	storetest.Eventually(t, "a delivery", func() bool { return delivered(t, js) > 0 })
	if n := delivered(t, js); n != 1 {
		t.Errorf("%d messages for one write", n)
	}
}

func TestWaitsOnManyKeysLimitConsumers(t *testing.T) {
	slow.Test(t)
	const keys, most = 200, 64 + 1
	store, js := fresh(t, shared)
	revisions := make([]lock.Revision, keys)
	for i := range revisions {
		revisions[i] = storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for round := range 2 {
		var waits []<-chan error
		for i, revision := range revisions {
			waits = append(waits, storetest.StartWait(t.Context(), store, "k"+strconv.Itoa(i), revision))
		}
		storetest.Eventually(t, "all the consumers", func() bool { return consumers(t, js) >= most })
		if n := consumers(t, js); n != most {
			t.Errorf("round %d: %d consumers for %d keys", round, n, keys)
		}
		for i := range revisions {
			var err error
			if revisions[i], err = store.CompareAndSwap(t.Context(), "k"+strconv.Itoa(i), revisions[i], []byte("v")); err != nil {
				t.Fatal(err)
			}
		}
		for i, done := range waits {
			if err := storetest.Await(t, done); err != nil {
				t.Errorf("round %d: wait %d: %v", round, i, err)
			}
		}
	}
	storetest.Eventually(t, "no consumer", func() bool { return consumers(t, js) == 0 })
}

// The key is part of the subject of the request that creates the consumer.
func TestWaitOnLongestKey(t *testing.T) {
	store, js := fresh(t, shared)
	key := strings.Repeat(" ", 1024) // each takes three bytes there
	revision := storetest.Create(t, store, key)
	done := storetest.StartWait(t.Context(), store, key, revision)
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	if err := store.Delete(t.Context(), key, revision); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
}

// A restart ends the waits of every key and leaves no consumer behind.
func TestRestartEndsWaitsOnAllKeys(t *testing.T) {
	srv, err := local.StartNATS(t.Context(), local.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Stop()
	store, js := fresh(t, srv)
	for range 2 {
		var waits []<-chan error
		for i := range 100 {
			waits = append(waits, storetest.StartWait(t.Context(), store, "k"+strconv.Itoa(i), ""))
		}
		storetest.Eventually(t, "consumers", func() bool { return consumers(t, js) == 65 })
		if err := srv.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, done := range waits {
			if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
				t.Fatalf("wait %d during a restart: %v", i, err)
			}
		}
		storetest.Eventually(t, "a connection", js.Conn().IsConnected)
	}
}

// BenchmarkWriteWithOtherWaiters writes a key that has no waiter while other
// clients each wait for a different key.
func BenchmarkWriteWithOtherWaiters(b *testing.B) {
	for _, clients := range []int{0, 100, 300} {
		b.Run(strconv.Itoa(clients), func(b *testing.B) { writeWithOtherWaiters(b, clients) })
	}
}

func writeWithOtherWaiters(b *testing.B, clients int) {
	ctx, cancel := context.WithCancel(b.Context())
	connection := func() (jetstream.JetStream, func()) {
		conn, err := shared.Connect("benchmark")
		if err != nil {
			b.Fatal(err)
		}
		js, err := jetstream.New(conn)
		if err != nil {
			b.Fatal(err)
		}
		return js, conn.Close
	}
	js, closeConn := connection()
	defer closeConn()
	bucket := "beside" + strconv.Itoa(clients)
	if err := nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: bucket}); err != nil {
		b.Fatal(err)
	}
	store, err := nats.Open(ctx, js, nats.Config{Bucket: bucket})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = js.DeleteKeyValue(context.Background(), bucket) }()
	defer store.Close()
	received := make([]func() uint64, 0, clients)
	for i := range clients {
		js, closeConn := connection()
		defer closeConn()
		waiter, err := nats.Open(ctx, js, nats.Config{Bucket: bucket})
		if err != nil {
			b.Fatal(err)
		}
		defer waiter.Close()
		done := storetest.StartWait(ctx, waiter, "waited"+strconv.Itoa(i), "")
		defer func() {
			if err := <-done; err == nil {
				b.Error("a wait for an unchanged key returned no error")
			}
		}()
		received = append(received, func() uint64 { return js.Conn().Stats().InMsgs })
	}
	defer cancel()
	total := func() (sum uint64) {
		for _, f := range received {
			sum += f()
		}
		return sum
	}
	stream, err := js.Stream(ctx, "KV_"+bucket)
	if err != nil {
		b.Fatal(err)
	}
	for {
		info, err := stream.Info(ctx)
		if err != nil {
			b.Fatal(err)
		}
		if info.State.Consumers >= clients {
			break
		}
	}
	var revision lock.Revision
	before := total()
	for b.Loop() {
		if revision, err = store.CompareAndSwap(ctx, "k", revision, []byte("v")); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(total()-before)/float64(b.N), "messages/write")
}
