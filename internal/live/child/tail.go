package child

import (
	"bytes"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/redact"
)

// TailSize is how many bytes a Tail shows.
const TailSize = 8 << 10

// Head returns the start of a line of output, and does not keep the rest in memory. It is more than a message
// or a history shows of a line, by enough to recognize a secret that begins in what is shown.
func Head(line string) string {
	if len(line) <= TailSize {
		return line
	}
	return strings.Clone(line[:TailSize])
}

// Tail keeps the end of what a process writes, for error messages. The zero value is ready to
// use, and safe for concurrent use.
type Tail struct {
	mu   sync.Mutex
	kept []byte
	// said follows all the lines, because a long stack trace may push its message out of kept.
	said lastwords.Log
	keys redact.KeyFilter
	// line is the beginning of the line that is being written.
	line []byte
}

// Write implements io.Writer. It never fails.
func (t *Tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keep(p)
	for part := range bytes.Lines(p) {
		t.line = append(t.line, part[:min(len(part), TailSize-len(t.line))]...)
		if bytes.HasSuffix(part, []byte("\n")) {
			t.said.Add(t.keys.Line(string(t.line)))
			t.line = t.line[:0]
		}
	}
	return len(p), nil
}

// keep adds p to t.kept. It drops the start only when that has grown to twice what is needed, so that
// a byte is moved about once, and not at each write.
func (t *Tail) keep(p []byte) {
	const needed = TailSize + redact.Reach // a secret may begin before what is shown
	if len(p) > needed {
		t.kept, p = t.kept[:0], p[len(p)-needed:]
	}
	t.kept = append(t.kept, p...)
	if len(t.kept) > 2*needed {
		t.kept = append(t.kept[:0], t.kept[len(t.kept)-needed:]...)
	}
}

// Contains reports whether the end of the output has text. Unlike String it sees what is masked,
// since a weak password can be a word of the message that the caller waits for.
func (t *Tail) Contains(text string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return bytes.Contains(t.kept, []byte(text))
}

// String returns the end of the output, without secrets and without space around it.
func (t *Tail) String() string {
	t.mu.Lock()
	kept := string(t.kept)
	t.mu.Unlock()
	secrets := redact.FromProcess()
	return strings.TrimSpace(secrets.String(secrets.Slice(kept, max(0, len(kept)-TailSize), len(kept))))
}

// Message returns the line of the output that most likely says why the process has failed, without
// secrets.
func (t *Tail) Message() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	// The last line may not have ended, so add it only to a copy.
	said := t.said.Clone()
	keys := t.keys
	said.Add(keys.Line(string(t.line)))
	return redact.FromProcess().String(said.Message())
}

// Quote returns the message and the last lines of the output, for the end of an error message; see
// lastwords.Quote.
func (t *Tail) Quote(whose string) string { return lastwords.Quote(whose, t.String(), t.Message()) }
