package wire

// This file follows MongoDB's transactions. They belong to a session, whose commands may take any connection.

import (
	"slices"
	"sync"
)

// mongoSessions has the open transactions of a log, by the IDs of their sessions.
type mongoSessions struct {
	mu   sync.Mutex
	open map[string]*mongoTransaction
}

type mongoTransaction struct {
	transaction
	number string
	last   *Conn // on which it was last used
}

// mongoWrites are the commands whose effect in a transaction depends on its commit.
var mongoWrites = []string{"insert", "update", "delete", "findandmodify", "bulkwrite", "create", "createindexes"}

// follow notes what the reply to a command in a transaction means for that transaction.
func (s *mongoSessions) follow(c *Conn, id ID, command *mongoCall, reply bsonFields) {
	const noSuchTransaction = "251"
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.open[command.session]
	if t != nil && t.number != command.number {
		if !command.starts { // it has come too late for an earlier transaction
			return
		}
		t.orphan(c.log)
		t = nil
	}
	if t == nil {
		t = &mongoTransaction{number: command.number}
	}
	ok := reply.get("ok").text == "1"
	switch {
	case ok && command.name == "committransaction": // even with an error of the write concern
		t.end(c.log, id)
	case ok && command.name == "aborttransaction", reply.get("code").text == noSuchTransaction:
		t.rollBack(c.log)
	case ok && slices.Contains(mongoWrites, command.name):
		t.enlist(c.log, id)
	}
	t.last = c
	if len(t.writes) == 0 {
		delete(s.open, command.session)
	} else {
		s.open[command.session] = t
	}
}

// leave notes that c has ended. Its client may have died, or may yet commit on another connection.
func (s *mongoSessions) leave(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.open {
		if t.last == c {
			t.orphan(c.log)
		}
	}
}
