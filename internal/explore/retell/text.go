package retell

// This file writes the text of a race: its comment, its settings and its steps.

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A setting is a line before the steps. An optional one can go if the symptom shows without it. Any other is
// what the lock ran with, or keeps the checker from expecting too much of the lock.
type setting struct {
	text     string
	optional bool
}

// settings returns the settings of the candidates, other than the ttl.
func (d *Draft) settings() (all []setting) {
	add := func(name string, value time.Duration, optional bool) {
		all = append(all, setting{name + " " + d.exact(value), optional})
	}
	s := d.run.Scenario
	usual := scenario.Scenario{TTL: s.TTL, Backend: s.Backend}.WithDefaults()
	if s.RenewEvery != usual.RenewEvery {
		add("renew", s.RenewEvery.D(), false)
	}
	if s.PollEvery != usual.PollEvery {
		add("poll", s.PollEvery.D(), false)
	}
	if s.RequestTimeout != usual.RequestTimeout {
		add("timeout", s.RequestTimeout.D(), false)
	}
	if takeover := d.profile.Takeover.D(); takeover > timing.SlowTakeover(d.ttl) {
		add("takeover", roundUp(takeover, d.ttl/4), !d.isLiveness() && takeover < 2*d.ttl)
	}
	handOff := roundUp(max(1, d.profile.HandOff.D(), d.profile.PollEvery.D()), d.ttl/20)
	if slow := handOff > d.ttl/2; d.isLiveness() && d.run.Scenario.Probe != nil {
		add("hand-off", handOff, !slow)
	}
	return all
}

// exact writes a time without changing it: in ttls if that is a round number.
func (d *Draft) exact(length time.Duration) string {
	if length%(d.ttl/20) == 0 && length.Abs() <= 1000*d.ttl {
		return d.inTTLs(length)
	}
	return length.String()
}

// inTTLs writes a time in ttls, to the nearest twentieth.
func (d *Draft) inTTLs(length time.Duration) string {
	unit := d.ttl / 20
	return strconv.FormatFloat(float64(length.Round(unit)/unit)/20, 'f', -1, 64) + "ttl"
}

// lockName returns the name of the lock that a race uses as its i-th, counted from 0.
func lockName(i int) string {
	switch i {
	case 0:
		return ""
	case 1:
		return "other"
	}
	return "other" + strconv.Itoa(i)
}

