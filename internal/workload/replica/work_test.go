package replica

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/wire/wiretest"
)

// A conversation is some requests, with their classifier.
type conversation struct {
	*Classifier
	log *wire.Log
}

// converse returns a conversation. wiretest.Converse describes the lines.
func converse(work string, lines ...string) conversation {
	c, _ := NewClassifier(work, history.Work{}, new(redact.Redactor))
	return conversation{c, wiretest.Converse(lines...)}
}

// Client 0 leads in a run without faults. The question is whether the last line is work.
func TestWorkExcludesRefusals(t *testing.T) {
	const fenced, plain = " eval if_ok_then_return_redis.call('rpush',KEYS[1],1)_end 1 results -> ", " eval return_redis.call('hset',KEYS[1],1,1) 1 results -> "
	for name, c := range map[string]struct {
		pattern string
		lines   []string
		want    bool
	}{
		"a fence":                      {"results", []string{"0" + fenced + ":1", "1" + fenced + ":0"}, false},
		"refusals before it led":       {"results", []string{"0" + fenced + ":0", "0" + fenced + ":1", "1" + fenced + ":0"}, false},
		"a script without a result":    {"results", []string{"0" + fenced + "$-1", "1" + fenced + "$-1"}, true},
		"a script that may return 0":   {"results", []string{"0" + fenced + ":1", "0" + fenced + ":0", "1" + fenced + ":0"}, true},
		"a script without a condition": {"results", []string{"0" + plain + ":1", "1" + plain + ":0"}, true},
		"an existing field":            {"results", []string{"0 hset results a 1 -> :1", "1 hset results a 2 -> :0"}, true},
		"a long list":                  {"results", []string{"1 rpush results a -> :404"}, true},
		"a conditional command":        {"results", []string{"1 set results a nx -> $-1"}, false},
		"no row":                       {"results", []string{"1 UPDATE results SET a = 1 -> UPDATE 0"}, false},
		"a row":                        {"results", []string{"1 UPDATE results SET a = 1 -> UPDATE 10"}, true},
		"a reply that matches":         {"results -> [1-9]", []string{"1" + fenced + ":1"}, true},
		"one that does not":            {"results -> [1-9]", []string{"0" + fenced + ":0", "1" + fenced + ":0"}, false},
		"a chosen 0":                   {"results -> 0", []string{"1" + fenced + ":0"}, true},
	} {
		w, got := converse(c.pattern, c.lines...), false
		for _, q := range w.log.Since(0) {
			got = w.IsWork(q)
		}
		later, _ := NewClassifier(c.pattern, history.Work{Every: 1, AmbiguousWork: w.Learned()}, w.secrets)
		if again := later.IsWork(w.log.Get(w.log.Last())); got != c.want || again != c.want {
			t.Errorf("%s: got %t, and %t in a later run", name, got, again)
		}
	}
}

func TestLockInConfigMapIsNoWork(t *testing.T) {
	c, _ := NewClassifier("", history.Work{LockRequests: `leader(\s|$)`}, new(redact.Redactor))
	for text, want := range map[string]bool{"update configmaps leader": false, "update configmaps other": true, "update pods leader": true} {
		if got := c.Attempts(wire.Request{Op: text[:strings.LastIndex(text, " ")], Text: text}); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

// A password may be a word of the work, such as the name of a function. The profile has it masked.
func TestAmbiguousWorkWithASecretIsWork(t *testing.T) {
	w := converse("report", "0 fcall marlin-report 0 -> :0")
	w.secrets.Add("marlin")
	q := w.log.Get(w.log.Last())
	if q.Outcome() != wire.Ambiguous || !w.IsWork(q) {
		t.Fatalf("%+v is no ambiguous work", q)
	}
	later, _ := NewClassifier("report", history.Work{Every: 1, AmbiguousWork: w.secrets.String(w.Learned())}, w.secrets)
	if !later.IsWork(q) {
		t.Error("it is no work in a later run")
	}
}

// A pattern for lines of output, such as "begin 7", must not find a task in each transaction.
func TestStartOfTransactionIsNoWork(t *testing.T) {
	for line, want := range map[string]bool{
		"0 BEGIN -> BEGIN": false,
		"0 Begin isolation level serializable -> BEGIN":           false,
		"0 BEGIN READ ONLY; -> BEGIN":                             false,
		"0 START TRANSACTION -> START TRANSACTION":                false,
		"0 BEGIN WORK; INSERT INTO runs VALUES (7) -> INSERT 0 1": true,
		"0 start job-7 -> +OK":                                    true,
	} {
		w := converse(`(?i)^(?:begin|start) (\S+)`, line)
		if got := w.IsWork(w.log.Get(w.log.Last())); got != want {
			t.Errorf("%s: got %v", line, got)
		}
	}
}

// A user copies the pattern from a story, which shows the gloss. The text of a gRPC request has only its size.
func TestWorkMatchesTheWordsOfAStory(t *testing.T) {
	write := wire.Request{
		Op: "KV/Txn", Text: "KV/Txn (95 bytes)", Gloss: "KV/Txn put plan=7 if create(leader) = 3",
		Reply: "38 bytes", ReplyGloss: "OK", Delivered: 1,
	}
	resign := write
	resign.Gloss, resign.ReplyGloss = "KV/Txn delete leader if create(leader) = 3", "1 deleted"
	for _, pattern := range []string{"put plan", "Txn .* -> OK"} {
		c, _ := NewClassifier(pattern, history.Work{}, new(redact.Redactor))
		if !c.IsWork(write) || c.IsWork(resign) {
			t.Errorf("%s: the write is work: %t; the resignation is: %t", pattern, c.IsWork(write), c.IsWork(resign))
		}
	}
}
