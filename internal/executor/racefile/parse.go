package racefile

// This file reads the lines of a file, its settings, and its calls. faults.go reads the other steps.

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/textfile"
)

// An Error is a mistake in one line of a race file.
type Error struct {
	Line int
	// Text has the words of the line.
	Text string
	Err  error
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %.80q: %v", e.Line, e.Text, e.Err) }

func (e *Error) Unwrap() error { return e.Err }

// A parser has what the lines so far have said.
type parser struct {
	Race
	// given has the names of the settings that were read.
	given map[string]bool
	// named has the index of each step with "as NAME", by that name.
	named map[string]int
	// started has an element for each thread that has asked for a lease. It is the verb of the
	// thread's call that may be in progress, or "".
	started map[Thread]Verb
}

// Parse reads a race file. A mistake in a line is reported as an [*Error].
func Parse(file []byte) (*Race, error) {
	if len(file) > MaxSize {
		return nil, fmt.Errorf("a race file may have at most %d KiB", MaxSize>>10)
	}
	text, err := textfile.Text(file)
	if err != nil {
		return nil, err
	}
	p := &parser{given: map[string]bool{}, named: map[string]int{}, started: map[Thread]Verb{}}
	lines := strings.Split(strings.TrimRight(lineEnds.Replace(strings.ToValidUTF8(string(text), "?")), "\n"), "\n")
	p.text = strings.Join(lines, "\n") + "\n"
	if len(p.text) > MaxSize { // it must parse again
		return nil, fmt.Errorf("a race file may have at most %d KiB, as UTF-8", MaxSize>>10)
	}
	p.Comment = leadingComment(lines)
	for i, line := range lines {
		code, _, _ := strings.Cut(line, "#")
		w := words(strings.Fields(arrows.Replace(code)))
		if len(w) == 0 {
			continue
		}
		s := Step{Line: i + 1, Text: strings.Join(w, " "), Thread: Thread{Client: fault.Store}}
		if err := p.line(s, w); err != nil {
			return nil, &Error{s.Line, s.Text, err}
		}
	}
	if len(p.started) == 0 {
		return nil, errors.New(`no client asks for the lock; a race needs a step such as "A acquire"`)
	}
	return &p.Race, nil
}

var (
	lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	arrows   = strings.NewReplacer("->", " -> ", "=>", " -> ", "→", " -> ")
)

// leadingComment returns the value of Race.Comment.
func leadingComment(lines []string) string {
	var text strings.Builder
	for _, line := range lines {
		comment, ok := strings.CutPrefix(strings.TrimSpace(line), "#")
		switch {
		case ok:
			text.WriteString(strings.TrimSpace(comment) + "\n")
		case comment != "" || text.Len() > 0:
			return paragraphs(text.String())
		}
	}
	return ""
}

// paragraphs puts each paragraph of text on one line.
func paragraphs(text string) string {
	var all []string
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		all = append(all, strings.Join(strings.Fields(paragraph), " "))
	}
	return strings.Join(all, "\n")
}

// line reads a line that has the words w. If that is a step, it completes s and adds it.
func (p *parser) line(s Step, w words) (err error) {
	first := w.next()
	switch keyword := strings.ToLower(first); {
	case threadName.MatchString(first):
		s.Thread = threadOf(first)
		err = p.call(&s, &w)
	case slices.Contains(settings, keyword):
		return w.endAfter(p.setting(keyword, &w))
	case keyword == "sleep":
		s.Kind = Sleep
		s.Length, err = w.positiveLength()
	case keyword == "deliver" || keyword == "heal":
		err = p.end(&s, &w)
	case keyword == "drop":
		err = p.drop(&s, &w)
	case fault.Effect(keyword).Validate() == nil:
		err = p.inject(&s, fault.Effect(keyword), &w)
	case keyword == "subject" || keyword == "backend":
		err = fmt.Errorf("a race file fits any %[1]s; choose one when you play it, as with --%[1]s", keyword)
	default:
		err = unknownStep(first)
	}
	p.Steps = append(p.Steps, s)
	return w.endAfter(err)
}

