package wire

// This file reads the replies of MySQL and MariaDB, and writes the errors that are injected in their place.

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// myReply is what has arrived of the reply to a statement.
type myReply struct {
	size      int // of what has been read, and has not yet passed
	results   []string
	completed int    // the number of results that are no errors
	failure   uint64 // the number of the error that has ended it
	inRows    bool   // the next packet is a row, or the end of a result set
	rows      int
	firstRow  string
	ended     bool
}

func (d *mySQL) fromServer(c *Conn, b []byte) message {
	p := myPackets{b: b}
	first := p.next()
	switch {
	case p.stopped:
		return message{size: p.size}
	case bytes.HasPrefix(first, []byte(myProgress)):
		return message{size: p.size}
	case !d.greeted:
		d.readGreeting(first)
	case !d.started:
		d.started = first.begins(myOK)
	}
	if len(c.pending) == 0 { // the end of a login, or the reason for closing the connection
		return message{size: p.size}
	}
	text, op := "OK", c.pending[0].op
	s, _ := c.pending[0].detail.(*myStatement)
	switch {
	case s != nil && op != "Prepare":
		return d.readResults(c, b, s)
	case first.begins(myErr):
		text = myError(first, s)
	case op == "Prepare":
		d.readPrepared(&p, first, s)
	case op == "ResetConnection":
		d.inTransaction = false
		c.transaction.rollBack(c.log)
	}
	if p.stopped {
		return message{size: p.size}
	}
	return message{size: p.size, id: c.answer(0, text)}
}

// readGreeting reads the capabilities in HandshakeV10, and takes those for compression out of it.
func (d *mySQL) readGreeting(b reader) {
	half := func(shift int) {
		for i := range min(2, len(b)) {
			d.capabilities |= uint64(b[i]) << (shift + 8*i)
			b[i] &^= byte(uint64(myCompress|myCompressZstd) >> (shift + 8*i))
		}
		b.bytes(2)
	}
	b.string()         // the versions of the protocol and the server
	b.bytes(4 + 8 + 1) // the connection's id, a challenge, a filler
	half(0)
	b.bytes(1 + 2) // the character set, the status
	half(16)
	b.bytes(1 + 6) // the length of the challenge, a filler
	d.capabilities |= b.little(4) << 32
	d.greeted = true
}

// myError describes an ERR packet. The message may quote the user of a login, or a statement.
func myError(b reader, s *myStatement) string {
	b.little(1)
	text := fmt.Sprint("error ", b.little(2))
	if s == nil || mentionsCredential(s.sql) || myCredential.MatchString(s.sql) {
		return text
	}
	b.bytes(len("#HY000"))
	return words(text, tidy(string(b), maxPart))
}

// readPrepared reads COM_STMT_PREPARE_OK and the definitions that follow it.
func (d *mySQL) readPrepared(p *myPackets, first reader, s *myStatement) {
	first.little(1)
	d.statements[first.little(4)] = s
	columns, parameters := first.little(2), first.little(2)
	first.bytes(1 + 2) // a filler, the number of warnings
	if d.capabilities&myOptionalMetadata != 0 && first.begins(0) {
		return
	}
	if parameters > 0 {
		d.readTypes(p, parameters)
	}
	if columns > 0 {
		s.columns, _ = d.readTypes(p, columns)
	}
}

// readTypes reads n definitions of columns, and the status after them.
func (d *mySQL) readTypes(p *myPackets, n uint64) (types []uint64, status uint64) {
	for ; n > 0 && !p.stopped; n-- {
		column := p.next()
		// The type is followed by flags, decimals and a filler.
		column.bytes(len(column) - (1 + 2 + 1 + 2))
		types = append(types, column.little(1))
	}
	if d.capabilities&myDeprecateEOF == 0 {
		_, status = d.readEnd(p.next())
	}
	return types, status
}

// readEnd reads an OK or EOF packet.
func (d *mySQL) readEnd(b reader) (affected, status uint64) {
	if b.little(1) == myEOF && d.capabilities&myDeprecateEOF == 0 {
		b.little(2) // the number of warnings
		return 0, b.little(2)
	}
	affected = b.length()
	b.length() // the last id that was inserted
	return affected, b.little(2)
}

// readResults goes on with the reply to s, the oldest request. A part of it passes by itself if it is long, or if the
// server asks for a file.
func (d *mySQL) readResults(c *Conn, b []byte, s *myStatement) message {
	r, uploading := &d.reply, d.uploading
	if op := c.pending[0].op; op == "Fetch" || op == "FieldList" { // their rows have no head
		r.inRows = true
	}
	for !r.ended && r.size <= maxHeld && d.uploading == uploading {
		p := myPackets{b: b, size: r.size}
		d.readPart(&p, s)
		if p.stopped {
			return message{size: incomplete}
		}
		r.size = p.size
	}
	m := message{size: r.size, continues: c.pending[0].id}
	r.size = 0
	if r.ended {
		c.followSQL(d.outcome(s))
		m.id = c.answer(0, strings.Join(r.results, "; "))
		*r = myReply{}
	}
	return m
}

