package races

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/locktest/subject"
)

// A bug is a mistake that the lock can be told to make.
type bug string

const (
	noBug bug = "none"
	// adoptsRecord takes any record for its own when it has to look up its revision.
	adoptsRecord bug = "adopts-record"
	// abandonsRenewal releases without waiting for the answer to a renewal.
	abandonsRenewal bug = "abandons-renewal"
)

// A client takes locks in a bucket whose keys expire after the ttl.
type client struct {
	subject.Settings
	bug    bug
	conn   *nats.Conn
	bucket jetstream.KeyValue
}

func connect(address, bucket string, settings subject.Settings, b bug) (*client, error) {
	conn, err := nats.Connect(address, nats.MaxReconnects(-1), nats.ReconnectWait(settings.PollEvery))
	if err != nil {
		return nil, err
	}
	c := &client{Settings: settings, bug: b, conn: conn}
	js, err := jetstream.New(conn)
	if err == nil {
		c.bucket, err = js.KeyValue(context.Background(), bucket)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// Acquire polls until it has created the key.
func (c *client) Acquire(ctx context.Context, key string, o subject.Options) (subject.Lease, error) {
	for {
		l, err := c.try(ctx, key)
		if err == nil {
			return l, nil
		} else if o.Try {
			return nil, err
		}
		select {
		case <-time.After(c.PollEvery):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (c *client) try(ctx context.Context, key string) (*lease, error) {
	ctx, cancel := context.WithTimeout(ctx, c.RequestTimeout)
	defer cancel()
	l := &lease{client: c, key: key, owner: rand.Text(), turn: make(chan struct{}, 1)}
	var lose context.CancelFunc
	l.lost, lose = context.WithCancel(context.Background())
	l.wanted, l.giveUp = context.WithCancel(l.lost)
	l.watchdog = time.AfterFunc(c.term(), lose)
	var err error
	if l.revision, err = c.bucket.Create(ctx, key, []byte(l.owner)); err != nil {
		l.watchdog.Stop()
		if errors.Is(err, jetstream.ErrKeyExists) {
			return nil, &subject.HeldError{Name: key}
		}
		return nil, err
	}
	l.turn <- struct{}{}
	go l.keep()
	return l, nil
}

// term is how long a holder trusts a write, from before it was sent.
func (c *client) term() time.Duration { return c.TTL - c.TTL/8 }

// A lease is a key that its holder rewrites until it gives the key up.
type lease struct {
	*client
	key, owner string
	// lost ends when the watchdog fires. wanted also ends with a release.
	lost, wanted context.Context
	giveUp       context.CancelFunc
	watchdog     *time.Timer
	// turn is full while a goroutine uses revision, which is 0 after a write with an unknown outcome.
	turn     chan struct{}
	revision uint64
}

func (l *lease) Token() uint64                     { return 0 }
func (l *lease) ValidUntil() (time.Duration, bool) { return 0, false }
func (l *lease) Lost() context.Context             { return l.lost }

// keep renews the lease while it is wanted, and then ends its turn.
func (l *lease) keep() {
	defer func() { <-l.turn }()
	ctx := l.lost
	if l.bug == abandonsRenewal {
		ctx = l.wanted
	}
	for {
		select {
		case <-time.After(l.RenewEvery):
		case <-l.wanted.Done():
			return
		}
		until := time.Now().Add(l.term())
		if err := l.renew(ctx); err == nil {
			l.watchdog.Reset(time.Until(until))
		} else if errors.Is(err, subject.ErrLost) {
			l.watchdog.Reset(0)
		}
	}
}

func (l *lease) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.RequestTimeout)
	defer cancel()
	revision, err := l.takeRevision(ctx)
	if err == nil {
		l.revision, err = l.bucket.Update(ctx, l.key, []byte(l.owner), revision)
	}
	return err
}

// Release deletes the key, unless it has become another client's.
func (l *lease) Release(ctx context.Context) error {
	l.giveUp()
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	l.watchdog.Stop()
	ctx, cancel := context.WithTimeout(ctx, l.RequestTimeout)
	defer cancel()
	revision, err := l.takeRevision(ctx)
	if err != nil {
		return err
	}
	return l.bucket.Delete(ctx, l.key, jetstream.LastRevision(revision))
}

// takeRevision returns the revision for the next write, and forgets it, because that write may go unanswered.
func (l *lease) takeRevision(ctx context.Context) (uint64, error) {
	if known := l.revision; known != 0 {
		l.revision = 0
		return known, nil
	}
	record, err := l.bucket.Get(ctx, l.key)
	switch {
	case errors.Is(err, jetstream.ErrKeyNotFound):
		return 0, subject.ErrLost
	case err != nil:
		return 0, err
	case string(record.Value()) != l.owner && l.bug != adoptsRecord:
		return 0, subject.ErrLost
	}
	return record.Revision(), nil
}
