package cli_test

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
)

func TestErrorIsWrappedOnlyOnATerminal(t *testing.T) {
	text := strings.Repeat("word ", 20) + "end"
	fail := func(stderr io.Writer) {
		cli.Run(&cobra.Command{Use: "tool", RunE: func(*cobra.Command, []string) error { return errors.New(text) }}, []string{}, io.Discard, stderr)
	}
	var log strings.Builder
	fail(&log)
	if log.String() != "tool: "+text+"\n" {
		t.Errorf("the log has %q", &log)
	}
	master, slave := clitest.Terminal(t)
	defer master.Close()
	defer slave.Close()
	fail(slave)
	line, err := bufio.NewReader(master).ReadString('\n')
	if want := "tool:" + strings.Repeat(" word", 15) + "\r\n"; err != nil || !strings.HasSuffix(line, want) {
		t.Errorf("the first line is %q, %v", line, err)
	}
}
