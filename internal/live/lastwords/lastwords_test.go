package lastwords

import (
	"strings"
	"testing"
)

func messageOf(output string) string {
	var l Log
	for line := range strings.Lines(output) {
		l.Add(line)
	}
	return l.Message()
}

// In each output, the line that begins with => is the message.
var outputs = map[string]string{
	"Java": `=>Exception in thread "main" SqlException: ERROR: deadlock detected` +
		strings.Repeat("\n\tat example.Frame.readError(Frame.java:1)", 10*maxLines),
	"Java with a cause": `Exception in thread "main" FlywayException: Migration failed
	at org.example.Flyway.migrate(Flyway.java:7)
=>Caused by: org.postgresql.util.PSQLException: ERROR: deadlock detected
  Hint: See the error log for details.
	at org.postgresql.Executor.receiveErrorResponse(Executor.java:2725)
	at java.base/jdk.internal.Failure.invoke0(Native Method)
	... 12 more`,
	"Java through a logger": `=>12:00:01 SqlException: deadlock detected
12:00:01 	at example.Frame.readError(Frame.java:1)`,
	"Python": `Traceback (most recent call last):
  File "job.py", line 3, in read_error
    raise KeyError(name)
KeyError: 'a'

During handling of the above exception, another exception occurred:

Traceback (most recent call last):
  File "errors.py", line 9, in <module>
    fail()
    ~~~~^^
  File "errors.py", line 5, in fail
    raise error
=>db.DeadlockDetected: deadlock detected
[SQL: UPDATE failures SET n = 1]
(Background on this error at: https://example.com/e3q8)`,
	"Node": `/app/errors.js:3
throw new Error(text);
^

=>Error: deadlock detected
    at readError (/app/errors.js:3:7)
    at process.processTicksAndRejections (node:internal/process/task_queues:95:5) {
  severity: 'ERROR'
}

Node.js v22.1.0
npm error Lifecycle script failed`,
	"Go": `=>panic: deadlock detected

goroutine 1 [running]:
main.(*conn).readError(0xc000012345, {0x1, 0x2})
	/app/errors.go:12 +0x25
created by main.failover in goroutine 1
	/app/main.go:5 +0x1a
exit status 2`,
	"Rust": `thread 'main' panicked at src/main.rs:2:5:
=>deadlock detected
stack backtrace:
   0: rust_begin_unwind
             at /rustc/library/std/src/panicking.rs:665:5
   1: core::panicking::panic_fmt
   2: job::read_error
note: Some details are omitted, run with RUST_BACKTRACE=full for a verbose backtrace.`,
	"Rust without a trace": `thread 'main' panicked at src/main.rs:2:5:
=>deadlock detected
note: run with RUST_BACKTRACE=1 environment variable to display a backtrace`,
	"Ruby": `connection failed, retrying
=>job.rb:2:in 'Object#run': deadlock detected (PG::TRDeadlockDetected)
	from job.rb:5:in 'Object#read_error'
job.rb:7:in 'Object#fail_over'`,
	".NET": `=>Unhandled exception. Npgsql.PostgresException (0x80004005): 40P01: deadlock detected
   at Npgsql.Connector.ReadError()
   --- End of inner exception stack trace ---
--- End of stack trace from previous location ---
   at Program.Main() in /app/Errors.cs:line 4`,
	"a trace that was survived": "IOException: reset\n\tat a.B.c(B.java:1)\n" + strings.Repeat("working\n", maxTrailer) +
		"=>fatal: lost the lease\nbye",
	"an indented message": "Error:\n=>  no such table\nUsage: job",
	"no error":            "starting\n=>no licence\n",
}

func TestMessage(t *testing.T) {
	for name, output := range outputs {
		_, want, _ := strings.Cut(output, "=>")
		want, _, _ = strings.Cut(want, "\n")
		if got := messageOf(strings.Replace(output, "=>", "", 1)); got != strings.TrimSpace(want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestQuotesAreShortAndHaveTheMessage(t *testing.T) {
	for name, output := range outputs {
		output = strings.Replace(output, "=>", "", 1)
		message := messageOf(output)
		quote := Quote("program", output, message)
		if strings.Count(quote, message) != 1 || strings.Count(quote, "\n") > quotedLines+3 {
			t.Errorf("%s:%s", name, quote)
		}
		if got, want := Brief("it died"+quote), "it died; the program printed: "+message; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if quote := Quote("program", strings.Repeat("x", 10*maxQuoted), ""); len(quote) > 2*maxQuoted {
		t.Errorf("a long line is quoted with %d bytes", len(quote))
	}
}
