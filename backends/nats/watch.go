package nats

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

// maxKeyConsumers limits the single-key consumers of a Store. Each has a heartbeat
// every second, so at some point it is cheaper to receive every write. The number
// is a guess and affects only load.
const maxKeyConsumers = 64

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the key
// does not exist. If ctx is done first, it returns the context's cause.
//
// All waits for one key share a server-side consumer of that key; beyond 64 keys,
// they share one consumer of the whole bucket. If the connection breaks, or the
// consumer is lost or skips a message, its waits fail with [lock.ErrUnavailable];
// the caller should then read the record and wait again. A lost consumer is
// detected within 2.5 seconds. A wait reads the key after 5 seconds without a
// message, in case the server did not send a change. After Close, waits fail with
// [lock.ErrRefused].
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	e, err := s.wait(ctx, key, after)
	record := e.record()
	record.Value = bytes.Clone(record.Value) // other waits return the same entry
	return s.place.Read("wait", key, record, err)
}

func (s *Store) wait(ctx context.Context, key string, after lock.Revision) (entry, error) {
	name, err := s.prepare(ctx, key)
	if err != nil {
		return entry{}, err
	}
	if after != "" {
		if _, err := version.ParseNumber[uint64](after); err != nil {
			return entry{}, err
		}
	}
	return s.watch.Wait(ctx, watch.Wait[entry]{
		Key:     name,
		After:   after,
		Differs: func(e entry) bool { return e.revision() != after },
		Read:    func(ctx context.Context) (entry, error) { return s.last(ctx, name) },
		Newer: func(e, than entry) bool {
			// Sequence 0 means that the key has no message. If the caller has seen a revision,
			// the key was deleted since and its marker has expired. The marker's sequence is
			// unknown, so no event can be called newer.
			return e.sequence > than.sequence && (than.sequence > 0 || after == "")
		},
	})
}

const (
	// heartbeatInterval is the consumer's idle heartbeat interval.
	heartbeatInterval = time.Second
	// idleTimeout is how long the consumer may be silent before the session fails:
	// two heartbeat intervals and half of one as slack.
	idleTimeout = 5 * heartbeatInterval / 2
	// cleanupTimeout limits the best-effort deletion of the consumer.
	cleanupTimeout = time.Second
	// headerLastConsumer is the heartbeat header with the number of messages sent.
	headerLastConsumer = "Nats-Last-Consumer"
	// allKeys is the subject filter for all keys of a bucket.
	allKeys = ">"
)

var (
	errUnresponsive = errors.New("the server's consumer stopped sending heartbeats")
	errSkipped      = errors.New("the server's consumer skipped a message")
	errForeign      = errors.New("a message came from another consumer")
)

// consumer receives the changes of one key, or of all keys, for the waits of a
// Store. The library's ordered consumers restart silently, and one that has
// received nothing yet restarts from "now" and misses changes. This consumer never
// restarts: any error ends its session and the waits.
//
// Messages arrive on the subscription's goroutine, which stops on unsubscribe.
type consumer struct {
	store    *Store
	session  *watch.Session[entry]
	idle     *time.Timer // ends the session after idleTimeout
	received uint64      // consumer sequence; accessed only by the subscription's goroutine
	sequence uint64      // last stream sequence; likewise, once subscribed
}

// runWatch feeds session from a consumer.
func (s *Store) runWatch(session *watch.Session[entry]) {
	c := &consumer{store: s, session: session}
	c.idle = time.AfterFunc(idleTimeout+outcome.Timeout, func() { c.session.Fail(errUnresponsive) })
	defer c.idle.Stop()
	status := s.conn.StatusChanged(natsgo.RECONNECTING, natsgo.DISCONNECTED, natsgo.DRAINING_SUBS, natsgo.CLOSED)
	defer s.conn.RemoveStatusListener(status)
	if err := s.status.check(context.Background()); err != nil { // it may have broken before the listener was added
		c.session.Fail(err)
		return
	}
	cleanup, err := c.start()
	if err != nil {
		c.session.Fail(err)
		return
	}
	defer cleanup()
	c.idle.Reset(idleTimeout) // heartbeats are due from now on
	session.Ready()
	select {
	case now := <-status:
		c.session.Fail(fmt.Errorf("the connection is %s", now))
	case <-session.Context().Done():
	}
}

