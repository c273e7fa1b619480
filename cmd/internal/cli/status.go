package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/lockproof/lockproof/internal/humanize"
)

// Width is the width of progress and messages, in columns.
const Width = 80

const (
	// firstGap and maxGap bound the intervals between the lines of a stage in a log. They double, so that the
	// log stays short, but not so far that the command seems to hang.
	firstGap, maxGap = 2 * time.Second, 30 * time.Second
	// quiet is how long the command must have written nothing before a log gets a line, so that none lands
	// inside a report.
	quiet = time.Second
	// redrawGap is the interval at which the line is drawn on a terminal.
	redrawGap = 250 * time.Millisecond
	// minBar and maxBar bound the number of columns between the brackets of a bar.
	minBar, maxBar = 4, 20
	// eraseLine clears the line of the cursor, and moves the cursor to its beginning.
	eraseLine = "\r\x1b[K"
)

// A Reading is the progress of a command at one moment.
type Reading struct {
	// Stage is one word, such as "simulating", and Detail says the rest.
	Stage, Detail string
	// Done of Total is the part of the bar that is filled. There is no bar if Total is 0.
	Done, Total int
}

// line returns r in at most width columns.
func (r Reading) line(width int) string { return humanize.Shorten(Line(r.Stage+": "+r.Detail), width) }

// bar is like line, but gives the room that the words leave to a bar.
func (r Reading) bar(width int) string {
	detail := Line(r.Detail)
	room := min(maxBar, width-humanize.Columns(r.Stage+" [] "+detail))
	if r.Total == 0 || room < minBar {
		return r.line(width)
	}
	filled := strings.Repeat("=", room*min(r.Done, r.Total)/r.Total)
	return fmt.Sprintf("%s [%-*s] %s", r.Stage, room, filled, detail)
}

// A Status shows on standard error what a command is doing: on a terminal in one line that is drawn again
// and again, and otherwise in lines that become less frequent. It follows the clock, so it goes on while
// the command waits, and a short command leaves no line. It is safe for concurrent use.
type Status struct {
	stderr   io.Writer
	terminal *os.File // nil if stderr is a log

	mu sync.Mutex
	// sources has the functions that were passed to Follow, and have not ended. The last one is shown.
	sources []*func() Reading
	timer   *time.Timer
	gap     time.Duration // until the next line
	drawn   bool          // whether the terminal shows the line
	midLine bool          // whether the command has begun a line and not ended it
	wrote   time.Time     // when the command last wrote
	stopped bool
	printed sync.Map // the lines of PrintOnce
}

// NewStatus returns a Status that shows nothing yet. The caller must call Stop.
func NewStatus(stderr io.Writer) *Status {
	s := &Status{stderr: stderr}
	if f, ok := Terminal(stderr); ok && !Dumb() {
		s.terminal = f
	}
	return s
}

type statusKey struct{}

// Context returns a copy of ctx for which StatusOf returns s.
func (s *Status) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, statusKey{}, s)
}

// StatusOf returns the Status of the command that [Run] has given ctx. For another context, it returns one
// that is stopped.
func StatusOf(ctx context.Context) *Status {
	if s, ok := ctx.Value(statusKey{}).(*Status); ok {
		return s
	}
	return &Status{stderr: os.Stderr, stopped: true}
}

// Follow shows what read returns until end is called, and then what was shown before. The function
// read must not print.
func (s *Status) Follow(read func() Reading) (end func()) {
	s.change(func() { s.sources = append(s.sources, &read) })
	return func() {
		s.change(func() {
			s.sources = slices.DeleteFunc(s.sources, func(source *func() Reading) bool { return source == &read })
		})
	}
}

// Stop removes the line, and shows no more.
func (s *Status) Stop() { s.change(func() { s.stopped = true }) }

// change calls f, which changes what is to be shown. The intervals then begin anew, so that a log soon says
// what has changed.
func (s *Status) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.erase()
	s.gap = firstGap
	s.schedule()
}

// schedule sets the timer for the next line, if there is anything to show.
func (s *Status) schedule() {
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
	if s.stopped || len(s.sources) == 0 {
		return
	}
	if s.terminal != nil {
		s.gap = redrawGap
	}
	var timer *time.Timer
	timer = time.AfterFunc(s.gap, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.timer != timer { // it was stopped too late
			return
		}
		s.show()
		s.gap = min(2*s.gap, maxGap)
		s.schedule()
	})
	s.timer = timer
}

func (s *Status) show() {
	if s.midLine || s.terminal == nil && time.Since(s.wrote) < quiet {
		return
	}
	r := (*s.sources[len(s.sources)-1])()
	if s.terminal == nil {
		fmt.Fprintln(s.stderr, r.line(Width))
		return
	}
	width, _, err := term.GetSize(int(s.terminal.Fd()))
	if err != nil || width <= 0 {
		width = Width
	}
	// Leave the last column free, because a line that has wrapped cannot be erased.
	fmt.Fprint(s.stderr, eraseLine+r.bar(min(width, Width)-1))
	s.drawn = true
}

func (s *Status) erase() {
	if s.drawn {
		fmt.Fprint(s.stderr, eraseLine)
		s.drawn = false
	}
}

// Stderr returns standard error, for lines that appear above the progress.
func (s *Status) Stderr() io.Writer { return &aboveStatus{s, s.stderr} }

// PrintOnce prints a diagnostic on standard error, unless it has done so before.
func (s *Status) PrintOnce(text string) {
	if _, again := s.printed.LoadOrStore(text, true); !again {
		fmt.Fprintln(s.Stderr(), Line(text))
	}
}

// aboveStatus is a stream that may share its terminal or log with a Status.
type aboveStatus struct {
	status *Status
	w      io.Writer
}

func (a *aboveStatus) Write(b []byte) (int, error) {
	s := a.status
	s.mu.Lock()
	defer s.mu.Unlock()
	s.erase()
	s.wrote = time.Now()
	if len(b) > 0 {
		s.midLine = b[len(b)-1] != '\n'
	}
	return a.w.Write(b)
}
