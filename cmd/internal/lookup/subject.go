// Package lookup resolves the values of --subject and --backend for locksim and lockbench. Begin
// with [Subject]. [CheckLinked] decides whether a command must be handed over to lockproof-full.
package lookup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"unicode"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/clientcmd"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/internal/subjects/registry"
)

// Trust reports whether a subject may start a program on the host.
type Trust bool

const (
	// Untrusted is a subject that was read from a file, a folder or a server.
	Untrusted Trust = false
	// Trusted is a subject that the user gave with --subject or allowed with --allow-exec.
	Trusted Trust = true
)

// Subject returns the named subject for a backend.
func Subject(ctx context.Context, name, backend string, processes bool, t Trust) (subjects.Subject, error) {
	if err := CheckLinked(ctx, name, backend); err != nil {
		return subjects.Subject{}, err
	}
	if strings.HasPrefix(name, scenario.CommandPrefix) {
		return commandSubject(ctx, name, backend, t)
	}
	if strings.HasPrefix(name, scenario.LibraryPrefix) {
		return librarySubject(ctx, name, backend, false)
	}
	s, err := registry.Find(name)
	if err != nil || !processes {
		return s, err
	}
	return processSubject(s, backend)
}

// Subjects is like Subject, for the one or two subjects of a scenario.
func Subjects(ctx context.Context, s scenario.Scenario, t Trust) (subjects.Subject, error) {
	first, err := Subject(ctx, s.Subject, s.Backend, s.Processes, t)
	if err != nil || s.OtherSubject == "" {
		return first, err
	}
	other, err := Subject(ctx, s.OtherSubject, s.Backend, s.Processes, t)
	if err != nil {
		return other, err
	}
	return world.Pair(first, other)
}

// commandSubject starts the program of an exec:COMMAND subject. This is the only place
// where a command runs text as a program, so trust is enforced here.
func commandSubject(ctx context.Context, name, backend string, t Trust) (s subjects.Subject, err error) {
	command := strings.TrimPrefix(name, scenario.CommandPrefix)
	words, err := SplitWords(command)
	switch {
	case err != nil:
		return s, fmt.Errorf("subject %q: %w", name, err)
	case redact.HasCredential(command):
		return s, errors.New("the subject's command contains a password, which would appear in reports; pass it in the environment")
	case scenario.Simulated(backend):
		return s, fmt.Errorf("subject %q is a program and needs a real server: select one with --backend", name)
	case t == Untrusted:
		return s, fmt.Errorf("the scenario starts the program %q; allow that with --allow-exec", command)
	}
	s, err = startProgram(ctx, name, backend, words...)
	s.Digest = DigestFiles(SubjectFiles(name))
	return s, err
}

// startProgram is world.Command with a stage, because a program may be slow to start.
func startProgram(ctx context.Context, name, backendName string, command ...string) (subjects.Subject, error) {
	defer cli.StatusOf(ctx).Begin("starting", cli.Progress{What: name}).End()
	return world.Command(ctx, kindOf(backendName), name, command...)
}

// DigestFiles returns a hash of the contents of those paths that are readable files.
func DigestFiles(paths []string) string {
	h := sha256.New()
	for _, path := range paths {
		if digest, err := safefile.Digest(path, cli.MaxProgramSize); err == nil {
			_, _ = h.Write([]byte(digest))
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// SubjectFiles returns the paths that may make up a subject: its executable and
// arguments, any of which may name a script or an archive.
func SubjectFiles(name string) []string {
	command, ok := strings.CutPrefix(name, scenario.CommandPrefix)
	words, err := SplitWords(command)
	if !ok || err != nil {
		return nil
	}
	if path, err := exec.LookPath(words[0]); err == nil {
		words[0] = path
	}
	return words
}

// SplitWords splits a command at spaces. Single and double quotes keep a word together; nothing
// else is special, because no shell is involved.
func SplitWords(command string) ([]string, error) {
	var words []string
	var word strings.Builder
	quote, inWord := rune(0), false
	for _, r := range command {
		switch {
		case r == quote:
			quote = 0
		case quote == 0 && (r == '\'' || r == '"'):
			quote, inWord = r, true
		case quote == 0 && unicode.IsSpace(r):
			if inWord {
				words = append(words, word.String())
			}
			word.Reset()
			inWord = false
		default:
			word.WriteRune(r)
			inWord = true
		}
	}
	if inWord {
		words = append(words, word.String())
	}
	switch {
	case quote != 0:
		return nil, fmt.Errorf("unterminated quote %c", quote)
	case len(words) == 0:
		return nil, errors.New("empty command")
	}
	return words, nil
}

// processSubject wraps a built-in subject so that each client is a child process running
// the hidden client command.
func processSubject(s subjects.Subject, backendName string) (subjects.Subject, error) {
	kind, err := backend.Find(Live(), backendName)
	if err != nil {
		return s, err
	}
	if kind.Attach == nil {
		return s, fmt.Errorf("%s cannot run in processes: backend %s has no server that other processes could connect to", s.Name, backendName)
	}
	command, err := clientcmd.Line(backendName, s.Name)
	if err != nil {
		return s, fmt.Errorf("--processes: %w", err)
	}
	s.RealServer = true
	s.Program = &subjects.Program{
		Command: command,
		Can:     []protocol.Capability{protocol.CanClose, protocol.CanRenew, protocol.CanSetClock},
	}
	return s, nil
}
