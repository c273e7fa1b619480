package replica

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

// A load is the state of the command that gives the replicas work. The mutex of the journal guards it.
type load struct {
	// submits matches the lines that name a task. It is learned from printed, which has the first lines.
	submits *regexp.Regexp
	printed history.Events
	// last is when it last submitted a task.
	last   time.Duration
	paused bool
}

// ignored returns the last line that has a digit, and that l.submits does not match, or "".
func (l *load) ignored() string {
	for _, line := range slices.Backward(l.printed) {
		if hasDigit(line.Detail) && !l.submits.MatchString(line.Detail) {
			return line.Detail
		}
	}
	return ""
}

// pollInterval is how often a condition is tested that looks at all tasks.
const pollInterval = 50 * time.Millisecond

// runLoad repeats the load until ctx ends.
func (g *group) runLoad(ctx context.Context, env *environment) {
	for g.app.Load != "" && ctx.Err() == nil {
		if !g.loadMustWait() {
			_ = g.shell(ctx, env, g.app.Load, g.readLoad) // a fault of the server may make it fail
		}
		g.d.Sleep(repeatDelay)
	}
}

// throttle waits for the exit of a command, and stops it whenever the load must wait. Unlike a kill, that lets it keep
// its count of IDs. One that exits within a second is not stopped.
func (g *group) throttle(p *live.Process) {
	for delay := time.Second; ; delay = pollInterval {
		select {
		case <-p.Done():
			return
		case <-time.After(delay):
		}
		switch wait := g.loadMustWait(); {
		case wait == p.Stopped():
		case wait:
			p.Stop()
		default:
			p.Continue()
		}
	}
}

// loadMustWait reports whether the script has paused the load, or the replicas are far behind it. Since the tasks that
// seem to wait may be lost, the load goes on once none has begun or been submitted for a while.
func (g *group) loadMustWait() bool {
	const maxWaiting, quiet = 10, 2 * time.Second
	return g.tasks != nil && g.tasksShow(func(l *history.TaskLog) bool {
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

// readLoad handles a line of the load's output.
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

// noteSubmission notes the task that a line of the load names, if any. A word without a digit, such as OK, is no ID.
// g.mu must be held.
func (g *group) noteSubmission(line history.Event) {
	if id := g.taskID(g.load.submits, line.Detail); hasDigit(id) {
		e := history.Event{At: line.At, Op: history.OpSubmit, Phase: history.Info, Task: id}
		g.load.last = e.Time()
		g.tasks.log.Add(e)
		g.d.Note(e)
	}
}

func hasDigit(s string) bool { return strings.ContainsFunc(s, unicode.IsDigit) }

// learnSubmissions finds the lines in which the load has named the tasks so far, and follows such lines from now on.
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

// submitPattern returns a regular expression for the first kind of line that has named several tasks, or nil.
func submitPattern(lines history.Events, tasks []*history.Task) *regexp.Regexp {
	var patterns []*regexp.Regexp // of earlier tasks
	for _, t := range tasks {
		var own []*regexp.Regexp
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

// likeText returns a regular expression for texts that differ from text only in their numbers and IDs.
func likeText(text string) string {
	parts := number.Split(text, -1)
	for i := range parts {
		parts[i] = regexp.QuoteMeta(parts[i])
	}
	return strings.Join(parts, `[\w.-]+`)
}

// likeID returns a group for words that have no other punctuation than id, and at least half its length.
func likeID(id string) string {
	class := `\w\-`
	for _, c := range punctuation.FindAllString(id, -1) {
		class += regexp.QuoteMeta(c)
	}
	return fmt.Sprintf(`([%s]{%d,})`, class, (len(id)+1)/2)
}

var (
	// number matches a number, or an ID with a digit.
	number      = regexp.MustCompile(`[\w.-]*\d[\w.-]*`)
	punctuation = regexp.MustCompile(`[^\w-]`)
)
