//go:build sdk

package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/lockproof/lockproof/lock"
)

func TestErrorsAreClassified(t *testing.T) {
	pgErr := func(severity, code string) error {
		return fmt.Errorf("as pgx wraps it: %w", &pgconn.PgError{SeverityUnlocalized: severity, Code: code})
	}
	for _, c := range []struct {
		name string
		err  error
		want error // nil: indefinite
	}{
		{"serialization", pgErr("ERROR", "40001"), lock.ErrUnavailable},
		{"deadlock", pgErr("ERROR", "40P01"), lock.ErrUnavailable},
		{"completion unknown", pgErr("ERROR", "40003"), nil},
		{"read-only transaction", pgErr("ERROR", "25006"), lock.ErrUnavailable},
		{"lock timeout", pgErr("ERROR", "55P03"), lock.ErrUnavailable},
		{"no such table", pgErr("ERROR", "42P01"), lock.ErrRefused},
		{"no permission", pgErr("ERROR", "42501"), lock.ErrRefused},
		{"a user-defined constraint", pgErr("ERROR", "23514"), lock.ErrRefused},
		{"too large for the index", pgErr("ERROR", "54000"), lock.ErrRefused},
		{"canceled, perhaps after the commit", pgErr("ERROR", "57014"), nil},
		{"terminated, perhaps after the commit", pgErr("FATAL", "57P01"), nil},
		{"any FATAL error", pgErr("FATAL", "42501"), nil},
		{"crashed", pgErr("PANIC", "XX000"), nil},
		{"disk full", pgErr("ERROR", "53100"), nil},
		{"unknown code", pgErr("ERROR", "ZZ000"), nil},
		{"no code", pgErr("ERROR", ""), nil},
		{"connection", io.ErrUnexpectedEOF, nil},
		{"context", context.DeadlineExceeded, nil},
	} {
		if got := errorClass(c.err); !errors.Is(got, c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestNamesAreQuoted(t *testing.T) {
	for name, want := range map[string]string{
		"locks": `"locks"`, "Jobs.my locks": `"Jobs"."my locks"`, `a"; DROP TABLE b`: `"a""; DROP TABLE b"`,
		"": "", ".": "", "a.": "", ".a": "", "a.b.c": "",
	} {
		got, err := quote(name)
		if got != want || (want == "") != errors.Is(err, lock.ErrRefused) {
			t.Errorf("%q: %s, %v", name, got, err)
		}
	}
}
