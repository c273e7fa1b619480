package wire

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/redact"
)

// statement is SQL with the text of its parameters.
type statement struct {
	sql, parameters string
	commands        []sqlCommand
}

// maxSQL bounds the work for a statement. Only its data can make one longer.
const maxSQL = 256 << 10

// abridge returns sql without its middle if it is too long. Both ends stay, since they may control a transaction.
func abridge(sql string) string {
	if len(sql) <= maxSQL {
		return sql
	}
	head, tail := sql[:maxSQL/2], sql[len(sql)-maxSQL/2:]
	if strings.Count(sql[len(head):len(sql)-len(tail)], "'")%2 != 0 { // or strings and the rest would change places
		head += "'"
	}
	return head + tail
}

var sqlComment = regexp.MustCompile(`(?s)'[^']*'|--[^\n]*|/\*.*?\*/`)

// plainSQL returns SQL on one line, without comments.
func plainSQL(sql string) string {
	return strings.Trim(words(sqlComment.ReplaceAllStringFunc(sql, func(s string) string {
		if s[0] == '\'' {
			return s
		}
		return " "
	})), "; ")
}

// sqlRequest describes statements that are sent together. It is named after the first that does more
// than to set up the session or to begin a transaction.
func sqlRequest(executed []statement) Request {
	var texts, glosses []string
	var commands []sqlCommand
	for _, s := range executed {
		sql := plainSQL(s.sql)
		commands = append(commands, s.commands...)
		limit := maxLine
		if s.parameters != "" {
			limit = maxPart
		}
		texts = append(texts, words(cutMiddle(tidy(sql, maxScanned), limit), labeled("with ", s.parameters)))
		glosses = append(glosses, words(cutMiddle(tidy(sql, maxScanned), maxGloss-maxLine), labeled("with ", s.parameters)))
	}
	text := cmp.Or(strings.Join(texts, "; "), "ping")
	op := mainCommand(commands).verb()
	r := Request{Op: op, Text: text, Class: sqlClass(commands)}
	if i := slices.IndexFunc(commands, sqlCommand.begins); op == "" && i >= 0 {
		r.Op = commands[i].verb()
	} else if op == "" {
		r.Op, r.Background = "ping", true
		if len(commands) > 0 {
			r.Op = cmp.Or(commands[0].verb(), r.Op)
		}
	}
	if !slices.Equal(glosses, texts) { // what tells two statements apart may be in the middle
		r.Gloss = strings.Join(glosses, "; ")
	}
	switch {
	case slices.Contains(writeVerbs, op):
		r.refusal = nothingWritten
	case op == "COMMIT":
		r.refusal = rolledBack
	case op == "WITH": // the reply counts only the rows of its last part
		r.refusal, r.ambiguous = nothingWritten, true
	case op == "SELECT":
		r.refusal, r.ambiguous = returnedFalse, true
	}
	for _, s := range executed {
		s.describeLock(&r)
	}
	if op == "DELETE" && len(executed) == 1 {
		r.Deletes = executed[0].deletion()
	}
	return r
}

// endVerbs begin the statements that end a transaction.
var endVerbs = []string{"COMMIT", "END", "ROLLBACK"}

// The replies by which statements are refused.
var (
	nothingWritten = regexp.MustCompile(`^((BEGIN|COMMIT|SET|INSERT 0 0|(UPDATE|DELETE|MERGE) 0|OK, 0 affected|no rows|error .*)(; |$))+$`)
	rolledBack     = regexp.MustCompile(`^ROLLBACK$`)
	returnedFalse  = regexp.MustCompile(`^SELECT 1 \(f\)$`)
	lockRefusal    = regexp.MustCompile(`\((f|0|NULL)\)|; error `)
)

var (
	// The functions for the locks of a connection, in PostgreSQL and MySQL. The group is the name of the lock.
	lockCall      = regexp.MustCompile(`(?i)\b(?:pg_(?:try_)?advisory_lock\s*\(([^)]+)|GET_LOCK\s*\(([^,)]+))`)
	unlockCall    = regexp.MustCompile(`(?i)\b(?:pg_advisory_unlock\s*\(([^)]+)|RELEASE_LOCK\s*\(([^,)]+))`)
	unlockAllCall = regexp.MustCompile(`(?i)\b(pg_advisory_unlock_all|RELEASE_ALL_LOCKS)\s*\(|^DISCARD ALL`)

	deleteStatement = regexp.MustCompile(`(?i)^(?:BEGIN; )?DELETE FROM ([^\s;]+)([^;]*)(?:; COMMIT)?$`)
	// comparedValue matches the value of a parameter, or one with which a column is compared. MySQL's parameters have no quotes.
	comparedValue = regexp.MustCompile(`= ?(?:'([^']+)'|([^\s'$();]+))`)
)

// describeLock sets the lock that s takes or releases, if any.
func (s statement) describeLock(r *Request) {
	sql := cut(s.sql, maxScanned)
	hold := func(call []string) Hold {
		name := words(call[1], call[2])
		if strings.Contains(name, "$") {
			name = s.parameters
		}
		r.refusal, r.ambiguous = lockRefusal, false
		return Hold{Name: name, Owner: thisConnection, Counted: true}
	}
	switch lock, unlock := lockCall.FindStringSubmatch(sql), unlockCall.FindStringSubmatch(sql); {
	case lock != nil && unlock != nil: // the order is unknown
	case lock != nil:
		r.Takes = hold(lock)
	case unlock != nil:
		r.Releases = hold(unlock)
	case unlockAllCall.MatchString(sql):
		r.Releases = Hold{Owner: thisConnection}
	}
}

// deletion returns what s deletes, or nil if it does more than that.
func (s statement) deletion() *Deletion {
	parts := deleteStatement.FindStringSubmatch(tidy(plainSQL(s.sql), maxScanned))
	if parts == nil {
		return nil
	}
	d := &Deletion{From: parts[1]}
	for _, value := range comparedValue.FindAllStringSubmatch(parts[2]+" "+s.parameters, maxItems) {
		d.Keys = append(d.Keys, value[1]+value[2])
	}
	return d
}

// cutMiddle is like cut, but keeps the end, where a statement has its condition.
func cutMiddle(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return cut(s, limit/2) + strings.ToValidUTF8(redact.FromProcess().Slice(s, len(s)-limit/2, len(s)), "")
}
