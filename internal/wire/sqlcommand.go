package wire

// This file splits SQL into its commands, and says what each of them does.

import (
	"regexp"
	"slices"
	"strings"
)

// A sqlCommand is one statement of SQL in a form for matching. It is in upper case, with single spaces, and without
// comments or the quotes of names. Its strings are empty, unless they are the values of settings.
type sqlCommand string

var (
	dollarQuote = regexp.MustCompile(`^\$([\pL_][\pL\d_]*)?\$`)
	// compoundStart matches the start of a statement whose body has semicolons of its own.
	compoundStart = regexp.MustCompile(`^(CREATE .*\b(FUNCTION|PROCEDURE|TRIGGER|EVENT) .*\bBEGIN |BEGIN NOT ATOMIC )`)
)

// splitSQL returns the commands in sql. mysql selects the quotes and comments of MySQL, in place of PostgreSQL's.
func splitSQL(sql string, mysql bool) (commands []sqlCommand) {
	var text strings.Builder
	compound := false
	end := func() {
		command := strings.TrimLeft(strings.ToUpper(words(text.String())), " (")
		if command != "" && !compound {
			commands, compound = append(commands, sqlCommand(command)), compoundStart.MatchString(command)
		}
		text.Reset()
	}
	// skip returns the position after the first closing text from a position on.
	skip := func(from int, closing string) int {
		if n := strings.Index(sql[from:], closing); n >= 0 {
			return from + n + len(closing)
		}
		return len(sql)
	}
	for at := 0; at < len(sql); {
		next := at + 1
		switch rest, c := sql[at:], sql[at]; {
		case c == ';':
			end()
		case strings.HasPrefix(rest, "--") || mysql && c == '#':
			next = skip(at, "\n")
			text.WriteByte(' ')
		case strings.HasPrefix(rest, "/*"):
			next = skip(at+len("/*"), "*/")
			text.WriteByte(' ')
		case c == '`' || c == '"' && !mysql:
			next = skip(next, string(c))
			text.WriteString(strings.Trim(sql[at:next], string(c)))
		case c == '\'' || c == '"':
			next = stringEnd(sql, at, mysql || at > 0 && (sql[at-1] == 'E' || sql[at-1] == 'e'))
			if start := strings.TrimSpace(text.String()); len(start) > len("SET") && strings.EqualFold(start[:len("SET")], "SET") {
				text.WriteString(sql[at:next])
			} else {
				text.WriteString("''")
			}
		case c == '$' && !mysql && dollarQuote.MatchString(rest):
			quote := dollarQuote.FindString(rest)
			next = skip(at+len(quote), quote)
			text.WriteString("''")
		default:
			text.WriteByte(c)
		}
		at = next
	}
	end()
	return commands
}

// stringEnd returns the position after the string that begins at a position. escapes says whether a backslash does.
func stringEnd(sql string, start int, escapes bool) int {
	for at := start + 1; at < len(sql); at++ {
		if sql[at] == sql[start] {
			return at + 1
		}
		if escapes && sql[at] == '\\' {
			at++
		}
	}
	return len(sql)
}

// verb returns the first word of s.
func (s sqlCommand) verb() string {
	return string(s[:len(s)-len(strings.TrimLeft(string(s), "ABCDEFGHIJKLMNOPQRSTUVWXYZ"))])
}

func (s sqlCommand) is(verbs ...string) bool { return slices.Contains(verbs, s.verb()) }

func (s sqlCommand) has(pattern *regexp.Regexp) bool { return pattern.MatchString(string(s)) }

