//go:build unix

package live

import (
	"errors"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

func startShell(t *testing.T, script string) *Process {
	t.Helper()
	p, err := StartProcess([]string{"sh", "-c", script})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

func sendLine(t *testing.T, to program.Transport, line string) {
	t.Helper()
	if err := to.Send([]byte(line + "\n")); err != nil {
		t.Fatal(err)
	}
}

func expectLine(t *testing.T, from program.Transport, want string) {
	t.Helper()
	line, err := from.Receive()
	if err != nil || string(line) != want {
		t.Fatalf("received %q, %v; want %q", line, err, want)
	}
}

func TestStrayLinesAreShownAndSkipped(t *testing.T) {
	const ok = `{"type":"ok","id":1}`
	strays := []string{"[warning] no cgroup", `{"level":"info"}`, `{"type":"log"}`, `["type"]`, `got {"type":"pong"}`}
	p := startShell(t, "cat")
	sendLine(t, p, "")
	sendLine(t, p, ok)
	expectLine(t, p, ok)
	if got := p.Stray(); got != "" {
		t.Errorf("Stray = %q after only a blank line", got)
	}
	sendLine(t, p, strings.Join(strays, "\n"))
	sendLine(t, p, "loading..."+ok)
	expectLine(t, p, ok)
	if got := p.Stray(); got != strays[0] {
		t.Errorf("Stray = %q, want %q", got, strays[0])
	}
	for _, want := range append(strays, "loading...") {
		if !strings.Contains(p.Output(), want) {
			t.Errorf("Output = %q, want %q in it", p.Output(), want)
		}
	}
}

func TestOnlyMessagesCanBeTooLong(t *testing.T) {
	const ok, long = `{"type":"ok","id":1}`, `head -c 3000000 /dev/zero | tr '\0' x; `
	p := startShell(t, "printf dump; "+long+"echo; "+long+"echo '"+ok+"'; "+
		`printf '{"type":"error","id":2,"message":"'; `+long+`echo '"}'; cat`)
	expectLine(t, p, ok)
	if got := p.Stray(); !strings.HasPrefix(got, "dumpx") || len(got) > 2000 || !strings.Contains(p.Output(), got) {
		t.Errorf("Stray = %.20q with %d bytes, want the start of the line, also in Output", got, len(got))
	}
	if _, err := p.Receive(); !errors.Is(err, protocol.ErrLineTooLong) {
		t.Errorf("got %.100v for a message that is too long", err)
	}
}

func TestSharedKeepsChannelsApart(t *testing.T) {
	s := Share(startShell(t, "echo noise; cat"))
	slow, other := s.Open(), s.Open()
	const moreThanPipesHold = 10_000
	for range moreThanPipesHold {
		sendLine(t, slow, `{"type":"a"}`)
	}
	sendLine(t, other, `{"type":"b"}`)
	expectLine(t, other, `{"channel":2,"type":"b"}`)
	expectLine(t, slow, `{"channel":1,"type":"a"}`)
}

func TestSharedCloseDropsOnceAndNeverBlocks(t *testing.T) {
	p := startShell(t, `while read -r l; do case $l in *drop*) echo "dropped $l";; *) echo "$l";; esac; done`)
	s := Share(p)
	dropped, other := s.Open(), s.Open()
	p.Stop()
	const moreThanPipesHold = 200 << 10
	sendLine(t, dropped, `{"type":"`+strings.Repeat("a", moreThanPipesHold)+`"}`)
	dropped.Close()
	dropped.Close()
	if _, err := dropped.Receive(); !errors.Is(err, program.ErrStopped) {
		t.Errorf("Receive after Close: %v", err)
	}
	p.Continue()
	sendLine(t, other, `{"type":"b"}`)
	expectLine(t, other, `{"channel":2,"type":"b"}`)
	if got := strings.Count(p.Output(), `dropped {"channel":1,"type":"drop"}`); got != 1 || s.Err() != nil {
		t.Errorf("%d drops, error %v; output: %s", got, s.Err(), p.Output())
	}
}

func TestSharedFailureReachesEveryChannel(t *testing.T) {
	for script, want := range map[string]string{
		`echo no memory >&2; exit 3`:                          "exited unexpectedly: exit status 3; stderr:\nno memory",
		`printf 'Error: full\n  at f (a.js:1)\n' >&2; exit 3`: "stderr:\nError: full\nlast output of the program:",
		`echo '{"type":"ok","id":1}'; cat`:                    "without the channel of a client",
	} {
		s := Share(startShell(t, `read -r l; echo "$l"; `+script))
		first, second := s.Open(), s.Open()
		sendLine(t, first, `{"type":"a"}`)
		_, err := second.Receive()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("Receive: %v, want %q", err, want)
		}
		expectLine(t, first, `{"channel":1,"type":"a"}`)
		_, late := s.Open().Receive()
		if !errors.Is(late, err) || !errors.Is(s.Err(), err) {
			t.Errorf("a new channel gets %v and Err is %v, want %v", late, s.Err(), err)
		}
	}
}

func TestSharedKillStopsChannels(t *testing.T) {
	p := startShell(t, "cat")
	c := Share(p).Open()
	p.Kill()
	if _, err := c.Receive(); !errors.Is(err, program.ErrStopped) {
		t.Errorf("Receive after Kill: %v", err)
	}
}
