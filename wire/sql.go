package wire

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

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
	var texts []string
	var op, begin, setup string
	for _, s := range executed {
		sql := plainSQL(s.sql)
		for part := range strings.SplitSeq(strings.ToUpper(sql), ";") {
			part = strings.TrimLeft(part, " (")
			verb := part[:len(part)-len(strings.TrimLeft(part, "ABCDEFGHIJKLMNOPQRSTUVWXYZ"))]
			switch {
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
	}
	text := cmp.Or(strings.Join(texts, "; "), "ping")
	return Request{Op: cmp.Or(op, begin, setup, "ping"), Text: text, Background: op == "" && begin == ""}
}

// cutMiddle is like cut, but keeps the end, where a statement has its condition.
func cutMiddle(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return cut(s, limit/2) + strings.ToValidUTF8(redact.FromProcess().Slice(s, len(s)-limit/2, len(s)), "")
}
