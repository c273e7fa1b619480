package child

import (
	"fmt"
	"strings"
	"testing"
)

func TestTailMasksSecretsAtItsStart(t *testing.T) {
	const token, key = "QQQQQQQQ.QQQQQQQQ", "-----BEGIN PRIVATE KEY-----\nQQ\nQQ\n-----END PRIVATE KEY-----"
	t.Setenv("TAIL_TOKEN", token)
	for _, secret := range []string{token, key} {
		for shown := range len(secret) + 1 {
			var tail Tail
			fmt.Fprint(&tail, strings.Repeat("-", 3*TailSize), secret[:3])
			fmt.Fprint(&tail, secret[3:], strings.Repeat(".", TailSize-shown))
			if got := tail.String(); strings.Contains(got, "Q") {
				t.Fatalf("got %.80q", got)
			}
		}
	}
}

func TestTailFindsTextThatItMasks(t *testing.T) {
	t.Setenv("TAIL_PASSWORD", "server")
	var tail Tail
	fmt.Fprintln(&tail, "server: ready")
	if got := tail.String(); got != "xxxxx: ready" || !tail.Contains("server: ready") || tail.Contains("stopped") {
		t.Errorf("got %q", got)
	}
}

func TestTailKeepsTheMessageOfALongTrace(t *testing.T) {
	t.Setenv("TAIL_PASSWORD", "QQQQQQQQ")
	var tail Tail
	fmt.Fprint(&tail, "SqlException: wrong ")
	fmt.Fprint(&tail, "QQQQQQQQ", strings.Repeat("\n\tat a.B.readError(B.java:1)", TailSize/10))
	if got := tail.Quote("program"); !strings.Contains(got, "SqlException: wrong xxxxx\n") || len(got) > 1000 {
		t.Errorf("got %q", got)
	}
}

func TestTailMovesAByteAboutOnce(t *testing.T) {
	var tail Tail
	written, moved := 0, 0
	for i := range 10_000 {
		before := len(tail.kept)
		n, _ := fmt.Fprintf(&tail, "log %096d\n", i)
		written += n
		if len(tail.kept) < before+n {
			moved += len(tail.kept)
		}
	}
	if moved > 2*written || !strings.HasSuffix(tail.String(), "09999") {
		t.Errorf("writing %d bytes has moved %d", written, moved)
	}
}

func TestTailStaysSmallAfterALongLine(t *testing.T) {
	var tail Tail
	fmt.Fprintln(&tail, strings.Repeat("x", 100*TailSize)+"end")
	if size := cap(tail.kept) + cap(tail.line); size > 10*TailSize || !strings.HasSuffix(tail.String(), "xend") {
		t.Errorf("the tail has %d bytes", size)
	}
}
