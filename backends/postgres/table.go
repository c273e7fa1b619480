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
	s.own.Store(s.pool)
	_, err = s.check(ctx)
	return err
}

// tableInfo holds a table's catalog entry and the server's durability settings.
type tableInfo struct {
	id          int64
	kind        string
	persistence string // the worst of the table and its partitions: p, t or u
	columns     []string
	unique      bool // there is a unique index on key alone
	standby     bool
	fsync       string
	commit      string // synchronous_commit
	pooler      bool   // the connection is to a pooler
}

// ScanRow implements [pgx.RowScanner] for the row of describe. A pooler invents the
// process ID that it announces to a client, since it has no session for it yet.
func (d *tableInfo) ScanRow(rows pgx.Rows) error {
	var pid int64
	err := rows.Scan(&d.id, &d.kind, &d.persistence, &d.columns, &d.unique, &d.standby, &d.fsync, &d.commit, &pid)
	d.pooler = pid != int64(rows.Conn().PgConn().PID())
	return err
}

const describe = `SELECT c.oid::int8, c.relkind::text,
	(SELECT max(relpersistence::text) FROM pg_class WHERE oid = c.oid OR oid IN (SELECT relid FROM pg_partition_tree(c.oid))),
	ARRAY(SELECT attname || ' ' || format_type(atttypid, NULL) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
	EXISTS (SELECT FROM pg_index i JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = i.indkey[0]
		WHERE i.indrelid = c.oid AND i.indisunique AND i.indnkeyatts = 1 AND i.indpred IS NULL AND a.attname = 'key'),
	pg_is_in_recovery(), current_setting('fsync'), current_setting('synchronous_commit'), pg_backend_pid()
FROM pg_class c WHERE c.oid = to_regclass($1)`

// check verifies that the table exists and is suitable, and sets s.channel. The
// channel is named after the table's OID, because a table name may be too long for
// it.
func (s *Store) check(ctx context.Context) (tableInfo, error) {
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

// risks returns the ways in which this server can lose acknowledged writes without a failover.
func (d tableInfo) risks() []string {
	var risks []string
	switch d.persistence {
	case "u":
		risks = append(risks, "the table or a partition is unlogged, so a crash empties it; run ALTER TABLE ... SET LOGGED")
	case "t":
		risks = append(risks, "the table is temporary, so each connection has its own; create one with CreateTable")
	}
	if d.fsync == "off" {
		risks = append(risks, "fsync is off, so a power failure can lose any write; set it to on")
	}
	if d.commit == "off" {
		risks = append(risks, "synchronous_commit is off for the server, the database, the user or the connection, so a crash loses the latest writes; set it to on")
	}
	return risks
}
