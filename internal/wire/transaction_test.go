package wire

import (
	"strings"
	"testing"
)

// fates returns a letter for each request that has the word "work": K if it took effect, R if it was refused or rolled
// back, O if its transaction is open, and ? otherwise.
func (s *session) fates() (fates string) {
	for _, r := range s.log.Since(0) {
		r.Delivered = 1
		switch {
		case !strings.Contains(r.Text, "work") || r.Background:
		case r.TookEffect() > 0:
			fates += "K"
		case r.Outcome() == Refused:
			fates += "R"
		case r.Outcome() == Applied:
			fates += "O"
		default:
			fates += "?"
		}
	}
	return fates
}

// Each line of a script has a query, the status after it, and the tags of its results, where ! is an error.
func TestRollbacksInPostgres(t *testing.T) {
	const begin, insert, commit, rollback = "BEGIN|T|BEGIN\n", "INSERT INTO work|T|INSERT 0 1\n", "COMMIT|I|COMMIT\n", "ROLLBACK|I|ROLLBACK\n"
	const savepoint, back = "SAVEPOINT a|T|SAVEPOINT\n", "rollback to savepoint \"a\"|T|ROLLBACK\n"
	for script, want := range map[string]string{
		begin + insert:          "O",
		begin + insert + commit: "K",
		begin + insert + savepoint + insert + back + insert + commit:                           "KRK",
		begin + savepoint + insert + savepoint + insert + back + commit:                        "KR",
		begin + savepoint + insert + savepoint + "RELEASE a|T|RELEASE\n" + back + commit:       "R",
		begin + insert + savepoint + "SELECT 1/0|E|!\n" + back + commit:                        "K",
		begin + insert + "SELECT 1/0|E|!\nCOMMIT|I|ROLLBACK\n":                                 "R",
		begin + insert + "COMMIT|I|!\n":                                                        "R",
		begin + insert + "ROLLBACK AND CHAIN|T|ROLLBACK\n" + insert + commit:                   "RK",
		begin + insert + "COMMIT; BEGIN|T|COMMIT,BEGIN\n" + insert + rollback:                  "KR",
		begin + "WITH w AS (DELETE FROM work RETURNING *) TABLE w|T|SELECT 1\n" + rollback:     "R",
		begin + "CALL work()|T|CALL\nSELECT app.work(1)|T|SELECT 1\n" + rollback:               "RR",
		begin + "DO $a$ BEGIN work; END; $a$|T|DO\nCREATE TABLE work ()|T|CREATE\n" + rollback: "RR",
		begin + "SELECT count(*) FROM work|T|SELECT 1\n" + rollback:                            "K",
		begin + "SELECT pg_advisory_lock(hashtext('work'))|T|SELECT 1\n" + rollback:            "K",
		begin + "INSERT INTO work VALUES ('; commit') -- ; commit|T|INSERT 0 1\n" + rollback:   "R",
		begin + "CREATE FUNCTION work() BEGIN ATOMIC SELECT 1; END|T|CREATE\n" + rollback:      "R",
		"BEGIN; INSERT INTO work; ROLLBACK|I|BEGIN,INSERT 0 1,ROLLBACK\n":                      "R",
		"INSERT INTO work; SELECT 1/0|I|INSERT 0 1,!\n":                                        "R",
		"BEGIN; CALL work()|E|BEGIN,!\n":                                                       "R",
		"BEGIN; INSERT INTO work; COMMIT; DELETE FROM t|I|BEGIN,INSERT 0 1,COMMIT,!\n":         "K",
		begin + insert + "hang up":                                                             "R",
	} {
		s := newSession(afterLogin()...)
		for line := range strings.Lines(script) {
			fields := strings.Split(strings.TrimSpace(line), "|")
			if len(fields) == 1 {
				s.FromServer(nil)
				continue
			}
			s.send(up(pg('Q', fields[0]+"\x00")))
			for tag := range strings.SplitSeq(fields[2], ",") {
				if tag == "!" {
					s.send(down(pg('E', "VERROR\x00C22012\x00Mno\x00\x00")))
				} else {
					s.send(down(pg('C', tag+"\x00")))
				}
			}
			s.send(down(pg('Z', fields[1])))
		}
		if got := s.fates(); got != want {
			t.Errorf("got %s, want %s, after\n%s", got, want, script)
		}
	}
}