// text returns the file, without a comment.
func (w *writer) text() string {
	lines := []string{"version " + strconv.Itoa(racefile.Version), "ttl " + w.ttl.String()}
	for _, s := range w.plan.settings {
		lines = append(lines, s.text)
	}
	names := w.names()
	for i, s := range w.steps {
		var words []string
		switch s.Kind {
		case racefile.Call:
			words = []string{s.Thread.String(), when(s.Start, "start"), string(s.Verb), when(s.Shared, "shared"), when(s.Lock != "", "on "+s.Lock)}
		case racefile.Inject:
			words = append(w.faultWords(s.Fault), when(names[i] != "", "as "+names[i]))
		case racefile.End:
			f := w.steps[s.Ends[0]].Fault
			words = []string{cmp.Or(when(holds(f), "deliver"), "heal"), cmp.Or(names[s.Ends[0]], targetName(f))}
		case racefile.Sleep:
			words = []string{"sleep", w.inTTLs(max(s.Length.Fixed, w.ttl/20))}
		}
		lines = append(lines, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	return strings.Join(lines, "\n") + "\n"
}

func when(condition bool, word string) string {
	if condition {
		return word
	}
	return ""
}

// holds reports whether f holds a message, which its end delivers.
func holds(f fault.Fault) bool { return f.Effect == fault.DelayRequest || f.Effect == fault.DelayReply }

func targetName(f fault.Fault) string {
	if f.Target == fault.Store {
		return "store"
	}
	return racefile.ClientName(f.Target)
}

// names returns a name for each step that needs one: a held message, or one of several faults of a target.
func (w *writer) names() []string {
	names := make([]string, len(w.steps))
	for i, s := range w.steps {
		alike := func(o racefile.Step) bool { return o.Kind == racefile.Inject && o.Client == s.Client }
		alone := !slices.ContainsFunc(w.steps[:i], alike) && !slices.ContainsFunc(w.steps[i+1:], alike)
		name := string(s.Fault.Effect)
		switch {
		case holds(s.Fault):
			name = w.from[i].during + when(s.Fault.Effect == fault.DelayReply, "-reply")
		case !s.Ended || alone:
			continue
		}
		names[i] = name
		for n := 2; slices.Contains(names[:i], names[i]); n++ {
			names[i] = name + strconv.Itoa(n)
		}
	}
	return names
}

// plainWords has the words before and after the client for the faults that a file can say in plain words.
var plainWords = map[fault.Effect][2]string{
	fault.DelayRequest: {"hold", ""}, fault.DelayReply: {"hold", "reply to"},
	fault.LoseRequest: {"drop", ""}, fault.LoseReply: {"drop", "reply to"},
}

var (
	momentWords = map[fault.Moment]string{fault.Before: "before", fault.Sent: "at", fault.Applied: "at reply to", fault.Answered: "after"}
	classWords  = map[fault.Class]string{fault.Reads: "read", fault.Writes: "write"}
)

// faultWords returns the words of the step that injects f. Some may be empty.
func (w *writer) faultWords(f fault.Fault) []string {
	plain := plainWords[f.Effect]
	words := []string{cmp.Or(plain[0], string(f.Effect)), when(f.Target != fault.Store, targetName(f))}
	switch info := f.Effect.Info(); {
	case f.Amount == 0:
	case info.Unit != fault.Nanoseconds:
		words = append(words, info.Unit.Format(f.Amount))
	default:
		words = append(words, when(f.Amount > 0 && info.MinAmount < 0, "+")+w.exact(time.Duration(f.Amount).Truncate(time.Millisecond)))
	}
	if !f.AtRequest() {
		return words
	}
	which := when(f.Repeats(), "every") + when(f.Nth > 1, ordinal(f.Nth))
	return append(words, plain[1], momentWords[f.Moment], which, cmp.Or(f.Op, classWords[f.Class], "request"))
}

// ordinal returns "2nd" for 2, and so on.
func ordinal(n int) string {
	suffix := "th"
	if last := n % 10; 1 <= last && last <= 3 && n%100/10 != 1 {
		suffix = [...]string{"st", "nd", "rd"}[last-1]
	}
	return strconv.Itoa(n) + suffix
}

var (
	clientIndex = regexp.MustCompile(`\bc(1?\d|2[0-5])\b`)
	// directory matches the directories of an absolute path, and what precedes them. An error may quote a path.
	directory = regexp.MustCompile(`(^|[\s"'(=]|file://)(?:[A-Z]:)?(?:[/\\][^\s"'/\\]+)+[/\\]`)
)

// File returns the file of c. Its comment has the title of the finding, and describes the symptom s, which is
// what c showed when it was played.
func (c Candidate) File(title string, s verdict.Symptom) string {
	return comment(title) + "#\n" + comment(s.Detail) + c.Text
}

// comment returns a sentence of a report as a comment, with the names that a race gives to the clients.
func comment(sentence string) string {
	const width, maxLines = 64, 7 // a report indents the file
	sentence = clientIndex.ReplaceAllStringFunc(sentence, func(name string) string {
		client, _ := strconv.Atoi(name[1:])
		return racefile.ClientName(client)
	})
	sentence = directory.ReplaceAllString(sentence, "$1")
	var lines []string
	for _, word := range strings.FieldsFunc(strings.TrimSuffix(sentence, ".")+".", func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
		word = fmt.Sprintf("%.*s", width-2, word)
		if n := len(lines) - 1; n >= 0 && len(lines[n])+1+len(word) <= width {
			lines[n] += " " + word
		} else {
			lines = append(lines, "# "+word)
		}
	}
	if len(lines) > maxLines {
		lines = append(lines[:maxLines-1], "# ...")
	}
	return strings.Join(lines, "\n") + "\n"
}
