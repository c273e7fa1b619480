package tasks

// This file turns the lines and requests that match --task or --done into events of the history. Each
// event says that a replica has begun a task or is done with it.

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// A taskTracker follows the tasks of one probe.
type taskTracker struct {
	// beginPattern is the pattern of --task. It matches where a task begins, and captures the task's
	// ID. It is nil if the tasks are timed.
	beginPattern *regexp.Regexp
	// donePattern is the pattern of --done. It matches where a task ends, and captures the task's ID.
	// It is nil if the user gave none.
	donePattern *regexp.Regexp

	// The group's mutex guards the remaining fields.

	// events has the events of the replicas and the load so far.
	events history.Events
	// log is the task log: the same events, grouped by task.
	log worklog.TaskLog
	// beginnings has, by the ID of a task, the lines or requests with which the task has begun.
	beginnings map[string][]string
	// printed has, by the ID of a task, the first line of output that named the task.
	printed map[string]string
}

// add records the next event.
func (k *taskTracker) add(e history.Event) {
	k.events = append(k.events, e)
	k.log.Add(e)
}

// wholeJob is the ID of the task that a pattern without a group stands for.
const wholeJob = "job"

// taskID tries the pattern on each of the texts, and returns the ID that the first match captures. It
// returns "" if the pattern is nil or matches no text.
func (g *group) taskID(pattern *regexp.Regexp, texts ...string) string {
	if pattern == nil {
		return ""
	}
	for _, text := range texts {
		if m := pattern.FindStringSubmatch(text); len(m) > 1 {
			return g.showable(m[1])
		} else if m != nil {
			return wholeJob
		}
	}
	return ""
}

// showable returns the ID of a task, or a short hash if the ID cannot be shown in a report because it is binary,
// is very long or contains a secret. Unlike masking or truncation, hashing keeps different IDs different.
func (g *group) showable(id string) string {
	const maxID = 200 // bytes
	binary := strings.ContainsFunc(id, func(c rune) bool { return !unicode.IsPrint(c) || c == unicode.ReplacementChar })
	if binary || len(id) > maxID || g.Secrets().String(id) != id {
		return fmt.Sprintf("#%.6x", sha256.Sum256([]byte(id)))
	}
	return id
}

// noteTask records that r has begun or finished a task, if one of the texts matches --task or
// --done. It returns the task's ID, or "" if nothing matched.
//
// For a line of output, the texts parameter has just that line. For a request it has several,
// such as "LPOP q" and "LPOP q -> job7", because the user's pattern may include the reply, and may be
// written for the request's gloss. The parameter at is the time of the event, or 0 for the current
// time.
func (g *group) noteTask(r *replica.Replica, at int64, texts ...string) string {
	begun := g.taskID(g.tasks.beginPattern, texts...)
	done := g.taskID(g.tasks.donePattern, texts...)
	if g.app.NamesWholeJob() && g.app.Exclusive { // each process makes a run of its own
		run := strings.NewReplacer(wholeJob, fmt.Sprintf("run-%d.%d", r.Index(), r.Status().Exits+1))
		begun, done = run.Replace(begun), run.Replace(done)
	}
	g.Lock()
	// A text may match both patterns with the same ID. For example, --task 'job (\d+)' also matches
	// "job 7 done". If r is already running that task, the text only ends the task, because a second
	// beginning would look like a task that ran twice. Otherwise the text both begins and ends it.
	// A pattern without a group may match any number of times while the job runs.
	onlyEnds := (begun == done || g.app.NamesWholeJob()) && g.tasks.log.Running(r.Index(), begun)
	if begun != "" && !onlyEnds {
		g.tasks.beginnings[begun] = append(g.tasks.beginnings[begun], texts[0])
	}
	g.Unlock()
	if begun != "" && !onlyEnds {
		r.Note(history.Event{At: at, Op: history.OpTask, Phase: history.Invoke, Task: begun})
	}
	if done != "" {
		r.Note(history.Event{At: at, Op: history.OpTask, Phase: history.OK, Task: done})
	}
	return cmp.Or(begun, done)
}

// noteLine records the task that a line of r's output begins or ends. It leaves any other line to be
// recorded as ordinary output; see replica.Hooks.Line.
func (g *group) noteLine(r *replica.Replica, line string) (op history.Op, record bool) {
	id := g.noteTask(r, 0, line)
	if id != "" {
		g.Lock()
		defer g.Unlock()
		g.tasks.printed[id] = cmp.Or(g.tasks.printed[id], line)
	}
	return history.OpOutput, id == ""
}

// noteRequest records the task that q begins or ends, if any. It returns false if it is too early to
// tell. Package replica then calls it with q again later.
func (g *group) noteRequest(q wire.Request) bool {
	// If q is part of a transaction that has not committed yet, wait. The transaction may still be
	// rolled back, and an event cannot be removed from the task log once it has been recorded.
	if q.Outcome() == wire.Applied && q.TookEffect() == 0 {
		return false
	}
	if g.classifier.IsWork(q) {
		g.noteTaskRequest(q)
	}
	return true
}

// noteTaskRequest records the task that the request q begins or ends. q must have taken effect.
func (g *group) noteTaskRequest(q wire.Request) {
	r := g.Replicas()[q.Client]
	at := q.Sent
	if g.classifier.MatchesReply(q) {
		// The pattern matched only together with the reply, as in "BLPOP q 0 -> job7". Such a
		// blocking request may have been sent long before the task existed. So give the event the
		// current time, and not the time at which q was sent.
		at = g.Now()
	}
	// The proxy's log shortens long values, and marks the cut with "..". Two IDs that differ only in
	// the part that was cut would look the same, and the checker would report one task that ran
	// twice. So a shortened ID is a set-up error.
	glossed := q.Glossed()
	id := g.noteTask(r, int64(at), q.Text, replica.WithReply(q), glossed.Text, replica.WithReply(glossed))
	if strings.Contains(id, "..") {
		g.Stop(g.Failure(r, "the ID %s is shortened in the text of its request, and could be mistaken for another; "+
			"use IDs of fewer than 20 characters, or match lines of output", id))
	}
}

// tasksShow reports whether the task log satisfies the condition. It calls the condition with the
// group's mutex held. To read a replica's state, the condition must therefore use the method
// StatusLocked. The method Status takes the same mutex, and would deadlock.
func (g *group) tasksShow(condition func(*worklog.TaskLog) bool) bool {
	g.Lock()
	defer g.Unlock()
	return condition(&g.tasks.log)
}