// readPart reads the head of a result, a row, or the end of a result. It changes nothing if that is incomplete.
// Of a result set, the reply shows the first row.
func (d *mySQL) readPart(p *myPackets, s *myStatement) {
	r := &d.reply
	switch first := p.next(); {
	case p.stopped, bytes.HasPrefix(first, []byte(myProgress)):
	case first.begins(myErr):
		number := first[1:]
		r.results, r.failure, r.ended = append(r.results, myError(first, s)), max(1, number.little(2)), true
	case r.inRows && first.begins(myEOF) && len(first) < myLongest:
		_, status := d.readEnd(first)
		text := r.firstRow
		if r.rows > 1 {
			text += fmt.Sprint(" and ", r.rows-1, " more")
		} else if r.rows == 0 {
			text = "no rows"
		}
		d.endResult(text, status)
	case r.inRows:
		if r.rows++; r.rows == 1 {
			r.firstRow = "(" + strings.Join(s.readRow(first), ", ") + ")"
		}
	case first.begins(myOK):
		affected, status := d.readEnd(first)
		d.endResult(fmt.Sprint("OK, ", affected, " affected"), status)
	case first.begins(myNull):
		d.uploading = true
	default:
		d.readHead(p, first, s)
	}
}

// readHead reads the number of columns of a result set, and their definitions unless the client knows them.
func (d *mySQL) readHead(p *myPackets, first reader, s *myStatement) {
	n := first.length()
	if d.capabilities&(myCacheMetadata|myOptionalMetadata) != 0 && first.begins(0) {
		n = 0
	}
	columns, status := d.readTypes(p, n)
	if p.stopped {
		return
	}
	if n > 0 {
		s.columns = columns
	}
	d.reply.inRows = true
	if status&myCursorExists != 0 {
		d.endResult("no rows", status)
	}
}

// endResult adds a result that is no error to the reply.
func (d *mySQL) endResult(text string, status uint64) {
	r := &d.reply
	if text == "no rows" && status&myCursorExists != 0 {
		text = "a cursor"
	}
	if len(r.results) < maxItems {
		r.results = append(r.results, text)
	}
	r.completed, r.inRows, r.rows, r.ended = r.completed+1, false, 0, status&myMoreResults == 0
	d.inTransaction = status&myInTransaction != 0
}

// The numbers of errors.
const (
	myRecordChanged, myDeadlock = 1020, 1213 // they roll the whole transaction back
	mySyntax                    = 1064
)

// outcome returns what the reply, which has ended, says about the commands of s.
func (d *mySQL) outcome(s *myStatement) (o sqlReply) {
	o.dooms = d.reply.failure == myDeadlock || d.reply.failure == myRecordChanged
	d.inTransaction = d.inTransaction && !o.dooms
	succeeded := len(s.commands)
	if d.reply.failure != 0 { // a procedure may fail after several results
		succeeded = max(0, min(d.reply.completed, succeeded-1))
	}
	for i, command := range s.commands[:min(succeeded+1, len(s.commands))] {
		// These commit the open transaction first, even if they fail once they have been parsed.
		commits := command.begins() || command.is("LOCK") || command.is(definitionVerbs...) && !strings.Contains(string(command), " TEMPORARY ")
		if commits && (i < succeeded || d.reply.failure != mySyntax) {
			o.executed = append(o.executed, "COMMIT")
		}
		if i < succeeded {
			o.executed = append(o.executed, command)
		}
	}
	o.failed, o.open = s.commands[succeeded:], d.inTransaction
	return o
}

func (s *myStatement) readRow(b reader) (values []string) {
	if s.binary {
		const reserved = 2 // bits in the bitmap of NULLs
		b.little(1)
		nulls := b.bytes((len(s.columns) + reserved + 7) / 8)
		return myValues(&b, s.columns, nulls, reserved, nil)
	}
	for len(b) > 0 && len(values) < maxItems {
		if b.begins(myNull) {
			b.little(1)
			values = append(values, "NULL")
		} else {
			values = append(values, value(b.counted(), maxValue))
		}
	}
	return values
}

// conflicts is true for a statement that can wait for the lock of a row.
func (*mySQL) conflicts(op string, detail any) bool {
	s, ok := detail.(*myStatement)
	if !ok || op == "Prepare" {
		return false
	}
	main := mainCommand(s.commands)
	return main.locksRows() && !main.has(notWaiting)
}

// reject answers with an error that undoes only its statement, so that a transaction goes on. That is
// ER_LOCK_WAIT_TIMEOUT if the statement uses a table. Any other, such as GET_LOCK, waits for no such lock, and gets
// ER_USER_LIMIT_REACHED. A conflict is ER_LOCK_DEADLOCK, which rolls the transaction back.
func (d *mySQL) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	s, ok := c.pending[i].detail.(*myStatement)
	if !ok || i > 0 || slices.Contains([]string{"Prepare", "Fetch", "BEGIN", "START", "COMMIT", "ROLLBACK"}, c.pending[i].op) {
		return nil, ""
	}
	body := "\xff\xca\x04#42000User has exceeded the 'max_queries_per_hour' resource"
	switch main := mainCommand(s.commands); {
	case conflict:
		body = "\xff\xbd\x04#40001Deadlock found when trying to get lock; try restarting transaction"
		query := "ROLLBACK"
		if d.capabilities&myQueryAttributes != 0 {
			query = "\x00\x01" + query // one set of no attributes
		}
		c.substitute = substitute{append([]byte{byte(1 + len(query)), 0, 0, 0, myQuery}, query...), newMyStatement("ROLLBACK", false)}
	case main.mayUseTables() || main.is("LOCK") || main.is(definitionVerbs...):
		body = "\xff\xb5\x04#HY000Lock wait timeout exceeded; try restarting transaction"
	}
	return append([]byte{byte(len(body)), 0, 0, 1}, body...), myError(reader(body), s)
}
