package tasks

// This file follows the load: the user's --load command, which submits tasks.
//
// The load may print the ID of each task that it submits, so that the checker can notice a task that
// never begins. The user gives no pattern for those lines. Instead, the first run learns a pattern by
// searching the load's output for the IDs of tasks that have begun.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// A load is the state of the --load command. The group's mutex guards it.
type load struct {
	// submitPattern matches the lines with which the load reports a submitted task, and captures the
	// task's ID. It is nil if no such pattern is known.
	submitPattern *regexp.Regexp
	// printed has the first replica.MaxLines lines of the load's output, from which that pattern is
	// learned. Only At and Detail are set in each event.
	printed history.Events
	// lastSubmittedAt is the time at which the load last reported a submitted task, or 0.
	lastSubmittedAt time.Duration
	// paused reports whether the script has paused the load; see pauseLoad.
	paused bool
}

// lastIgnoredLine returns the last line of the load's output that has a digit but does not match
// l.submitPattern, or "" if there is none. The digit may be part of the ID of a submitted task. That
// submission was not recorded, so the checker would not notice if the task never began. The report
// shows the line to warn the user. l.submitPattern must not be nil.
func (l *load) lastIgnoredLine() string {
	for _, line := range slices.Backward(l.printed) {
		if hasDigit(line.Detail) && !l.submitPattern.MatchString(line.Detail) {
			return line.Detail
		}
	}
	return ""
}

// pollInterval is the time between two tests of a condition on the task log. Such a condition looks
// at all tasks, so it would be too slow to test it after every event.
const pollInterval = 50 * time.Millisecond

// The replicas are far behind if maxWaiting submitted tasks have not begun.
const maxWaiting = 10

// loadMustWait reports whether the load must submit no tasks for now, because the script has paused
// the load or because the replicas are far behind.
func (g *group) loadMustWait() bool {
	// A task that seems to be waiting may in fact be lost. Enough lost tasks would make the replicas
	// seem behind forever. So the load resumes once this much time has passed in which it has
	// submitted no task, and none of its tasks has begun.
	const quiet = 2 * time.Second
	return g.tasksShow(func(l *worklog.TaskLog) bool {
		// The two methods of the task log below take a profile, which changes what they count. Pass
		// an empty profile on purpose. It says that the ends of tasks are not seen, so Unfinished
		// returns only the tasks that have not begun. Given the empty profile, BacklogEnd returns the
		// last time at which a task that the load has reported began for the first time.
		var beginsOnly history.TaskProfile
		behind := len(l.Unfinished(beginsOnly, history.Forever)) >= maxWaiting
		return g.load.paused || behind && g.Now() < max(g.load.lastSubmittedAt, l.BacklogEnd(beginsOnly))+quiet
	})
}

// pauseLoad keeps the load from submitting tasks until resume is called.
func (g *group) pauseLoad() (resume func()) {
	set := func(paused bool) {
		g.Lock()
		defer g.Unlock()
		g.load.paused = paused
	}
	set(true)
	return func() { set(false) }
}

// readLoad is called for each line of the load's output. It records the submitted task that the line
// reports, if any, and keeps the line for learnSubmissions.
func (g *group) readLoad(line string) {
	g.Lock()
	defer g.Unlock()
	line = strings.TrimSpace(line)
	if len(g.load.printed) == replica.MaxLines && !g.load.maySubmit(line) {
		return // masking secrets is the slowest step by far, and nothing is kept of this line
	}
	e := history.Event{At: int64(g.Now()), Detail: g.Secrets().String(line)}
	if g.load.submitPattern != nil {
		g.noteSubmission(e)
	}
	if len(g.load.printed) < replica.MaxLines {
		g.load.printed = append(g.load.printed, e)
	}
}

// maySubmit reports whether l.submitPattern may match the line once its secrets are masked.
func (l *load) maySubmit(line string) bool {
	p := l.submitPattern
	return p != nil && (p.MatchString(line) || strings.Contains(p.String(), redact.Mask))
}