// unknownStep returns the error for the first word of a line.
func unknownStep(word string) error {
	steps := []string{"hold", "deliver", "drop", "heal", "sleep"}
	if index, ok := strings.CutPrefix(word, "c"); ok && len(index) == 1 && '0' <= index[0] && index[0] <= '9' {
		return fmt.Errorf("a file names its clients by letters, so write %s for %s", ClientName(int(index[0]-'0')), word)
	}
	return fmt.Errorf("%s; a line is a call (A acquire, A start release), a step (hold A write as x, deliver x, drop A write, sleep 1ttl), "+
		"a fault from locksim list faults (pause A) or its end (heal A), or a setting (%s)",
		unknown("word", word, slices.Concat(steps, settings, []string{"pause", "partition", "crash"})), strings.Join(settings, ", "))
}

var settings = []string{"version", "ttl", "renew", "poll", "timeout", "takeover", "hand-off"}

// setting reads the value of one of the settings.
func (p *parser) setting(name string, w *words) (err error) {
	switch {
	case len(p.Steps) > 0:
		return fmt.Errorf("the setting %s must come before the first step", name)
	case p.given[name]:
		return fmt.Errorf("the setting %s is given twice", name)
	}
	p.given[name] = true
	switch name {
	case "version":
		if w.next() != strconv.Itoa(Version) {
			return fmt.Errorf("this Lockproof reads only version %d of race files", Version)
		}
	case "ttl":
		if p.TTL, err = time.ParseDuration(w.next()); err != nil || p.TTL <= 0 {
			return errors.New("want the length of a lease, such as 1s")
		}
	default:
		lengths := map[string]*Length{"renew": &p.Renew, "poll": &p.Poll, "timeout": &p.Timeout, "takeover": &p.Takeover, "hand-off": &p.HandOff}
		*lengths[name], err = w.positiveLength()
	}
	return err
}

var threadName = regexp.MustCompile(`^[A-Z][1-9]?$`)

// threadOf returns the thread whose name matches threadName.
func threadOf(name string) Thread {
	t := Thread{Client: int(name[0] - 'A'), Number: 1}
	if len(name) > 1 {
		t.Number = int(name[1] - '0')
	}
	return t
}

var verbs = []Verb{Acquire, Try, Release, Renew, Check, Reenter, Leave, Downgrade, Close, Cancel, Await}

// call reads the rest of "A [start] VERB [shared] [on LOCK] [-> RESULT]".
func (p *parser) call(s *Step, w *words) (err error) {
	s.Start = w.take("start")
	if word := strings.ToLower(w.peek()); fault.Effect(word).Validate() == nil {
		return fmt.Errorf("a fault comes before its client, as in %q", word+" "+ClientName(s.Client))
	}
	if s.Verb, err = oneOf(w, "call", verbs); err != nil {
		return err
	}
	if s.Verb.Acquires() || s.Verb == Reenter {
		s.Shared = w.take("shared")
	}
	if s.Verb.Acquires() && w.take("on") {
		if s.Lock = w.next(); !plainName.MatchString(s.Lock) {
			return errors.New(`want the name of another lock after "on", such as "on other"`)
		}
	}
	made, err := p.follow(s)
	if err != nil || !w.take("->") {
		return err
	}
	if s.Start {
		return fmt.Errorf("a call that is only started has no result yet; expect it at %q", s.Thread.String()+" await")
	}
	s.Expected, err = oneOf(w, "result", made.results())
	return err
}