// start subscribes and creates the consumer, starting after the last message known
// to the stream leader. It must not use DeliverNew: any server of a cluster may
// host the consumer, and a follower may have a message before the leader serves it
// to reads.
//
//	follower   7 8     consumer begins with 9
//	leader     7   \___ the waiter reads 7 ___/  8, which is never delivered
func (c *consumer) start() (cleanup func(), err error) {
	s := c.store
	ctx, cancel := outcome.WithDefaultTimeout(c.session.Context())
	defer cancel()
	filter := c.session.Key()
	if filter == "" {
		filter = allKeys
	}
	last, err := s.last(ctx, filter)
	if err != nil {
		return nil, err
	}
	if c.session.Key() != "" {
		c.session.Deliver(filter, last)
	}
	c.sequence = last.sequence
	deliver := s.conn.NewInbox()
	subscription, err := s.conn.Subscribe(deliver, c.receive)
	if err != nil {
		return nil, err
	}
	// Buffer without limit, so that the client drops no message.
	if err := subscription.SetPendingLimits(-1, -1); err != nil {
		return nil, errors.Join(err, subscription.Unsubscribe())
	}
	config := consumerConfig(s.stored+filter, deliver, last.sequence+1)
	config.Name = rand.Text() // so that it can be deleted even without the create's reply
	cleanup = func() { s.removeConsumer(subscription, config.Name) }
	_, err = s.js.CreatePushConsumer(ctx, s.stream, config)
	switch {
	case err == nil:
		return cleanup, nil
	case c.session.Context().Err() != nil:
		cleanup()
		return nil, outcome.WithCause(ctx, err)
	}
	// The consumer may exist anyway. The server deletes it once it has no subscriber.
	return nil, errors.Join(outcome.WithCause(ctx, err), subscription.Unsubscribe())
}

// consumerConfig returns the configuration of an ephemeral push consumer of
// subject, starting at sequence from. The server deletes it after a minute without
// a subscriber.
func consumerConfig(subject, deliver string, from uint64) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{
		Description:       "waiters for locks",
		DeliverSubject:    deliver,
		DeliverPolicy:     jetstream.DeliverByStartSequencePolicy,
		OptStartSeq:       from,
		AckPolicy:         jetstream.AckNonePolicy,
		MaxDeliver:        1,
		FilterSubject:     subject,
		IdleHeartbeat:     heartbeatInterval,
		InactiveThreshold: time.Minute,
		MemoryStorage:     true,
		Replicas:          1,
	}
}

// removeConsumer unsubscribes and deletes the consumer. It ignores errors, because
// the server eventually deletes an unused consumer.
func (s *Store) removeConsumer(subscription *natsgo.Subscription, consumer string) {
	_ = subscription.Unsubscribe()
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	if s.status.check(ctx) != nil {
		return
	}
	_ = s.js.DeleteConsumer(ctx, s.stream, consumer)
}

// receive handles messages and heartbeats. Both carry the consumer sequence, so a
// gap is detected by the next heartbeat at the latest.
func (c *consumer) receive(m *natsgo.Msg) {
	c.idle.Reset(idleTimeout)
	if m.Reply == "" {
		c.heartbeat(m)
		return
	}
	meta, err := m.Metadata()
	if err != nil {
		c.session.Fail(fmt.Errorf("malformed message: %w", err))
		return
	}
	// Only the server can set the metadata, but any consumer can be pointed at our
	// subject: one of another stream, or one that omits the values.
	if meta.Stream != c.store.stream || m.Header.Get(natsgo.MsgSize) != "" {
		c.session.Fail(errForeign)
		return
	}
	c.received++
	if meta.Sequence.Consumer != c.received {
		c.session.Fail(errSkipped)
		return
	}
	if meta.Sequence.Stream <= c.sequence {
		return // a replay
	}
	c.sequence = meta.Sequence.Stream
	c.session.Deliver(strings.TrimPrefix(m.Subject, c.store.stored), entry{
		sequence: meta.Sequence.Stream,
		deleted:  isDeleteMarker(m.Header),
		value:    m.Data,
	})
}

func (c *consumer) heartbeat(m *natsgo.Msg) {
	if status := m.Header.Get(headerStatus); status != "100" {
		c.session.Fail(fmt.Errorf("status %s %s", status, m.Header.Get("Description")))
		return
	}
	last := m.Header.Get(headerLastConsumer)
	if sent, err := strconv.ParseUint(last, 10, 64); err == nil && sent != c.received {
		c.session.Fail(errSkipped)
	}
}
