package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
)

// Table is the name of an SQL table that holds the greatest token seen for each
// resource, such as "fencing_tokens" or "jobs.fencing_tokens". It must be in the
// database that holds the resources. The statements are those of PostgreSQL (9.5 and
// later) and SQLite (3.24 and later).
type Table string

// Execer is a *sql.DB, *sql.Conn or *sql.Tx.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Create creates the table if it does not exist.
func (t Table) Create(ctx context.Context, db Execer) error {
	if err := t.validate(); err != nil {
		return err
	}
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS "+string(t)+" (resource TEXT PRIMARY KEY, token BIGINT NOT NULL)")
	if err != nil {
		return fmt.Errorf("fence: create table %s: %w", t, err)
	}
	return nil
}

// Check returns a *StaleError if a greater token was seen for the resource in a
// transaction that was committed. It must be the first statement of every transaction
// that reads or writes the resource, and after any error tx must be rolled back.
//
// Check writes the token and so locks its row until tx ends. Transactions on one
// resource therefore run one after another: a holder with a greater token waits for one
// that was admitted before. Under REPEATABLE READ and SERIALIZABLE, PostgreSQL may
// instead fail one of them with a serialization error, and SQLite fails with
// SQLITE_BUSY if it has to wait longer than its busy timeout.
func (t Table) Check(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	if err := t.validate(); err != nil {
		return err
	}
	if token > math.MaxInt64 {
		return fmt.Errorf("fence: token %d overflows BIGINT", token)
	}
	if token > 0 {
		// An equal token is written, too: only a write locks the row in both databases, and
		// makes a concurrent transaction with an older snapshot fail.
		result, err := tx.ExecContext(ctx, "INSERT INTO "+string(t)+" AS seen (resource, token) VALUES ($1, $2) "+
			"ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE seen.token <= excluded.token", resource, int64(token))
		if err != nil {
			return fmt.Errorf("fence: check token %d of %q: %w", token, resource, err)
		}
		if admitted, err := result.RowsAffected(); err != nil || admitted > 0 {
			return err
		}
	}
	var newest int64
	err := tx.QueryRowContext(ctx, "SELECT token FROM "+string(t)+" WHERE resource = $1", resource).Scan(&newest)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return fmt.Errorf("fence: read the newest token of %q: %w", resource, err)
	}
	return fmt.Errorf("%q: %w", resource, &StaleError{Token: token, Newest: uint64(newest)})
}

// Do runs access in a transaction that begins with Check, and commits it if access
// returns nil. Otherwise nothing is changed. The transaction has the database's default
// isolation level.
func (t Table) Do(ctx context.Context, db *sql.DB, resource string, token uint64, access func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("fence: begin: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if err := t.Check(ctx, tx, resource, token); err != nil {
		return err
	}
	if err := access(tx); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("fence: commit: %w", err)
	}
	return nil
}

// validate rejects names that are not plain identifiers, because the name is
// interpolated into SQL.
func (t Table) validate() error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"
	parts := strings.Split(string(t), ".")
	for _, part := range parts {
		if len(parts) > 2 || strings.Trim(part, letters+"0123456789") != "" || strings.IndexAny(part, letters) != 0 {
			return fmt.Errorf("fence: table name %q must consist of letters, digits and underscores, with at most one dot", string(t))
		}
	}
	return nil
}
