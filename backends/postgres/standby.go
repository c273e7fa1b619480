package postgres

// This file keeps the Store from reporting anything that a failover could undo.
//
// With synchronous replication, a transaction commits on the primary, and then waits until the
// standby has it. Others see its writes when the wait ends. But the wait also ends if the statement is
// canceled, if its session is terminated, or if the server restarts. So:
//
//   - A statement whose wait was canceled fails, although the server reports success (scanRow).
//   - A statement that only reads adds a record to the log, so that its commit waits as well
//     (awaitStandby). The standby receives the log in order, and then has all that the statement saw.

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// awaitStandby returns an SQL expression, whose value means nothing. It makes the commit of its
// statement wait until the synchronous standbys, if there are any, have flushed the log. The condition
// wrote says whether the statement has added to the log by itself.
//
// Its settings last until the end of the transaction, which includes the wait. client_min_messages
// could hide the warning about a canceled wait.
func awaitStandby(wrote string) string {
	return `CASE WHEN current_setting('synchronous_standby_names') <> '' AND NOT pg_is_in_recovery() THEN concat(
	set_config('client_min_messages', 'warning', true),
	CASE WHEN current_setting('synchronous_commit') IN ('local', 'remote_write') THEN set_config('synchronous_commit', 'on', true) END,
	CASE WHEN NOT (` + wrote + `) THEN pg_logical_emit_message(true, 'lockproof', ''::text) END) END`
}

// canceledWait is the key in a connection's CustomData that marks its latest statement.
const canceledWait = "lockproof: canceled wait"

var errCanceledWait = errors.New("the wait for the synchronous standby was canceled, so a failover could undo the result")

// noteCanceledWaits makes a connection work with [scanRow]. The server's warning has no code of
// its own, and its text depends on the language, so it is known by the file that raises it.
func noteCanceledWaits(h handlers) {
	theirs := *h.notice
	*h.notice = func(conn *pgconn.PgConn, n *pgconn.Notice) {
		if n.SeverityUnlocalized == "WARNING" && n.File == "syncrep.c" {
			conn.CustomData()[canceledWait] = true
		}
		if theirs != nil {
			theirs(conn, n)
		}
	}
}

// scanRow runs a statement and scans its single row. It fails with errCanceledWait, which is
// indefinite, if the statement has committed without the standby.
func scanRow(ctx context.Context, conn *pgx.Conn, sql string, args, into []any) error {
	notes := conn.PgConn().CustomData()
	delete(notes, canceledWait)
	err := conn.QueryRow(ctx, sql, args...).Scan(into...)
	if err == nil && notes[canceledWait] != nil {
		return errCanceledWait
	}
	return err
}

// listStandbys returns synchronous_standby_names, the application names of the physical replication
// connections, and the physical slots whose users are away. It reads only columns that every role
// can see. A logical subscriber, unlike a standby, is connected to a database.
const listStandbys = `SELECT current_setting('synchronous_standby_names'),
	ARRAY(SELECT r.application_name FROM pg_stat_replication r JOIN pg_stat_activity a USING (pid) WHERE a.datid IS NULL ORDER BY 1),
	ARRAY(SELECT slot_name::text FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT active AND restart_lsn IS NOT NULL ORDER BY 1)`

// backupTools are the application names of programs that connect as a standby does, but cannot be promoted.
var backupTools = []string{"pg_basebackup", "pg_receivewal", "barman_streaming_backup", "barman_receive_wal"}

// standbyRisks returns a risk for each standby that commits never wait for.
func (s *Store) standbyRisks(ctx context.Context) ([]string, error) {
	var setting string
	var connected, away []string
	if err := s.query(ctx, listStandbys, nil, &setting, &connected, &away); err != nil {
		return nil, err
	}
	var risks []string
	for _, name := range slices.Compact(connected) {
		if !slices.Contains(backupTools, name) && !namesStandby(setting, name) {
			risks = append(risks, fmt.Sprintf("the standby %q is asynchronous, so promoting it loses the latest writes; add it to synchronous_standby_names", name))
		}
	}
	if setting == "" { // a slot does not tell the name of its standby
		for _, slot := range away {
			risks = append(risks, fmt.Sprintf("the replication slot %q is kept for an asynchronous standby, so promoting that loses the latest writes; set synchronous_standby_names, or drop the slot", slot))
		}
	}
	return risks, nil
}

// The parts of synchronous_standby_names, as in: ANY 2 (a, "b-1", *).
var (
	standbyCount = regexp.MustCompile(`(?i)^\s*(first|any)?\s*\d+\s*\(`)
	standbyName  = regexp.MustCompile(`"((?:[^"]|"")*)"|([^\s,()"]+)`)
)

// namesStandby reports whether a value of synchronous_standby_names includes the standby.
func namesStandby(setting, standby string) bool {
	return slices.ContainsFunc(standbyName.FindAllStringSubmatch(standbyCount.ReplaceAllString(setting, ""), -1), func(match []string) bool {
		name := strings.ReplaceAll(match[1], `""`, `"`) + match[2]
		return name == "*" || strings.EqualFold(name, standby)
	})
}
