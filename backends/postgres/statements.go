package postgres

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// statements are those of a Store. Each returns one row.
type statements struct{ get, create, replace, remove, list string }

// statementsFor returns the statements on a table whose name is quoted.
//
// Those that write have the parameters key, channel, notice and more of their own, and
// return how many rows they wrote and, if none, the row as it was when they began. The
// notification is part of the transaction: it goes out if the write is committed, and
// in the order of commits.
func statementsFor(table string) statements {
	writing := func(write string) string {
		return fmt.Sprintf(`WITH written AS (%s RETURNING pg_notify($2, $3))
SELECT (SELECT count(*) FROM written), found.revision, found.value
FROM (SELECT) AS one LEFT JOIN %s AS found ON found.key = $1 AND (SELECT count(*) FROM written) = 0`, write, table)
	}
	return statements{
		get: `SELECT pg_is_in_recovery(), found.revision, found.value
FROM (SELECT) AS one LEFT JOIN ` + table + ` AS found ON found.key = $1`,
		create:  writing(`INSERT INTO ` + table + ` (key, revision, value) VALUES ($1, $4, $5) ON CONFLICT (key) DO NOTHING`),
		replace: writing(`UPDATE ` + table + ` SET revision = $4, value = $5 WHERE key = $1 AND revision = $6`),
		remove:  writing(`DELETE FROM ` + table + ` WHERE key = $1 AND revision = $4`),
		list:    `SELECT array_agg(key) FROM ` + table + ` WHERE substring(key FOR length($1::bytea)) = $1::bytea`,
	}
}

// quote makes an identifier of a table's name, with or without a schema.
func quote(table string) (string, error) {
	parts := strings.Split(table, ".")
	if len(parts) > 2 || parts[0] == "" || parts[len(parts)-1] == "" {
		return "", fmt.Errorf("%w: Table %q is not a name, or a schema and a name with a dot between", lock.ErrRefused, table)
	}
	return pgx.Identifier(parts).Sanitize(), nil
}

// row is what a statement found; both are nil if there was none.
type row struct {
	revision *string
	value    []byte
}

var errForeign = fmt.Errorf("%w: the row was written by something else; delete it, or use another key or table", lock.ErrRefused)

// version reads a row. One that was not written by a Store is refused: nothing is
// known of what it protects.
func (r row) version() (version.Version, error) {
	if r.revision == nil {
		return version.Version{}, nil
	}
	revision, err := version.Parse(*r.revision)
	if err != nil {
		return version.Version{}, errForeign
	}
	return version.Version{Revision: revision, Value: r.value}, nil
}
