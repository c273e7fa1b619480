package replica

// This file runs the load: the user's --load command, which gives the replicas something to do.
//
// For an application with tasks, the load may print the ID of each task that it submits, so that the
// checker can notice a task that never begins. The user gives no pattern for those lines. Instead,
// the first run learns a pattern by searching the load's output for the IDs of tasks that have begun.

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/live"
)

// A load is the state of the --load command. journal.mu guards it.
type load struct {
	// submits matches the lines with which the load reports a submitted task, and captures the task's
	// ID. It is nil if no such pattern is known.
	submits *regexp.Regexp
	// printed has the first maxLines lines of the load's output, from which submits is learned. Only
	// At and Detail are set in each event.
	printed history.Events
	// last is when the load last reported a submitted task, or 0.
	last time.Duration
	// paused reports whether the script has paused the load; see pauseLoad.
	paused bool
}

// ignored returns the last line of the load that might name a task, because it has a digit, but that
// l.submits does not match. The report shows the line, to warn that such tasks are not followed. The
// result is "" if there is no such line. l.submits must not be nil.
func (l *load) ignored() string {
	for _, line := range slices.Backward(l.printed) {
		if hasDigit(line.Detail) && !l.submits.MatchString(line.Detail) {
			return line.Detail
		}
	}
	return ""
}

// pollInterval is the time between two tests of a condition on the task log. Such a condition looks
// at all tasks, so it is polled rather than tested after every event.
const pollInterval = 50 * time.Millisecond

// runLoad runs the load command, and runs it again whenever it exits, until ctx ends. It returns at
// once if the application has no load.
func (g *group) runLoad(ctx context.Context, env *environment) {
	for g.app.Load != "" && ctx.Err() == nil {
		if !g.loadMustWait() {
			// The error is ignored, because a fault of the server may well make the load fail.
			_ = g.shell(ctx, env, g.app.Load, g.readLoad)
		}
		g.d.Sleep(repeatDelay)
	}
}

// throttle waits until the command p exits. Meanwhile it suspends p whenever the load must wait, and
// resumes p afterwards. The command is suspended rather than killed because it may number its tasks
// with a counter, and would repeat IDs after a restart.
//
// A command is never suspended in its first second. A load that exits sooner is held back between two
// runs instead, by runLoad.
func (g *group) throttle(p *live.Process) {
	for delay := time.Second; ; delay = pollInterval {
		select {
		case <-p.Done():
			return
		case <-time.After(delay):
		}
		switch wait := g.loadMustWait(); {
		case wait == p.Stopped():
			// The command is already in the right state.
		case wait:
			p.Stop()
		default:
			p.Continue()
		}
	}
}

// loadMustWait reports whether the load must submit no tasks for now, because the script has paused
// it or because the replicas are far behind. It is always false for an application with a leader.
func (g *group) loadMustWait() bool {
	// The replicas are behind if this many submitted tasks have not begun.
	const maxWaiting = 10
	// Tasks that seem to be waiting may in fact be lost, and would hold up the load forever. So the
	// load goes on once no task has been submitted or begun for this long.
	const quiet = 2 * time.Second
	return g.tasks != nil && g.tasksShow(func(l *history.TaskLog) bool {
		// With the zero profile, Unfinished returns only the tasks that have not begun.
		var beginsOnly history.TaskProfile
		behind := len(l.Unfinished(beginsOnly, history.Forever)) >= maxWaiting
		return g.load.paused || behind && g.d.Now() < max(g.load.last, l.BacklogEnd(beginsOnly))+quiet
	})
}

// pauseLoad keeps the load from submitting tasks until resume is called.
func (g *group) pauseLoad() (resume func()) {
	set := func(paused bool) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.load.paused = paused
	}
	set(true)
	return func() { set(false) }
}

// readLoad is called for each line of the load's output. It records the task that the line submits,
// if any, and keeps the line for learnSubmissions.
func (g *group) readLoad(line string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	e := history.Event{At: int64(g.d.Now()), Detail: g.secrets.String(strings.TrimSpace(line))}
	if g.load.submits != nil {
		g.noteSubmission(e)
	}
	if len(g.load.printed) < maxLines {
		g.load.printed = append(g.load.printed, e)
	}
}

// noteSubmission adds a submission to the history if a line of the load matches g.load.submits. The
// ID must contain a digit, so that a word such as OK is not taken for a task. g.mu must be held.
func (g *group) noteSubmission(line history.Event) {
	if id := g.taskID(g.load.submits, line.Detail); hasDigit(id) {
		e := history.Event{At: line.At, Op: history.OpSubmit, Phase: history.Info, Task: id}
		g.load.last = e.Time()
		g.tasks.log.Add(e)
		g.d.Note(e)
	}
}

func hasDigit(s string) bool { return strings.ContainsFunc(s, unicode.IsDigit) }

// learnSubmissions tries to learn g.load.submits from the load's output so far, unless the pattern is
// known already. If it succeeds, it records the submissions in the earlier lines, and readLoad
// records those in later lines.
func (g *group) learnSubmissions() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.load.submits != nil {
		return
	}
	g.load.submits = submitPattern(g.load.printed, g.tasks.log.Tasks)
	for _, line := range g.load.printed {
		g.noteSubmission(line)
	}
}

// submitPattern returns a regular expression for the lines with which the load reports its tasks. The
// expression has one group, which captures the ID. The result is nil if no pattern is found.
//
// Each line that contains the ID of a known task is generalized into a candidate pattern. The first
// candidate that also captures the ID of another task wins, because a single match may be chance. For
// example, given the tasks 1 and 2, the line "INSERT 0 1" yields a candidate, but that candidate is
// confirmed only if there is also a line such as "INSERT 0 2".
func submitPattern(lines history.Events, tasks []*history.Task) *regexp.Regexp {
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

// likeID returns a capturing group that matches IDs which look like id. They consist of letters,
// digits, underscores, hyphens and any other punctuation that id has, and are at least half as long
// as id. The least length keeps a short reply such as "1" from being taken for an ID such as
// "a1b2c3".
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
