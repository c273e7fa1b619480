package cli

import (
	"strings"
	"testing"
)

func TestWrapMessageKeepsWhatIsCopied(t *testing.T) {
	path := "/" + strings.Repeat("folder/", 15)
	for _, whole := range []string{
		path, "my runs/known findings.txt", `"a quoted \" text"`, "`apt-get install redis-server`",
		"locksim sweep stop --name nightly", "go install ./cmd/locksim ./cmd/lockbench",
	} {
		for words := range 40 {
			text := "locksim: " + strings.Repeat("ab ", words) + whole + ", and then some more words"
			got := wrapMessage(text, []string{"probe", "--baseline=my runs/known findings.txt"})
			if !strings.Contains(got, whole) || strings.ReplaceAll(got, "\n  ", " ") != text {
				t.Fatalf("%q is wrapped as %q", text, got)
			}
			for line := range strings.SplitSeq(got, "\n") {
				if len(line) > Width && line != "  "+path+"," {
					t.Fatalf("%q is too long", line)
				}
			}
		}
	}
}

func TestWrapMessageLeavesOutputAlone(t *testing.T) {
	text := "locksim: it ended\n  last output of c0:\n  " + strings.Repeat("word ", 30)
	if got := wrapMessage(text, nil); got != text {
		t.Errorf("got %q", got)
	}
}
