package postgres

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// statements holds the SQL of a Store. Each statement returns one row. Except in list, its
// last column is that of [awaitStandby].
type statements struct{ get, create, replace, remove, list, scan string }

// statementsFor returns the statements for a quoted table name.
//
// The write statements take the key, the channel, the notice and further parameters
// of their own. They return the number of rows written and, if that is 0, the row
// in their snapshot. The notification is transactional: it is sent only on commit,
// in commit order.
func statementsFor(table string) statements {
	writing := func(write string) string {
		return fmt.Sprintf(`WITH written AS (%s RETURNING pg_notify($2, $3))
SELECT (SELECT count(*) FROM written), found.revision, found.value, %s
FROM (SELECT) AS one LEFT JOIN %s AS found ON found.key = $1 AND (SELECT count(*) FROM written) = 0`,
			write, awaitStandby("EXISTS (SELECT FROM written)"), table)
	}
	reading := awaitStandby("false")
	return statements{
		get: `SELECT pg_is_in_recovery(), found.revision, found.value, ` + reading + `
FROM (SELECT) AS one LEFT JOIN ` + table + ` AS found ON found.key = $1`,
		create:  writing(`INSERT INTO ` + table + ` (key, revision, value) VALUES ($1, $4, $5) ON CONFLICT (key) DO NOTHING`),
		replace: writing(`UPDATE ` + table + ` SET revision = $4, value = $5 WHERE key = $1 AND revision = $6`),
		remove:  writing(`DELETE FROM ` + table + ` WHERE key = $1 AND revision = $4`),
		list:    `SELECT array_agg(key) FROM ` + table + ` WHERE substring(key FOR length($1::bytea)) = $1::bytea`,
		// The keys are bytea, which is compared byte by byte whatever the database's collation.
		scan: `SELECT pg_is_in_recovery(), array_agg(key), array_agg(revision), array_agg(value), ` + reading + ` FROM ` + table + `
WHERE key >= $1::bytea AND key < $2::bytea AND position('/'::bytea IN substring(key FROM length($1::bytea) + 1)) = 0`,
	}
}

// quote returns a table name, optionally schema-qualified, as a quoted identifier.
func quote(table string) (string, error) {
	parts := strings.Split(table, ".")
	if len(parts) > 2 || parts[0] == "" || parts[len(parts)-1] == "" {
		return "", fmt.Errorf("%w: Table %q is not of the form name or schema.name", lock.ErrRefused, table)
	}
	return pgx.Identifier(parts).Sanitize(), nil
}

// row is a row of the table. Both fields are nil if it does not exist.
type row struct {
	revision *string
	value    []byte
}

var errForeign = fmt.Errorf("%w: the row was not written by this package; delete it, or use another key or table", lock.ErrRefused)

// version parses r. It rejects a row that was not written by a Store, because the
// row may protect something else.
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