// noteSubmission adds a submission to the history if line.Detail, which is a line of the load's
// output, matches g.load.submitPattern. The captured ID must contain a digit, so that a word such
// as OK is not taken for a task. The caller must hold the group's mutex.
func (g *group) noteSubmission(line history.Event) {
	if id := g.taskID(g.load.submitPattern, line.Detail); hasDigit(id) {
		e := history.Event{At: line.At, Op: history.OpSubmit, Phase: history.Info, Task: id}
		g.load.lastSubmittedAt = e.Time()
		g.tasks.add(e)
		g.Driver().Note(e)
	}
}

func hasDigit(s string) bool { return strings.ContainsFunc(s, unicode.IsDigit) }

// learnSubmissions tries to learn g.load.submitPattern from the load's output so far, unless the
// pattern is known already. If it succeeds, it records the submissions in the earlier lines, and
// readLoad records those in later lines.
func (g *group) learnSubmissions() {
	g.Lock()
	defer g.Unlock()
	if g.load.submitPattern != nil {
		return
	}
	g.load.submitPattern = learnSubmitPattern(g.load.printed, g.tasks.log.Tasks)
	for _, line := range g.load.printed {
		g.noteSubmission(line)
	}
}

// learnSubmitPattern returns a regular expression for the lines with which the load reports its tasks,
// given the load's output and the tasks that have been seen. The expression captures the ID. The
// result is nil if no pattern is found.
//
// Each line that contains the ID of one of the given tasks yields a candidate pattern. But a line may
// contain an ID by chance, so the result is the first candidate that also captures the ID of a second
// task. For example, the line "sent 1" of task 1 yields a candidate, and the line "sent 2" of task 2
// confirms it.
func learnSubmitPattern(lines history.Events, tasks []*worklog.Task) *regexp.Regexp {
	var patterns []*regexp.Regexp // the candidates from the lines of earlier tasks
	for _, t := range tasks {
		var own []*regexp.Regexp // the candidates from the lines of t
		// word matches a line with the ID as a whole word, and captures the text before and after it.
		word := regexp.MustCompile(`^(|.*[^\w-])` + regexp.QuoteMeta(t.ID) + `(|[^\w-].*)$`)
		for _, line := range lines {
			if !hasDigit(t.ID) || !strings.Contains(line.Detail, t.ID) {
				continue
			}
			for _, p := range patterns {
				if m := p.FindStringSubmatch(line.Detail); len(m) > 1 && m[1] == t.ID {
					return p
				}
			}
			if m := word.FindStringSubmatch(strings.ToValidUTF8(line.Detail, "")); m != nil {
				own = append(own, regexp.MustCompile("^"+likeText(m[1])+likeID(t.ID)+likeText(m[2])+"$"))
			}
		}
		patterns = slices.Concat(patterns, own)
	}
	return nil
}

// likeText returns a regular expression that matches text, and any text that differs from it only in
// numbers and IDs. For example, the expression for "batch 7: sent" also matches "batch 12: sent".
func likeText(text string) string {
	parts := number.Split(text, -1)
	for i := range parts {
		parts[i] = regexp.QuoteMeta(parts[i])
	}
	return strings.Join(parts, `[\w.-]+`)
}

// likeID returns a capturing group that matches IDs which look like id. Such an ID consists of
// letters, digits, underscores, hyphens and any other punctuation that the given ID has. It is at
// least half as long as the given ID. That minimum keeps a short reply such as "1" from being taken
// for an ID such as "a1b2c3".
func likeID(id string) string {
	class := `\w\-`
	for _, c := range punctuation.FindAllString(id, -1) {
		class += regexp.QuoteMeta(c)
	}
	return fmt.Sprintf(`([%s]{%d,})`, class, (len(id)+1)/2)
}

var (
	// number matches a number, or a whole word that contains a digit and so is probably an ID.
	number = regexp.MustCompile(`[\w.-]*\d[\w.-]*`)
	// punctuation matches one character other than a letter, a digit, an underscore or a hyphen.
	punctuation = regexp.MustCompile(`[^\w-]`)
)
