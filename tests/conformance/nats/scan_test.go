package nats_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// edit changes the settings of the test's bucket, and returns its stream.
func edit(t *testing.T, js jetstream.JetStream, change func(*jetstream.StreamConfig)) jetstream.Stream {
	t.Helper()
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	storetest.Must(t, err)
	config := stream.CachedInfo().Config
	change(&config)
	stream, err = js.UpdateStream(t.Context(), config)
	storetest.Must(t, err)
	return stream
}

func TestScanNeedsMarkersThatExpire(t *testing.T) {
	js := connect(t, shared)
	_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: bucketName(t)})
	storetest.Must(t, err)
	if err := open(t, js).CanScan(); err == nil || !strings.Contains(err.Error(), bucketName(t)+" --allow-msg-ttl") {
		t.Error("before the edit:", err)
	}
	edit(t, js, func(c *jetstream.StreamConfig) { c.AllowMsgTTL = true })
	storetest.Must(t, open(t, js).CanScan())
}

func TestScanRequests(t *testing.T) {
	store, js := fresh(t, shared)
	var keys int
	for _, c := range []struct{ keys, requests int }{{0, 1}, {1, 2}, {64, 2}, {1024, 2}, {1025, 1 + 1025}} {
		for ; keys < c.keys; keys++ {
			storetest.Create(t, store, "dir/"+strconv.Itoa(keys))
		}
		before := js.Conn().Stats().OutMsgs
		records, err := store.Scan(t.Context(), "dir/")
		if requests := int(js.Conn().Stats().OutMsgs - before); err != nil || len(records) != keys || requests != c.requests {
			t.Errorf("%d keys: got %d in %d requests, %v; want %d requests", keys, len(records), requests, err, c.requests)
		}
	}
}

// The test answers the direct get in the place of a replica. The leader is at sequence 3.
func TestScanDistrustsDirectGet(t *testing.T) {
	for name, c := range map[string]struct {
		mirror         bool
		sequence, upTo string
		want           string
	}{
		"current": {sequence: "3", upTo: "3", want: "replica"},
		"behind":  {sequence: "2", upTo: "2", want: "leader"},
		"ahead":   {sequence: "4", upTo: "4", want: "leader"},
		"mirror":  {mirror: true, sequence: "3", upTo: "3", want: "leader"},
		"error":   {sequence: "3", want: "leader"},
	} {
		t.Run(name, func(t *testing.T) {
			store, js := fresh(t, shared)
			storetest.Create(t, store, "dir/a")
			_, err := store.CompareAndSwap(t.Context(), "dir/b", storetest.Create(t, store, "dir/b"), []byte("leader"))
			storetest.Must(t, err)
			stream := edit(t, js, func(c *jetstream.StreamConfig) { c.AllowDirect = false }).CachedInfo().Config.Name
			from := stream
			if c.mirror {
				from = "KV_mirror"
			}
			_, err = js.Conn().Subscribe("$JS.API.DIRECT.GET."+stream, func(m *natsgo.Msg) {
				_ = m.RespondMsg(&natsgo.Msg{Data: []byte("replica"), Header: natsgo.Header{
					"Nats-Stream": {from}, "Nats-Subject": {"$KV." + bucketName(t) + ".dir.b"}, "Nats-Sequence": {c.sequence},
				}})
				_ = m.RespondMsg(&natsgo.Msg{Header: natsgo.Header{"Status": {"204"}, "Nats-UpTo-Sequence": {c.upTo}}})
			})
			storetest.Must(t, err)
			if records, err := store.Scan(t.Context(), "dir/"); err != nil || len(records) != 2 || string(records["dir/b"].Value) != c.want {
				t.Errorf("got %q, %v; want the value of the %s", records, err, c.want)
			}
		})
	}
}

// The bucket has a history, from which no version may return.
func TestDeletedKeysLeaveNothing(t *testing.T) {
	slow.Test(t)
	store, js := fresh(t, shared)
	stream := edit(t, js, func(c *jetstream.StreamConfig) { c.MaxMsgsPerSubject = 5 })
	for i := range 20 {
		key := fmt.Sprint("dir/", i)
		storetest.Must(t, store.Delete(t.Context(), key, storetest.Create(t, store, key)))
	}
	storetest.Eventually(t, "an empty stream", func() bool {
		info, err := stream.Info(t.Context())
		return err == nil && info.State.Msgs == 0 && info.State.NumSubjects == 0
	})
}

// The consumer is paused, so the marker expires without having been delivered.
func TestWaitFindsDeleteAfterMarkerExpired(t *testing.T) {
	slow.Test(t)
	store, js := fresh(t, shared)
	revision := storetest.Create(t, store, "dir/k")
	done := storetest.StartWait(t.Context(), store, "dir/k", revision)
	storetest.Eventually(t, "a consumer", func() bool { return consumers(t, js) == 1 })
	stream, err := js.Stream(t.Context(), "KV_"+bucketName(t))
	storetest.Must(t, err)
	for name := range stream.ConsumerNames(t.Context()).Name() {
		_, err := stream.PauseConsumer(t.Context(), name, time.Now().Add(time.Hour))
		storetest.Must(t, err)
	}
	storetest.Must(t, store.Delete(t.Context(), "dir/k", revision))
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
}

// A follower that knows of no leader answers a request for the stream's state by itself.
func TestScanFailsWithoutLeader(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	c, stores := cluster(t)
	storetest.Create(t, stores[0], "dir/k")
	storetest.Must(t, errors.Join(c.ShutdownServer("lockproof-1"), c.ShutdownServer("lockproof-2")))
	storetest.Eventually(t, "a follower's answer", func() bool {
		_, err := stores[0].(*nats.Store).Scan(t.Context(), "dir/")
		return errors.Is(err, lock.ErrUnavailable) && strings.Contains(err.Error(), "no leader")
	})
}
