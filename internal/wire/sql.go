package wire

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/redact"
)

// statement is SQL with the text of its parameters.
type statement struct{ sql, parameters string }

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

// setupVerbs begin the statements that only set up a session.
var setupVerbs = []string{"", "SET", "SHOW", "RESET", "DEALLOCATE", "USE"}

// dataVerbs begin the statements that can conflict with another transaction.
var dataVerbs = []string{"SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE", "WITH", "CALL"}

// sqlRequest describes statements that are sent together. It is named after the first that does more
// than to set up the session or to begin a transaction.
func sqlRequest(executed []statement) Request {
	var texts, glosses []string
	var op, begin, setup string
	for _, s := range executed {
		sql := plainSQL(s.sql)
		for part := range strings.SplitSeq(strings.ToUpper(sql), ";") {
			part = strings.TrimLeft(part, " (")
			switch verb := sqlVerb(part); {
			case verb == "BEGIN" || verb == "START":
				begin = verb
			case part == "SELECT 1" || slices.Contains(setupVerbs, verb):
				setup = cmp.Or(setup, verb)
			default:
				op = cmp.Or(op, verb)
			}
		}
		limit := maxLine
		if s.parameters != "" {
			limit = maxPart
		}
		texts = append(texts, words(cutMiddle(tidy(sql, maxScanned), limit), labeled("with ", s.parameters)))
		glosses = append(glosses, words(cutMiddle(tidy(sql, maxScanned), maxGloss-maxLine), labeled("with ", s.parameters)))
	}
	text := cmp.Or(strings.Join(texts, "; "), "ping")
	r := Request{Op: cmp.Or(op, begin, setup, "ping"), Text: text, Background: op == "" && begin == ""}
	r.Class = sqlClass(executed)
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

// sqlVerb returns the first word of a statement in upper case.
func sqlVerb(sql string) string {
	return sql[:len(sql)-len(strings.TrimLeft(sql, "ABCDEFGHIJKLMNOPQRSTUVWXYZ"))]
}

// endVerbs begin the statements that end a transaction.
var endVerbs = []string{"COMMIT", "END", "ROLLBACK"}

// writeVerbs begin the statements that change rows.
var writeVerbs = []string{"INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE"}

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

// followTransaction notes what the reply to the oldest request means for a transaction, which is open afterwards or not.
func followTransaction(c *Conn, open bool, reply string) {
	id := c.pending[0].id
	c.writing = open && (c.writing || id > 0 && c.log.Get(id).Class == fault.Writes)
	switch request := c.pending[0]; {
	case !open:
		aborted := request.op == "ROLLBACK" || rolledBack.MatchString(reply) || errorReply.MatchString(reply)
		c.endTransaction(!aborted, nil)
	case slices.Contains(writeVerbs, request.op):
		c.enlist(request.id)
	}
}

// cutMiddle is like cut, but keeps the end, where a statement has its condition.
func cutMiddle(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return cut(s, limit/2) + strings.ToValidUTF8(redact.FromProcess().Slice(s, len(s)-limit/2, len(s)), "")
}
