package redis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
)

const (
	// pingInterval is how long the subscription may be idle before a ping.
	pingInterval = time.Second
	// pingTimeout is how long the server has to respond to a ping.
	pingTimeout = 5 * time.Second / 2
)

var errResubscribed = errors.New("the connection broke, and messages were lost")

// runWatch runs feed, and waits only briefly for it once the session has ended. Nothing
// interrupts the client during the handshake of a subscription's connection, so feed
// may go on until the client's ReadTimeout.
func (s *Store) runWatch(session *watch.Session[version.Version]) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.feed(session)
	}()
	<-session.Context().Done()
	select {
	case <-done:
	case <-time.After(outcome.CloseTimeout):
	}
}

// feed feeds session from a subscription. Any error ends the session and its waits,
// because the client would resubscribe without reporting the missed messages.
func (s *Store) feed(session *watch.Session[version.Version]) {
	ctx := session.Context()
	subscription := s.client.Subscribe(ctx)
	// The client ignores the context while it reads.
	stop := context.AfterFunc(ctx, func() { _ = subscription.Close() })
	defer func() {
		if stop() {
			_ = subscription.Close()
		}
	}()
	err := subscribe(ctx, subscription, s.channel)
	if err == nil {
		session.Ready()
	}
	for err == nil && ctx.Err() == nil {
		err = receive(session, subscription)
	}
	if err != nil {
		session.Fail(err)
	}
}

// subscribe returns once the server has confirmed the subscription.
func subscribe(ctx context.Context, subscription *redis.PubSub, channel string) error {
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	if err := subscription.Subscribe(ctx, channel); err != nil {
		return outcome.WithCause(ctx, err)
	}
	message, err := subscription.ReceiveTimeout(ctx, outcome.Timeout)
	if err != nil {
		return outcome.WithCause(ctx, err)
	}
	if _, ok := message.(*redis.Subscription); !ok {
		return fmt.Errorf("malformed reply: %v", message)
	}
	return nil
}

// receive delivers the next message, or pings the server if none arrives.
func receive(session *watch.Session[version.Version], subscription *redis.PubSub) error {
	message, err := subscription.ReceiveTimeout(session.Context(), pingInterval)
	if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
		if err := subscription.Ping(session.Context()); err != nil {
			return err
		}
		message, err = subscription.ReceiveTimeout(session.Context(), pingTimeout)
	}
	if err != nil {
		return err
	}
	switch message := message.(type) {
	case *redis.Message:
		version.Deliver(session, message.Payload)
	case *redis.Subscription:
		return errResubscribed
	}
	return nil
}
