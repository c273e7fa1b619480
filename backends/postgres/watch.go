package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

const (
	// pingInterval is how long the connection may be idle before a ping.
	pingInterval = time.Second
	// pingTimeout is how long the server has to respond to a ping.
	pingTimeout = 5 * time.Second / 2
)

// Wait blocks until key's revision differs from after and returns a record that was
// current during the call, or [lock.ErrNotFound] if after is not empty and the key
// does not exist. If ctx is done first, it returns the context's cause.
//
// All waits of a Store share one connection, which is notified of every write to
// the table. If it breaks or is unresponsive for 3.5 seconds, all waits fail with
// [lock.ErrUnavailable]; the caller should then read the record and wait again. A
// change not made through a Store is noticed within 7 seconds. After Close, waits
// fail with [lock.ErrRefused]. Without the capability Watch, Wait polls ten times a
// second.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	err := outcome.CheckKey(key, maxKey)
	var v version.Version
	if err == nil {
		read := func(ctx context.Context) (version.Version, error) { return s.current(ctx, key) }
		v, err = version.Wait(ctx, s.watch, topic(key, after), after, read)
	}
	return s.place.Read("wait", key, v.Record(), err)
}

// runWatch feeds session from a dedicated connection. Any error ends the session
// and its waits.
func (s *Store) runWatch(session *watch.Session[version.Version]) {
	opening, cancel := outcome.WithDefaultTimeout(session.Context())
	defer cancel()
	conn, err := s.listen(opening)
	if err != nil {
		session.Fail(outcome.WithCause(opening, err))
		return
	}
	defer closeConn(conn)
	session.Ready()
	for session.Context().Err() == nil {
		if err := receive(session, conn); err != nil {
			session.Fail(err)
		}
	}
}

// listen opens a connection with the pool's settings and issues LISTEN.
func (s *Store) listen(ctx context.Context) (*pgx.Conn, error) {
	conn, err := s.connect(ctx, func(h handlers) {
		*h.notification = nil // otherwise WaitForNotification receives nothing
		*h.context = func(c *pgconn.PgConn) ctxwatch.Handler {
			return &pgconn.DeadlineContextWatcherHandler{Conn: c.Conn()} // other handlers send a cancel request
		}
	})
	if err != nil {
		return nil, err
	}
	if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{s.channel}.Sanitize()); err != nil {
		closeConn(conn)
		return nil, err
	}
	return conn, nil
}

// noticeMark begins every notice. It is not in the alphabet of base64, so a client that expects a key
// in that encoding wakes all its waits.
const noticeMark = "#"

// notice returns the payload of the notification that a write sends when it replaces old. Any role can
// listen, so it must not tell the key. It has the random part that all revisions of a row share, which
// the waits for that row know too. All writes that create a row have the same notice.
func notice(old lock.Revision) string {
	incarnation, _, _ := strings.Cut(string(old), "-")
	return noticeMark + incarnation + "-"
}

// topic returns the name of a wait in the hub. It begins with the notice of the write that ends the wait.
func topic(key string, after lock.Revision) string { return notice(after) + key }

// deliver wakes the waits that a notification is for, or all if it is not a notice. They then read
// their rows, so a forged notification costs only reads.
func deliver(session *watch.Session[version.Version], payload string) {
	if strings.HasPrefix(payload, noticeMark) {
		session.WakePrefix(payload)
	} else {
		session.WakeAll()
	}
}

// receive delivers the next notification, or pings the server if none arrives.
func receive(session *watch.Session[version.Version], conn *pgx.Conn) error {
	quiet, cancel := context.WithTimeout(session.Context(), pingInterval)
	defer cancel()
	notification, err := conn.WaitForNotification(quiet)
	switch {
	case notification != nil:
		deliver(session, notification.Payload)
		return nil
	case quiet.Err() == nil:
		return err
	}
	ctx, cancel := context.WithTimeoutCause(session.Context(), pingTimeout, fmt.Errorf("no response within %v", pingTimeout))
	defer cancel()
	if err := conn.Ping(ctx); err != nil {
		return outcome.WithCause(ctx, err)
	}
	return nil
}
