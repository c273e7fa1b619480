package story

import (
	"regexp"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// A Line is a request with its reply, or an event of the history.
type Line struct {
	Kind LineKind
	// At is when it took effect: for a request, when the server got it.
	At time.Duration
	// Client is the index of a client or fault.Store.
	Client int
	// Text is the request or the event. Notes say which call a request began or ended, what became of it,
	// and how often it was repeated.
	Text, Reply string
	Notes       []string
	// Highlights are the parts of a long Text that should be kept if it is shortened, the most telling first.
	Highlights []string
	// Undelivered reports that the request has not reached the server at this line, and Unanswered that its reply
	// has not reached the client.
	Undelivered, Unanswered bool
	// Faulted reports that the line is a fault, or a request that a fault was aimed at.
	Faulted bool
	// Cited has the indexes of the cited events that the line shows.
	Cited []int
	// Holders are the clients that hold the lock, or work, after the line.
	Holders []int

	event *history.Event // the last one that the line shows, or nil
	// order is the position among the lines of one instant, as an index of the history.
	order int
	// call is the call that an event begins or ends, or the only one in progress when a request was sent.
	call *Span
	// changes reports that the line changes who holds or wants the lock, and late that it is a delayed message.
	changes, late bool
	// failed reports that the request was lost or held up, or has a newError, which is one that came only after a fault.
	// frees reports that it deleted or released something.
	failed, newError, frees bool
	// basis reports that the line is a wrong write, or the read on which that rested.
	basis bool
	// namesTask reports that the request or its reply refers to the task of the finding.
	namesTask bool
	// waits reports that the line belongs to an acquire that had to wait for too long.
	waits bool
	// effect is that of the fault, if Faulted. redundant reports that another line shows the same fault.
	effect    fault.Effect
	redundant bool
	// repeats is the number of like lines that followed, and until the time of the last.
	repeats int
	until   time.Duration
	// shape is the same for lines of one client that differ only in counters, times and fresh ids.
	shape string
}

// LineKind says what a Line shows.
type LineKind int

// The kinds of lines.
const (
	Event LineKind = iota
	Request
	Symptom // what the checker concluded
)

// IsMessage reports whether the line goes between a client and the server.
func (l *Line) IsMessage() bool { return l.Kind == Request }

// Who returns the name of the line's client.
func (l *Line) Who() string { return Name(l.Client) }

// Note returns the notes as one text.
func (l *Line) Note() string { return strings.Join(l.Notes, ", ") }

func (l *Line) shows(op history.Op) bool { return l.event != nil && l.event.Op == op }

// essential reports whether a story must have the line, however short it is.
func (l *Line) essential() bool { return len(l.Cited) > 0 || l.Kind == Symptom }

// varying matches the numbers of ids, timestamps, and other numbers except 0 and 1, which often mean no and yes.
var varying = regexp.MustCompile(`#\d+|\bT(?:[+-][\d.]+s)?\b|\d[\d.]+|[2-9]`)

// bits hides the numbers that varying leaves. In an event, they are counters too.
var bits = strings.NewReplacer("0", "#", "1", "#")

// setShapes sets the shape of each line.
func setShapes(lines []*Line) {
	type key struct {
		wording string
		message bool
	}
	known := map[key]string{} // most lines of a long story are repeated
	for _, l := range lines {
		k := key{l.wording(), l.IsMessage()}
		if known[k] == "" {
			known[k] = varying.ReplaceAllString(k.wording, "#")
			if !k.message {
				known[k] = bits.Replace(known[k])
			}
		}
		l.shape = l.Who() + "\n" + known[k]
	}
}

// wording returns the texts that decide the shape of the line.
func (l *Line) wording() string {
	parts := append(make([]string, 0, 4), l.Text, l.Reply)
	if l.call != nil {
		parts = append(parts, l.call.First.Op.String())
	}
	for _, note := range l.Notes {
		if !isStart(note) {
			parts = append(parts, note)
		}
	}
	return strings.Join(parts, "\n")
}

// isStart reports whether a note says that a call starts.
func isStart(note string) bool { return strings.Contains(note, " starts") }