func TestStatementBeforeSyncIsRolledBack(t *testing.T) {
	s := newSession(afterLogin(
		up(pgParse("", "INSERT INTO work"), pgBind(""), pgExecute, pg('H', "")), down(pg('C', "INSERT 0 1\x00")),
		up(pgSync), down(pg('E', "VERROR\x00C23505\x00Mdeferred\x00\x00"), pgReady),
	)...)
	if got := s.fates(); got != "R" {
		t.Errorf("got %s", got)
	}
}

func TestUnansweredCommitLeavesWritesUnknown(t *testing.T) {
	s := newSession(afterLogin(up(pg('Q', "BEGIN; INSERT INTO work\x00")), down(pg('C', "INSERT 0 1\x00"), pg('Z', "T")))...)
	s.log.Delivered(s.send(up(pg('Q', "COMMIT\x00")))[0].ID)
	if s.FromServer(nil); s.fates() != "?" {
		t.Errorf("got %s", s.fates())
	}
}

func TestInjectedDeadlockRollsBackInMySQL(t *testing.T) {
	packet := func(body string) string { return le32(len(body)) + body }
	ok := func(status string) turn { return down(packet("\x00\x01\x00" + status + "\x00\x00\x00")) }
	s := newSession(append(upTo("mariadb-pymysql", "RELEASE_LOCK", 1), ok("\x00"),
		up(packet("\x03INSERT INTO work")), ok("\x01"), up(packet("\x03DELETE FROM t")))...)
	s.Conflict(s.log.Last())
	if s.send(ok("\x00")); s.fates() != "R" {
		t.Errorf("got %s", s.fates())
	}
}

func TestRollbacksOfRealMySQLClients(t *testing.T) {
	for name, want := range map[string]string{"mariadb-cursor": "RR", "mariadb-upload": "R"} {
		if got := newSession(capture(name).turns...).fates(); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

// A session's commands may each take another connection.
func TestTransactionsOfMongoDB(t *testing.T) {
	const ok, gone = "\x10ok\x00\x01\x00\x00\x00\x10n\x00\x01\x00\x00\x00", "\x10ok\x00\x00\x00\x00\x00\x10code\x00\xfb\x00\x00\x00"
	for script, want := range map[string]string{
		"insert": "O", "insert find commitTransaction": "KK", "insert update abortTransaction": "RR", "insert gone": "R",
		"insert hangUp": "?", "insert hangUp commitTransaction": "K", "insert next insert commitTransaction": "?K",
	} {
		s, number, starts := newSession(), "\x01", "\x08startTransaction\x00\x01"
		for command := range strings.FieldsSeq(script) {
			reply := ok
			switch command {
			case "hangUp":
				s.FromServer(nil)
				continue
			case "next":
				number, starts = "\x02", "\x08startTransaction\x00\x01"
				continue
			case "gone":
				command, reply = "commitTransaction", gone
			}
			s.Conn = s.log.NewConn(1, 2)
			s.send(up(opMsg("\x02" + command + "\x00" + le32(5) + "work\x00\x0alsid\x00\x10txnNumber\x00" + number + "\x00\x00\x00\x08autocommit\x00\x00" + starts)))
			s.send(down(strings.Replace(opMsg(reply), le32(7)+le32(0), le32(0)+le32(7), 1)))
			starts = ""
		}
		if got := s.fates(); got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func FuzzSplitSQL(f *testing.F) {
	f.Add(`SET a = E'\';'; /* ; */ DO $x$ ; $x$; "a;" -- ;`, false)
	f.Add("SAVEPOINT `a`; # ;\nROLLBACK TO a; RELEASE a", true)
	f.Fuzz(func(t *testing.T, sql string, mysql bool) {
		commands := splitSQL(sql, mysql)
		if len(commands) > strings.Count(sql, ";")+1 {
			t.Errorf("got %q", commands)
		}
		s := newSession(up(cmd("GET", "k")))
		s.followSQL(sqlReply{executed: commands})
		if len(s.transaction.writes) > 0 {
			t.Error("a transaction that has ended still has writes")
		}
	})
}
