package replica

// This file turns the lines and requests that match --task or --done into events of the history,
// which say that a replica has begun a task or is done with it.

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

// A taskTracker follows the tasks of one probe.
type taskTracker struct {
	// begins is the pattern of --task. It matches where a task begins, and captures the task's ID.
	begins *regexp.Regexp
	// done is the pattern of --done, which does the same where a task ends. It is nil if the user
	// gave none.
	done *regexp.Regexp
	// log has the events so far, grouped by task, for the script to wait on. journal.mu guards it.
	log history.TaskLog
}

// trackTasks prepares a new group for an application with tasks. It returns an error if the
// application, the probe or a pattern in the profile is invalid.
func (g *group) trackTasks() (err error) {
	a := g.app
	m := g.probe.Profile.Work
	if err := cmp.Or(a.Validate(), validate(g.probe, Idle, Claim, Work, Ack, Server)); err != nil {
		return err
	}
	// The classifier treats a request as work if the request either begins or ends a task.
	either := a.Task
	g.tasks = &taskTracker{begins: regexp.MustCompile(a.Task)}
	if a.Done != "" {
		g.tasks.done = regexp.MustCompile(a.Done)
		either = fmt.Sprintf("(?:%s)|(?:%s)", a.Task, a.Done)
	}
	if m.Tasks.Submits != "" {
		if g.load.submits, err = regexp.Compile(m.Tasks.Submits); err != nil {
			return err
		}
	}
	g.requests, err = newClassifier(either, m, g.secrets)
	return err
}

// taskID returns the ID that pattern captures in the first of the texts that it matches. It returns
// "" if pattern is nil or matches none of them.
//
// An ID that cannot be shown in a report, because it is binary, very long or contains a secret, is
// replaced by a short hash. Unlike masking or truncation, hashing keeps different IDs different.
func (j *journal) taskID(pattern *regexp.Regexp, texts ...string) string {
	const maxID = 200 // bytes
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

// noteTask records that r has begun or finished a task, if one of the texts matches --task or --done.
// The texts are a line of output, or a request without and with its reply. at is the time of the
// event, or 0 for the current time. noteTask returns the task's ID, or "" if nothing matched.
//
// A text may match both patterns with the same ID. If r is running that task, the text only ends the
// task. Otherwise the text both begins and ends it.
func (r *replica) noteTask(at int64, texts ...string) string {
	begun := r.taskID(r.tasks.begins, texts...)
	done := r.taskID(r.tasks.done, texts...)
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

// noteTaskRequest records the task that the request q begins or ends. q must have taken effect. If
// the log has shortened the task's ID, which it marks with "..", noteTaskRequest stops the script
// with a set-up error.
func (g *group) noteTaskRequest(q wire.Request) {
	r := g.replicas[q.Client]
	at := q.Sent
	if g.requests.matchesReply(q) {
		// The task came with the reply. A blocking request such as BLPOP may have been sent long
		// before the task existed, so date the event from now.
		at = g.d.Now()
	}
	if id := r.noteTask(int64(at), q.Text, q.Text+arrow+q.Reply); strings.Contains(id, "..") {
		g.stop(g.failure(r, "the ID %s is shortened in the text of its request, and could be mistaken for another; "+
			"use IDs of fewer than 20 characters, or match lines of output", id))
	}
}

// tasksShow calls condition with the log of the tasks so far, and returns its result. It holds j.mu
// during the call, so condition may read a replica's state but must not call replica.status.
func (j *journal) tasksShow(condition func(*history.TaskLog) bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return condition(&j.tasks.log)
}
