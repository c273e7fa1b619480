package wire

// This file chooses and writes the errors that are injected into PostgreSQL's protocol.

import (
	"cmp"
	"encoding/binary"
	"regexp"
	"slices"
	"strings"
)

// pgFailure is an error by its SQLSTATE and its message.
type pgFailure struct{ code, description string }

var (
	pgOutOfMemory      = pgFailure{"53200", "out of memory"}
	pgDeadlock         = pgFailure{"40P01", "deadlock detected"}
	pgConcurrentUpdate = pgFailure{"40001", "could not serialize access due to concurrent update"}
	pgDependencies     = pgFailure{"40001", "could not serialize access due to read/write dependencies among transactions"}
)

// pgIsolation has the isolation levels that the client has chosen, by their first words. A level that the server's
// own settings choose is not on the wire. It is taken for Read Committed, whose error can come at every level.
type pgIsolation struct {
	login, session, transaction string
	usedTables                  bool // the transaction may have read or written a table
}

// pgLevel matches the choice of an isolation level, in SQL or in a parameter of StartupMessage.
var pgLevel = regexp.MustCompile(`(DEFAULT_TRANSACTION_|CHARACTERISTICS .*)?ISOLATION(?: LEVEL| ?=| TO|\x00)[ ']*([A-Z]+)`)

// follow notes the level that s chooses, if any.
func (l *pgIsolation) follow(s sqlCommand) {
	switch {
	case s.begins():
		l.transaction = cmp.Or(l.session, l.login)
	case s == "DISCARD ALL" || s == "RESET ALL" || s == "RESET DEFAULT_TRANSACTION_ISOLATION":
		l.session = ""
	}
	if !s.is("BEGIN", "START", "SET") {
		l.usedTables = l.usedTables || s.mayUseTables()
		return
	}
	switch choice := pgLevel.FindStringSubmatch(string(s)); {
	case choice == nil:
	case choice[1] == "":
		l.transaction = choice[2]
	default:
		l.session = choice[2]
	}
}

// notWaiting matches the clauses with which a query does not wait for the lock of a row.
var notWaiting = regexp.MustCompile(`\b(NOWAIT|SKIP LOCKED)\b`)

// conflict returns the error that contention can give s, or the zero value. See "Transaction Isolation" and
// "Deadlocks" in PostgreSQL's manual. inTransaction says whether a transaction is open before s.
func (l *pgIsolation) conflict(s sqlCommand, inTransaction bool) pgFailure {
	level := cmp.Or(l.transaction, l.session, l.login)
	addsRows := s.has(bulkLoad) || s.is("INSERT") && !strings.Contains(string(s), " ON CONFLICT")
	switch {
	case (level == "SERIALIZABLE" || level == "REPEATABLE") && s.locksRows() && !addsRows:
		return pgConcurrentUpdate
	case level == "SERIALIZABLE" && (s.mayUseTables() || s.is("COMMIT", "END") && inTransaction && l.usedTables):
		return pgDependencies
	case s.locksRows() && !s.has(notWaiting):
		return pgDeadlock
	}
	return pgFailure{}
}

func (*postgres) conflicts(_ string, detail any) bool {
	query, ok := detail.(*pgQuery)
	return ok && query.conflict != pgFailure{}
}

// reject fails a request as if its first statement had. Within a transaction only a conflict does.
func (d *postgres) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	const raise = "DO 'BEGIN RAISE transaction_rollback; END'"
	query, ok := c.pending[i].detail.(*pgQuery)
	switch {
	case !ok || i > 0 || d.status == pgFailed || !conflict && d.status != pgIdle:
		return nil, ""
	case !conflict:
		return pgOutOfMemory.reply(pgIdle)
	}
	main := mainCommand(query.commands)
	var instead string
	status := byte(pgFailed)
	switch before := query.commands[:slices.Index(query.commands, main)]; {
	case d.status == pgIdle && slices.ContainsFunc(before, sqlCommand.begins):
		instead = "BEGIN; " + raise
	case d.status == pgIdle:
		return query.conflict.reply(pgIdle)
	case main.is("COMMIT", "END"):
		instead, status = "ROLLBACK", pgIdle
	default:
		instead = raise
	}
	c.substitute = substitute{pgMessage('Q', instead+"\x00"), &pgQuery{commands: splitSQL(instead, false)}}
	return query.conflict.reply(status)
}

// reply returns the messages that fail a request and leave its transaction with a status, and their text.
func (f pgFailure) reply(status byte) (reply []byte, text string) {
	reply = pgMessage('E', "SERROR\x00VERROR\x00C"+f.code+"\x00M"+f.description+"\x00\x00")
	return append(reply, pgMessage('Z', string(status))...), words("error", f.code, f.description)
}

func pgMessage(kind byte, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(pgHeader-1+len(body))), body...)
}
