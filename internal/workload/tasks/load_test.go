package tasks

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
)

func TestSubmitPattern(t *testing.T) {
	for _, c := range []struct{ output, begun, want string }{
		{"OK|a1b2c3|1|d4e5f6|1|9f9f9f|Node.js v20|v20.1", "a1b2c3 d4e5f6", "a1b2c3 d4e5f6 9f9f9f"},
		{"12:00:01 sent (mail:8)|12:00:02 sent (mail:9)|12:00:03 failed (mail:10)|12:00:04 sent (mail:11)", "mail:8 mail:9", "mail:8 mail:9 mail:11"},
		{"INSERT 0 1|1|INSERT 0 1|2|INSERT 0 1|3", "1 2", "1 2 3"},
		{"INSERT 0 1|INSERT 0 1", "1 2", ""},
		{"job-1|job-2", "1 2", ""},
	} {
		var lines history.Events
		var tasks []*worklog.Task
		for line := range strings.SplitSeq(c.output, "|") {
			lines = append(lines, history.Event{Detail: line})
		}
		for id := range strings.FieldsSeq(c.begun) {
			tasks = append(tasks, &worklog.Task{ID: id})
		}
		var got []string
		pattern := learnSubmitPattern(lines, tasks)
		for _, line := range lines {
			if pattern != nil && pattern.MatchString(line.Detail) {
				got = append(got, pattern.FindStringSubmatch(line.Detail)[1])
			}
		}
		if l := (load{submitPattern: pattern, printed: lines}); pattern != nil && l.lastIgnoredLine() == "" {
			t.Errorf("%s: no line is said to be ignored", c.output)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q by %v, want %q", c.output, got, pattern, c.want)
		}
	}
}
