package etcd

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

const (
	// maxKeyWatches limits the single-key watches of a Store. Beyond that, one watch
	// of all keys is cheaper than many idle ones, which each request progress.
	maxKeyWatches = 64
	// progressInterval is how long a watch may be idle before it requests a progress
	// notification.
	progressInterval = time.Second
	// idleTimeout is how long a watch may go without any response before it fails.
	idleTimeout = 5 * progressInterval / 2
	// streamKey is the gRPC metadata key that gives each watch its own stream. The
	// client library shares a stream among watches with equal metadata, and would
	// send our progress notifications to the user's watches too.
	streamKey = "lockproof-watch"
)

var (
	errUnresponsive = errors.New("the server stopped responding")
	errClientClosed = errors.New("the client was closed")
)

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the key
// does not exist. If ctx is done first, it returns the context's cause.
//
// All waits for one key share a watch; beyond 64 keys, they share one watch of all
// keys. The client library resumes a watch after a broken connection. Waits fail
// with [lock.ErrUnavailable] if the server does not respond for 2.5 seconds, the
// cluster has no leader, or the missed revisions were compacted; the caller should
// then read the record and wait again. A wait reads the key after 5 seconds without
// an event. After Close, waits fail with [lock.ErrRefused].
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	e, err := s.wait(ctx, key, after)
	e.value = bytes.Clone(e.value) // other waits return the same entry
	return s.place.Read("wait", key, e.record(), err)
}

func (s *Store) wait(ctx context.Context, key string, after lock.Revision) (entry, error) {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return entry{}, err
	}
	var known *entry
	if after != "" {
		revision, err := version.ParseNumber[int64](after)
		if err != nil {
			return entry{}, err
		}
		known = &entry{revision: revision, exists: true}
	}
	return s.watch.Wait(ctx, watch.Wait[entry]{
		Key:     key,
		After:   after,
		Differs: func(e entry) bool { return e.name() != after },
		Read:    func(ctx context.Context) (entry, error) { return s.read(ctx, key) },
		Newer:   func(e, than entry) bool { return e.revision > than.revision },
		Known:   known,
	})
}

// runWatch feeds session from one watch that starts at the current revision. A
// later read is never behind the watch, whichever members serve them, because a
// linearizable read waits for everything that any member knew to be committed.
func (s *Store) runWatch(session *watch.Session[entry]) {
	idle := time.AfterFunc(idleTimeout+outcome.Timeout, func() { session.Fail(errUnresponsive) })
	defer idle.Stop()
	progress := time.NewTimer(progressInterval)
	defer progress.Stop()
	options := []clientv3.OpOption{clientv3.WithCreatedNotify()}
	if session.Key() == "" {
		options = append(options, clientv3.WithPrefix())
	}
	ctx := clientv3.WithRequireLeader(metadata.AppendToOutgoingContext(session.Context(), streamKey, rand.Text()))
	changes := s.client.Watch(ctx, s.prefix+session.Key(), options...)
	for {
		select {
		case resp, open := <-changes:
			switch err := resp.Err(); {
			case !open:
				session.Fail(errClientClosed)
				return
			case err != nil:
				session.Fail(err)
				return
			}
			idle.Reset(idleTimeout)
			progress.Reset(progressInterval)
			s.deliver(session, resp)
		case <-progress.C:
			// An error means that the session has ended or that the channel will close.
			_ = s.client.RequestProgress(ctx)
			progress.Reset(progressInterval)
		case <-ctx.Done():
			return
		}
	}
}

func (s *Store) deliver(session *watch.Session[entry], resp clientv3.WatchResponse) {
	if resp.Created {
		session.Ready()
	}
	for _, event := range resp.Events {
		key := strings.TrimPrefix(string(event.Kv.Key), s.prefix)
		exists := event.Type == clientv3.EventTypePut
		session.Deliver(key, entry{revision: event.Kv.ModRevision, exists: exists, value: event.Kv.Value})
	}
}
