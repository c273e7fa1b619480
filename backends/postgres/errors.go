package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

// SQLSTATE codes (PostgreSQL manual, appendix A). The first two characters are the
// class.
const (
	codeSerialization = "40001"
	codeDeadlock      = "40P01"
	codeNoPermission  = "42501"
)

// unavailableCodes mean that the statement was rolled back and a retry may succeed.
var unavailableCodes = []string{
	codeSerialization, codeDeadlock,
	"25006", // a read-only transaction, as on a standby
	"55P03", // lock_timeout
	"0A000", // a prepared statement invalidated by a schema change; pgx drops it
	"26000", // a prepared statement of another session
}

// refusedCodes are the classes for which a retry will not help.
var refusedCodes = []string{
	"22", // invalid data
	"23", // constraint violation
	"28", // authentication failure
	"3D", // no such database
	"3F", // no such schema
	"42", // no such table or column, no permission
	"54", // too large
}

var errStandby = fmt.Errorf("%w: the server is a standby, whose reads may be stale; connect to the primary (target_session_attrs=read-write)", lock.ErrUnavailable)

// maxAttempts limits the attempts at a statement that fails with a serialization
// failure or deadlock. That happens only if the default isolation level is
// REPEATABLE READ or SERIALIZABLE.
const maxAttempts = 10

// query runs one statement in its own transaction and scans its single row. After
// an error, the caller must not use the values of into.
func (s *Store) query(ctx context.Context, sql string, args []any, into ...any) error {
	if err := outcome.CheckContext(ctx); err != nil {
		return err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	conn, release, err := s.acquire(ctx)
	if err != nil {
		if class := errorClass(err); class != nil {
			return outcome.Classify(ctx, err, true, class)
		}
		return outcome.Classify(ctx, err, false, nil)
	}
	// The statement has a goroutine and a context of its own, so that it can outlive ctx.
	running, abort := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() {
		defer abort()
		for try := 1; ; try++ {
			err := scanRow(running, conn, sql, s.withMode(conn, args), into)
			if try == maxAttempts || !hasCode(err, codeSerialization, codeDeadlock) || ctx.Err() != nil {
				release()
				done <- err
				return
			}
		}
	}()
	select {
	case err = <-done:
	case <-ctx.Done():
		time.AfterFunc(s.grace(), abort)
		return lock.CauseOf(ctx)
	}
	if err != nil {
		return outcome.Classify(ctx, err, !pgconn.SafeToRetry(err), errorClass(err))
	}
	return nil
}

// errorClass returns the class of an error that proves a rollback, or nil.
//
// Severity ERROR aborts the transaction, which here is the statement. Errors that
// may follow the commit stay indefinite: FATAL, which ends the session, and
// query_canceled (57014), which may arrive just after the statement. So does
// statement_completion_unknown (40003).
func errorClass(err error) error {
	var pgErr *pgconn.PgError
	switch {
	case !errors.As(err, &pgErr):
		return nil
	case pgErr.SeverityUnlocalized != "ERROR" && !errors.As(err, new(*pgconn.ConnectError)):
		return nil
	case slices.Contains(unavailableCodes, pgErr.Code):
		return lock.ErrUnavailable
	case len(pgErr.Code) == 5 && slices.Contains(refusedCodes, pgErr.Code[:2]):
		return lock.ErrRefused
	}
	return nil
}

func hasCode(err error, codes ...string) bool {
	var pgErr *pgconn.PgError
	return errors.As(err, &pgErr) && pgErr.SeverityUnlocalized == "ERROR" && slices.Contains(codes, pgErr.Code)
}