var (
	// writeVerbs begin the statements that change rows, and definitionVerbs those that change tables.
	writeVerbs      = []string{"INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE"}
	definitionVerbs = []string{"CREATE", "ALTER", "DROP", "TRUNCATE", "RENAME"}

	// rowChange matches a change of rows within a query, and rowLock a query that locks the rows that it reads.
	rowChange = regexp.MustCompile(`[()] ?(UPDATE|INSERT INTO|DELETE FROM|MERGE INTO) `)
	rowLock   = regexp.MustCompile(`\b(FOR (NO KEY |KEY )?(UPDATE|SHARE)|IN SHARE MODE)\b`)
	// bulkLoad matches the statements that take their rows from the client or from a file.
	bulkLoad = regexp.MustCompile(`^(COPY [^ (]+ ?(\([^)]*\) ?)?FROM|LOAD (DATA|XML)) `)
	// selectedCall matches a query whose result is that of a function. The group is the function's name.
	selectedCall = regexp.MustCompile(`^SELECT (?:[^(]* FROM )?(?:\w+\.)?(\w+) ?\(`)
	// builtinFunction matches the common functions that use no table, and whose effect no rollback undoes.
	builtinFunction = regexp.MustCompile(`^(PG_\w+|\w*CURRENT_\w+|\w+_TIMESTAMP|(GET|RELEASE|IS_FREE|IS_USED)_LOCK|RELEASE_ALL_LOCKS|` +
		`HASHTEXT\w*|(NEXT|CURR|SET|LAST)VAL|SET_CONFIG|NOW|SLEEP|VERSION|DATABASE|CONNECTION_ID|LAST_INSERT_ID|` +
		`EXISTS|NOT|DISTINCT|COALESCE|IFNULL|CAST|EXTRACT|COUNT|MIN|MAX|SUM|AVG|TO_REGCLASS|GENERATE_SERIES|UNNEST)$`)
	fromClause = regexp.MustCompile(`\bFROM\b`)
)

// callsRoutine reports whether s runs a procedure or a function of the user's, which may do anything.
func (s sqlCommand) callsRoutine() bool {
	call := selectedCall.FindStringSubmatch(string(s))
	if call == nil {
		return s.is("CALL")
	}
	return !builtinFunction.MatchString(call[1]) && !s[len(call[0]):].has(fromClause)
}

// changesRows reports whether s may insert, update or delete rows.
func (s sqlCommand) changesRows() bool {
	return s.is(writeVerbs...) || s.is("WITH") && s.has(rowChange) || s.has(bulkLoad) || s.callsRoutine()
}

// locksRows reports whether s may need a lock on a row, and so can conflict with another transaction.
func (s sqlCommand) locksRows() bool {
	return s.changesRows() || s.is("SELECT", "WITH") && s.has(rowLock)
}

// undoable reports whether s may do something that a rollback undoes. A plain query does not: it has been answered
// all the same. Nor does a rollback give up the lock of a session.
func (s sqlCommand) undoable() bool {
	return s.changesRows() || s.is(definitionVerbs...) || s.is("NOTIFY", "REFRESH") || strings.Contains(string(s), "PG_NOTIFY") ||
		s.is("DO", "EXECUTE") && !s.has(sqlLockFunction) || s.has(compoundStart)
}

// mayUseTables reports whether s is a query or a change that may read or write a table.
func (s sqlCommand) mayUseTables() bool {
	return s.changesRows() || s.is("SELECT", "WITH", "COPY") && s.has(fromClause) || s.is("DO", "EXECUTE") && s.undoable()
}

// begins reports whether s begins a transaction.
func (s sqlCommand) begins() bool { return s.is("BEGIN", "START") && !s.has(compoundStart) }

// setsUp reports whether s only sets up or tests the session.
func (s sqlCommand) setsUp() bool {
	return s == "SELECT 1" || s.is("", "SET", "SHOW", "RESET", "DEALLOCATE", "USE")
}

// mainCommand returns the first of the commands that does more than to set up the session or to begin a transaction.
func mainCommand(commands []sqlCommand) sqlCommand {
	if i := slices.IndexFunc(commands, func(s sqlCommand) bool { return !s.begins() && !s.setsUp() }); i >= 0 {
		return commands[i]
	}
	return ""
}
