package wire

// This file follows transactions, so that a write counts only if it is committed; see Request.Outcome.

import (
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
)

// commitState is the state of a request's transaction, if it has one.
type commitState struct {
	uncommitted, rolledBack bool
	// kept reports that some of the request's statements are committed, whatever becomes of the others.
	kept bool
	// orphaned reports that the request's connection has ended, and that no end of its transaction was seen.
	orphaned bool
}

// A transaction has the writes that await their commit, and the savepoints between them.
type transaction struct {
	writes     []ID
	savepoints []savepoint
	// doomed reports that an error has left the transaction no end but a rollback.
	doomed bool
	// writing reports that a transaction of SQL has written or locked something, so that its end is a write.
	writing bool
}

type savepoint struct {
	name   string
	writes int // how many precede it
}

// enlist notes that the effect of a request depends on t.
func (t *transaction) enlist(log *Log, id ID) {
	if n := len(t.writes); n == 0 || t.writes[n-1] != id {
		t.writes = append(t.writes, id)
		log.update(id, func(r *Request) { r.uncommitted, r.rolledBack = !r.kept, false })
	}
}

// undo rolls back all but the first n writes.
func (t *transaction) undo(log *Log, n int) {
	for _, id := range t.writes[n:] {
		log.update(id, func(r *Request) { r.uncommitted, r.rolledBack = false, !r.kept })
	}
	t.writes = t.writes[:n]
}

// end commits t, unless it is doomed, and makes it ready for the next. by is the request that has ended it. If that is
// a write, it took effect when it was delivered, like any other outside of a transaction.
func (t *transaction) end(log *Log, by ID) {
	if t.doomed {
		t.undo(log, 0)
	}
	for _, id := range t.writes {
		log.update(id, func(r *Request) {
			r.commitState = commitState{kept: true}
			if id != by {
				r.committed = log.now()
			}
		})
	}
	*t = transaction{}
}

func (t *transaction) rollBack(log *Log) {
	t.doomed = true
	t.end(log, 0)
}

// orphan notes that the end of t may never be seen.
func (t *transaction) orphan(log *Log) {
	for _, id := range t.writes {
		log.update(id, func(r *Request) { r.orphaned = r.uncommitted })
	}
}

// hangUp settles the open transactions of a connection that has ended. The server rolls back that of the connection
// itself, unless a request that it has not answered has committed it.
func (c *Conn) hangUp() {
	unanswered := func(p call) bool { return p.id > 0 && c.log.Get(p.id).Delivered > 0 }
	if c.unreadable != "" || slices.ContainsFunc(c.pending, unanswered) {
		c.transaction.orphan(c.log)
	} else {
		c.transaction.rollBack(c.log)
	}
	c.log.sessions.leave(c)
}

// sqlControl matches the commands that control a transaction. The groups are the verb, and the name of a savepoint.
var sqlControl = regexp.MustCompile(`^(?:XA )?(COMMIT|END|ROLLBACK|ABORT|SAVEPOINT|RELEASE)\b` +
	`(?:(?: WORK| TRANSACTION)? TO(?: SAVEPOINT)? (.+))?`)

// sqlReply is what a reply says about the commands of its request.
type sqlReply struct {
	executed, failed []sqlCommand // the latter include those that were skipped after the error
	// dooms reports that the error was one of the whole transaction, and open that a transaction goes on.
	dooms, open bool
}

// followSQL notes what the reply to the oldest request means for the connection's transaction.
func (c *Conn) followSQL(reply sqlReply) {
	id, t := c.pending[0].id, &c.transaction
	for _, s := range reply.executed {
		t.follow(c.log, id, s)
		if s.has(bulkLoad) { // its rows have come after the request
			c.log.update(id, func(r *Request) { r.committed = c.log.now() })
		}
	}
	if slices.ContainsFunc(reply.failed, sqlCommand.undoable) && !slices.ContainsFunc(reply.executed, sqlCommand.undoable) {
		c.log.update(id, func(r *Request) { r.rolledBack = true })
	}
	t.doomed = t.doomed || reply.dooms
	t.writing = t.writing || id > 0 && c.log.Get(id).Class == fault.Writes
	if !reply.open {
		t.end(c.log, id)
	}
}

// follow notes that the server has executed s, which is part of a request.
func (t *transaction) follow(log *Log, id ID, s sqlCommand) {
	control := sqlControl.FindStringSubmatch(string(s))
	if control == nil {
		if s.undoable() {
			t.enlist(log, id)
		}
		return
	}
	// latest returns the index of a savepoint, which hides earlier ones of its name.
	latest := func(name string) (i int) {
		for i = len(t.savepoints) - 1; i >= 0 && t.savepoints[i].name != name; {
			i--
		}
		return i
	}
	name := strings.TrimPrefix(strings.TrimPrefix(string(s), "RELEASE "), "SAVEPOINT ")
	switch verb, target := control[1], control[2]; {
	case verb == "SAVEPOINT":
		t.savepoints = append(t.savepoints, savepoint{name, len(t.writes)})
	case verb == "RELEASE":
		if i := latest(name); i >= 0 {
			t.savepoints = t.savepoints[:i]
		}
	case target != "":
		if i := latest(target); i >= 0 {
			t.undo(log, t.savepoints[i].writes)
			t.savepoints = t.savepoints[:i+1]
		} else { // MySQL does not report a transaction as open before it has used a table
			t.undo(log, 0)
			t.savepoints = nil
		}
		t.doomed = false
	case verb == "ROLLBACK" || verb == "ABORT":
		t.rollBack(log)
	case !strings.HasPrefix(string(s), "XA END"):
		t.end(log, id)
	}
}
