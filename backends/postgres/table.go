package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/lock"
)

// columns lists the required columns and their types.
var columns = []string{"key bytea", "revision text", "value bytea"}

// Schema returns the CREATE TABLE IF NOT EXISTS statement for a lock table, for
// programs that manage their own schema. It fails with [lock.ErrRefused] if table
// is not valid as Config.Table.
func Schema(table string) (string, error) {
	name, err := quote(table)
	if err != nil {
		return "", fmt.Errorf("postgres: %w", err)
	}
	return schema(name), nil
}

// schema returns the CREATE TABLE statement. The fillfactor leaves room for HOT
// updates, which do not touch the index.
func schema(name string) string {
	return `CREATE TABLE IF NOT EXISTS ` + name + ` (
	key      bytea PRIMARY KEY,
	revision text  NOT NULL,
	value    bytea NOT NULL
) WITH (fillfactor = 50)`
}

// CreateTable creates a lock table. An existing table is left unchanged:
// CreateTable succeeds if it has the required columns and fails with
// [lock.ErrRefused] otherwise. Durability settings are checked by [Open], not here.
func CreateTable(ctx context.Context, pool *pgxpool.Pool, table string) error {
	s, err := newStore(pool, table)
	if err != nil {
		return err
	}
	if err := s.createTable(ctx); err != nil {
		return fmt.Errorf("postgres: create table %q: %w", table, err)
	}
	return nil
}

func (s *Store) createTable(ctx context.Context) error {
	_, err := s.pool.Exec(ctx, schema(s.name))
	// Despite IF NOT EXISTS, concurrent creators may fail with a duplicate table, a
	// duplicate row type, or a unique violation in the catalog. Each means that
	// another session has committed the table.
	if err != nil && !hasCode(err, "42P07", "42710", "23505") {
		if class := errorClass(err); class != nil {
			return fmt.Errorf("%w: %w", class, err)
		}
		return err
	}
	_, err = s.check(ctx, true)
	return err
}

// tableInfo holds a table's catalog entry and the server's durability settings.
type tableInfo struct {
	id                int64
	kind, persistence string
	columns           []string
	unique            bool // there is a unique index on key alone
	standby           bool
	fsync             string
	commit            string // synchronous_commit
	pooler            bool   // the connection is to a pooler
}

// ScanRow implements [pgx.RowScanner] for the row of describe. A pooler invents the
// process ID that it announces to a client, since it has no session for it yet.
func (d *tableInfo) ScanRow(rows pgx.Rows) error {
	var pid int64
	err := rows.Scan(&d.id, &d.kind, &d.persistence, &d.columns, &d.unique, &d.standby, &d.fsync, &d.commit, &pid)
	d.pooler = pid != int64(rows.Conn().PgConn().PID())
	return err
}

const describe = `SELECT c.oid::int8, c.relkind::text, c.relpersistence::text,
	ARRAY(SELECT attname || ' ' || format_type(atttypid, NULL) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
	EXISTS (SELECT FROM pg_index i JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = i.indkey[0]
		WHERE i.indrelid = c.oid AND i.indisunique AND i.indnkeyatts = 1 AND i.indpred IS NULL AND a.attname = 'key'),
	pg_is_in_recovery(), current_setting('fsync'), current_setting('synchronous_commit'), pg_backend_pid()
FROM pg_class c WHERE c.oid = to_regclass($1)`

// check verifies that the table exists and is suitable, and sets s.channel. The
// channel is named after the table's OID, because a table name may be too long for
// it.
func (s *Store) check(ctx context.Context, allowUnsafe bool) (tableInfo, error) {
	var d tableInfo
	err := s.query(ctx, describe, []any{s.name}, &d)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return d, fmt.Errorf("%w: there is no such table in the search path; create it with CreateTable, or check the database and the name", lock.ErrRefused)
	case err != nil:
		return d, err
	case d.standby:
		return d, errStandby
	}
	s.channel = fmt.Sprintf("lockproof_%d", d.id)
	if err := d.checkSchema(); err != nil {
		return d, fmt.Errorf("%w: %w; create a table for locks with CreateTable", lock.ErrRefused, err)
	}
	if err := d.checkDurable(); err != nil && !allowUnsafe {
		return d, fmt.Errorf("%w: it could lose holders and fencing tokens: %w", lock.ErrRefused, err)
	}
	return d, nil
}

// checkSchema returns an error if the table cannot hold locks.
func (d tableInfo) checkSchema() error {
	if d.kind != "r" && d.kind != "p" {
		return errors.New("it is not a table")
	}
	for _, column := range columns {
		if !slices.Contains(d.columns, column) {
			return fmt.Errorf("it has no column %q", column)
		}
	}
	if !d.unique {
		return errors.New("its key is not unique")
	}
	return nil
}

// checkDurable returns an error if this server may lose acknowledged writes even
// without a failover.
func (d tableInfo) checkDurable() error {
	switch {
	case d.persistence == "u":
		return errors.New("it is unlogged and is truncated after a crash; run ALTER TABLE ... SET LOGGED")
	case d.persistence != "p":
		return errors.New("it is temporary")
	case d.fsync == "off":
		return errors.New("the server runs with fsync = off")
	case d.commit == "off":
		return errors.New("synchronous_commit is off, for the server, the database, the user or the connection; set it to on")
	}
	return nil
}

// asynchronousStandby is true if a commit does not wait for the connected standbys.
// Logical replication does not count, because its subscribers are not promoted.
const asynchronousStandby = `SELECT (current_setting('synchronous_standby_names') = '' OR current_setting('synchronous_commit') = 'local')
	AND EXISTS (SELECT FROM pg_stat_replication r
		WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical'))`

// warnings reports a server that may lose acknowledged writes in a failover.
func (s *Store) warnings(ctx context.Context) []string {
	var asynchronous bool
	if err := s.query(ctx, asynchronousStandby, nil, &asynchronous); err != nil || !asynchronous {
		return nil
	}
	return []string{"replication is asynchronous, so promoting a standby can lose holders and fencing tokens; set synchronous_standby_names, and synchronous_commit to on"}
}
