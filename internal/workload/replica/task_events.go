package replica

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
)

// A taskTracker follows the tasks of a probe. The mutex of its journal guards the log.
type taskTracker struct {
	begins, done *regexp.Regexp // done may be nil
	log          history.TaskLog
}

// trackTasks prepares a new group for an application with tasks.
func (g *group) trackTasks() (err error) {
	a, m := g.app, g.probe.Profile.Work
	if err := cmp.Or(a.Validate(), validate(g.probe, Idle, Claim, Work, Ack, Server)); err != nil {
		return err
	}
	either := a.Task
	g.tasks = &taskTracker{begins: regexp.MustCompile(a.Task)}
	if a.Done != "" {
		g.tasks.done, either = regexp.MustCompile(a.Done), fmt.Sprintf("(?:%s)|(?:%s)", a.Task, a.Done)
	}
	if m.Tasks.Submits != "" {
		if g.load.submits, err = regexp.Compile(m.Tasks.Submits); err != nil {
			return err
		}
	}
	g.requests, err = newClassifier(either, m, g.secrets)
	return err
}

// taskID returns the group of a pattern in the first text that it matches, or "". The pattern may be nil. An ID that
// cannot be shown is replaced by a hash, which keeps it apart from the others.
func (j *journal) taskID(pattern *regexp.Regexp, texts ...string) string {
	const maxID = 200
	if pattern == nil {
		return ""
	}
	for _, text := range texts {
		m := pattern.FindStringSubmatch(text)
		if len(m) < 2 {
			continue
		}
		id := m[1]
		binary := strings.ContainsFunc(id, func(c rune) bool { return !unicode.IsPrint(c) || c == unicode.ReplacementChar })
		if binary || len(id) > maxID || j.secrets.String(id) != id {
			return fmt.Sprintf("#%.6x", sha256.Sum256([]byte(id)))
		}
		return id
	}
	return ""
}

// noteTask notes the task that a line or a request begins or ends, and returns its ID or "". at is 0 for the current time.
// What matches both patterns ends a task, and also begins it unless it is running.
func (r *replica) noteTask(at int64, texts ...string) string {
	begun, done := r.taskID(r.tasks.begins, texts...), r.taskID(r.tasks.done, texts...)
	r.mu.Lock()
	onlyEnds := begun == done && r.tasks.log.Running(r.index, done)
	r.mu.Unlock()
	if begun != "" && !onlyEnds {
		r.note(history.Event{At: at, Op: history.OpTask, Phase: history.Invoke, Task: begun})
	}
	if done != "" {
		r.note(history.Event{At: at, Op: history.OpTask, Phase: history.OK, Task: done})
	}
	return cmp.Or(begun, done)
}

// noteTaskRequest is like noteTask, for a request that has taken effect.
func (g *group) noteTaskRequest(q wire.Request) {
	r, at := g.replicas[q.Client], q.Sent
	if g.requests.matchesReply(q) { // it may have waited for the task
		at = g.d.Now()
	}
	if id := r.noteTask(int64(at), q.Text, q.Text+arrow+q.Reply); strings.Contains(id, "..") {
		g.stop(g.failure(r, "the ID %s is shortened in the text of its request, and could be mistaken for another; "+
			"use IDs of fewer than 20 characters, or match lines of output", id))
	}
}

// tasksShow reports whether the tasks so far meet a condition.
func (j *journal) tasksShow(condition func(*history.TaskLog) bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return condition(&j.tasks.log)
}
