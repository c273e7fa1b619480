package clitest

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/slow"
)

// progressLine matches a line of a cli.Status: a stage, and later the time that it has taken.
var progressLine = regexp.MustCompile(`(?m)^[a-z]+ing: .*(\(| in )[\dhm]*\ds\b.*\n`)

// WithoutProgress removes the lines of progress from standard error. On a slow host, any command prints them.
func WithoutProgress(stderr string) string { return progressLine.ReplaceAllString(stderr, "") }

// WantProgress runs a long command until it has shown a line of progress that matches pattern, and then
// interrupts it.
func WantProgress(t *testing.T, root *cobra.Command, pattern string, args ...string) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	defer time.AfterFunc(slow.Timeout, interrupt).Stop() // the simulator refuses a context with a deadline
	log := &awaitedLog{want: regexp.MustCompile("(?m)^" + pattern), then: interrupt}
	status := cli.NewStatus(log)
	root.SetArgs(args)
	root.SetOut(io.Discard)
	root.SetErr(status.Stderr())
	cli.Prepare(root)
	err := root.ExecuteContext(status.Context(ctx))
	status.Stop()
	if !log.want.MatchString(log.text.String()) {
		t.Errorf("%q has ended with %v, and without showing %s:\n%s", args, err, pattern, &log.text)
	}
}

// An awaitedLog calls a function once its text matches.
type awaitedLog struct {
	text strings.Builder
	want *regexp.Regexp
	then func()
}

func (l *awaitedLog) Write(b []byte) (int, error) {
	l.text.Write(b)
	if l.want.MatchString(l.text.String()) {
		l.then()
	}
	return len(b), nil
}