// follow checks that the thread of s can make its call, and notes that it does. It returns the verb of
// the call whose result the step gets.
func (p *parser) follow(s *Step) (Verb, error) {
	made := s.Verb
	started, asked := p.started[s.Thread]
	switch {
	case s.Start && (s.Verb == Await || s.Verb == Check):
		return "", fmt.Errorf("%s cannot be started", s.Verb)
	case s.Verb == Await || s.Verb == Cancel:
		if made = started; made == "" {
			return "", fmt.Errorf("%s has no call in progress; begin one as in %q", s.Thread, s.Thread.String()+" start acquire")
		}
	case !asked && !s.Verb.Acquires():
		return "", fmt.Errorf("%s has not asked for the lock", s.Thread)
	}
	p.started[s.Thread] = ""
	if s.Start {
		p.started[s.Thread] = made
	}
	return made, nil
}

// plainName matches the name of a lock or of a fault.
var plainName = regexp.MustCompile(`^[\pL\d][\pL\d_.'-]*$`)

// words are the words of a line that have not been read yet.
type words []string

// peek returns the next word, or "" if there is none.
func (w *words) peek() string {
	if len(*w) == 0 {
		return ""
	}
	return (*w)[0]
}

// next is like peek, and removes the word.
func (w *words) next() string {
	word := w.peek()
	*w = (*w)[min(1, len(*w)):]
	return word
}

// take removes the next word if it is the given keyword, and reports whether it did.
func (w *words) take(keyword string) bool {
	found := strings.EqualFold(w.peek(), keyword)
	if found {
		w.next()
	}
	return found
}

// endAfter returns err, the result of reading a line, or else an error if words are left.
func (w *words) endAfter(err error) error {
	if err == nil && len(*w) > 0 {
		return fmt.Errorf("the line should end before %.40q; a comment begins with #", w.peek())
	}
	return err
}

// These limits keep every Length far from overflow.
const (
	maxTTLs   = 1000
	maxLength = 10 * 365 * 24 * time.Hour
)

// length reads a time, such as "300ms", "2ttl", "2 ttl" or "2", which may have a sign.
func (w *words) length() (Length, error) {
	word := strings.ToLower(w.next())
	if d, err := time.ParseDuration(word); err == nil && d.Abs() <= maxLength {
		return Length{Fixed: d}, nil
	}
	number, hasUnit := strings.CutSuffix(strings.TrimSuffix(word, "s"), "ttl")
	if !hasUnit {
		number = word
		_ = w.take("ttl") || w.take("ttls")
	}
	if n, err := strconv.ParseFloat(number, 64); err == nil && -maxTTLs <= n && n <= maxTTLs {
		return Length{TTLs: n}, nil
	}
	return Length{}, fmt.Errorf("want a time such as 1.5ttl or 300ms, and at most %dttl", maxTTLs)
}

// positiveLength is like length, for a time that must be more than 0 and at most a day.
func (w *words) positiveLength() (Length, error) {
	l, err := w.length()
	if d := l.In(time.Second); err == nil && (d <= 0 || d > 24*time.Hour) {
		err = errors.New("the time must be more than 0, and at most 24h")
	}
	return l, err
}

// oneOf reads a word that must be among the valid ones. what says what those are.
func oneOf[T ~string](w *words, what string, valid []T) (T, error) {
	word := T(strings.ToLower(w.next()))
	if !slices.Contains(valid, word) {
		all := stringsOf(valid)
		return "", fmt.Errorf("%s; valid here: %s", unknown(what, string(word), all), strings.Join(all, ", "))
	}
	return word, nil
}

// unknown says that a word is missing or not known, and suggests the nearest valid one.
func unknown(what, word string, valid []string) string {
	if word == "" {
		return "the " + what + " is missing"
	}
	text := fmt.Sprintf("unknown %s %.40q", what, word)
	if near := fault.Nearest(word, valid); near != "" {
		text += fmt.Sprintf(" (did you mean %q?)", near)
	}
	return text
}

// names returns the names that the file has given to its faults so far.
func (p *parser) names() []string { return slices.Sorted(maps.Keys(p.named)) }

func stringsOf[T ~string](values []T) (all []string) {
	for _, v := range values {
		all = append(all, string(v))
	}
	return all
}
