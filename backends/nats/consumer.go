package nats

import (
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
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

const (
	// heartbeatEvery is how often the server tells of an idle consumer.
	heartbeatEvery = time.Second
	// silenceLimit is how long nothing may come before the consumer is given
	// up: two heartbeats may be late by a half.
	silenceLimit = 5 * heartbeatEvery / 2
	// tidyTimeout bounds the removal of the consumer, a courtesy.
	tidyTimeout = time.Second
	// headerLastConsumer is in a heartbeat: how many messages were sent.
	headerLastConsumer = "Nats-Last-Consumer"
	// everyName is the filter for all names of a bucket.
	everyName = ">"
)

var (
	errSilent  = errors.New("the server's consumer fell silent")
	errSkipped = errors.New("the server's consumer skipped a message")
	errForeign = errors.New("a message came from another consumer")
)

// consumer follows the changes of one key, or of all, for the waits of a Store.
// The library's own ordered consumers start anew behind the caller's back, and one
// that has not received anything yet starts from "now", past what it missed. This
// one does not start anew: whatever goes wrong ends its session, and the waits with
// it.
//
// Messages arrive on the goroutine of the library's subscription, which
// unsubscribing stops.
type consumer struct {
	store    *Store
	session  *watch.Session[entry]
	silence  *time.Timer // ends a session that hears nothing
	received uint64      // consumer sequence; used by the subscription alone
	sequence uint64      // the last stream sequence; likewise, once it has started
}

// follow runs a session.
func (s *Store) follow(session *watch.Session[entry]) {
	c := &consumer{store: s, session: session}
	c.silence = time.AfterFunc(silenceLimit+outcome.Timeout, func() { c.fail(errSilent) })
	defer c.silence.Stop()
	status := s.conn.StatusChanged(natsgo.RECONNECTING, natsgo.DISCONNECTED, natsgo.DRAINING_SUBS, natsgo.CLOSED)
	defer s.conn.RemoveStatusListener(status)
	if err := s.status.check(context.Background()); err != nil { // it may have broken before we listened
		c.fail(err)
		return
	}
	tidy, err := c.start()
	if err != nil {
		c.fail(err)
		return
	}
	defer tidy()
	c.silence.Reset(silenceLimit) // from now on the server has to be heard
	session.Ready()
	select {
	case now := <-status:
		c.fail(fmt.Errorf("the connection is %s", now))
	case <-session.Context().Done():
	}
}

// fail ends the session for a reason that may pass.
func (c *consumer) fail(why error) {
	c.session.End(fmt.Errorf("%w: the watch ended: %w", lock.ErrUnavailable, why))
}

// start subscribes and has the server create the consumer, which begins after the
// last message that the stream's leader knows of. It must not begin with "new"
// ones: any server of a cluster may run it, and a follower may know a message
// before the leader answers reads with it.
//
//	follower   7 8     consumer begins with 9
//	leader     7   \___ the waiter reads 7 ___/  8, which nobody is told
func (c *consumer) start() (tidy func(), err error) {
	s := c.store
	ctx, cancel := outcome.Bound(c.session.Context())
	defer cancel()
	filter := c.session.Key()
	if filter == "" {
		filter = everyName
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
	// Nothing may be dropped on this side: what is not read in time is kept.
	if err := subscription.SetPendingLimits(-1, -1); err != nil {
		return nil, errors.Join(err, subscription.Unsubscribe())
	}
	config := consumerConfig(s.stored+filter, deliver, last.sequence+1)
	config.Name = rand.Text() // so that it can be removed even if the reply is not awaited
	tidy = func() { s.tidy(subscription, config.Name) }
	_, err = s.js.CreatePushConsumer(ctx, s.stream, config)
	switch {
	case err == nil:
		return tidy, nil
	case c.session.Context().Err() != nil:
		tidy()
		return nil, outcome.WithCause(ctx, err)
	}
	// The consumer may exist all the same; without its subscription the
	// server removes it.
	return nil, errors.Join(outcome.WithCause(ctx, err), subscription.Unsubscribe())
}

// consumerConfig is an ephemeral push consumer of the writes of subject from a
// sequence on. The server removes it when its subscription has been gone for a
// while.
func consumerConfig(subject, deliver string, from uint64) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{
		Description:       "waiters for locks",
		DeliverSubject:    deliver,
		DeliverPolicy:     jetstream.DeliverByStartSequencePolicy,
		OptStartSeq:       from,
		AckPolicy:         jetstream.AckNonePolicy,
		MaxDeliver:        1,
		FilterSubject:     subject,
		IdleHeartbeat:     heartbeatEvery,
		InactiveThreshold: time.Minute,
		MemoryStorage:     true,
		Replicas:          1,
	}
}

// tidy leaves nothing behind, as far as the connection allows. Its errors are
// of no use to anybody: the server removes an unused consumer by itself.
func (s *Store) tidy(subscription *natsgo.Subscription, consumer string) {
	_ = subscription.Unsubscribe()
	ctx, cancel := context.WithTimeout(context.Background(), tidyTimeout)
	defer cancel()
	if s.status.check(ctx) != nil {
		return
	}
	_ = s.js.DeleteConsumer(ctx, s.stream, consumer)
}

// receive takes what the consumer sends: messages and heartbeats. Both carry
// the consumer's count of messages, so that a gap shows, at the latest with the
// next heartbeat.
func (c *consumer) receive(m *natsgo.Msg) {
	c.silence.Reset(silenceLimit)
	if m.Reply == "" {
		c.heartbeat(m)
		return
	}
	meta, err := m.Metadata()
	if err != nil {
		c.fail(fmt.Errorf("unreadable message: %w", err))
		return
	}
	// Only the server can set the metadata, but any consumer can be pointed at our
	// subject: one of another stream, or one that omits the values.
	if meta.Stream != c.store.stream || m.Header.Get(natsgo.MsgSize) != "" {
		c.fail(errForeign)
		return
	}
	if c.received++; meta.Sequence.Consumer != c.received {
		c.fail(errSkipped)
		return
	}
	if meta.Sequence.Stream <= c.sequence {
		return // a replay
	}
	c.sequence = meta.Sequence.Stream
	c.session.Deliver(strings.TrimPrefix(m.Subject, c.store.stored), entry{
		sequence: meta.Sequence.Stream,
		deleted:  marksDeletion(m.Header),
		value:    m.Data,
	})
}

func (c *consumer) heartbeat(m *natsgo.Msg) {
	if status := m.Header.Get("Status"); status != "100" {
		c.fail(fmt.Errorf("status %s %s", status, m.Header.Get("Description")))
		return
	}
	last := m.Header.Get(headerLastConsumer)
	if sent, err := strconv.ParseUint(last, 10, 64); err == nil && sent != c.received {
		c.fail(errSkipped)
	}
}
