package locksim

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// A misbehaving program is reported with its standard error, and never as a violation.
func TestSubjectProgramErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	answer := func(text string) string {
		return `sh -c 'read line; echo "` + strings.ReplaceAll(text, `"`, `\"`) + `"; cat'`
	}
	description := `{"type":"ok","id":1,"protocol":1,"name":"x"}`
	for _, c := range []struct {
		name, command, want string
		slow                bool
	}{
		{"missing", `./nope`, "no such file", false},
		{"that exits at once", `sh -c 'echo no licence >&2; exit 3'`, "the program exited unexpectedly: exit status 3; stderr: no licence", false},
		{"that prints nonsense", `echo hello`, `the program exited unexpectedly; stderr: (stdout) hello`, false},
		{"that prints one endless line", `cat /dev/zero`, `a line is longer than 1048576 bytes`, false},
		{"of another version", answer(`{"type":"ok","id":1,"protocol":2}`), "speaks version 2 of the subject protocol, not version 1", false},
		{"that refuses", answer(`{"type":"error","id":1,"message":"not today"}`), "failed to start: not today", false},
		{"with impossible promises", answer(`{"type":"ok","id":1,"protocol":1,"promises":{"fenced_only":true}}`), "fenced_only needs tokens", false},
		{"that never answers", `sleep 1000`, `did not answer "describe" within 10s`, true},
		// It repeats the request.
		{"that has one answer", answer(description), "client c", true},
		{"that ignores all signals", `sh -c 'trap "" TERM INT HUP; read line; echo "` + strings.ReplaceAll(description, `"`, `\"`) + `"; while :; do sleep 1; done'`, `did not answer`, true},
	} {
		t.Run("a program "+c.name, func(t *testing.T) {
			if c.slow {
				slow.Test(t)
			}
			code, stdout, stderr := locksim("run", "--backend", "nats", "--clients", "2", "--faults", "none", "--subject", "exec:"+c.command)
			if code != exitCannotRun || !strings.Contains(stderr, c.want) || strings.Contains(stdout, "VIOLATION") {
				t.Errorf("exit code %d, want %q\n%s%s", code, c.want, stdout, stderr)
			}
		})
	}
}
