package fault

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// MarshalText returns [Fault.String], or nothing for the zero Fault. It fails for another invalid fault.
func (f Fault) MarshalText() ([]byte, error) {
	if f == (Fault{}) {
		return nil, nil
	}
	return []byte(f.String()), f.Validate()
}

// UnmarshalText parses and validates one fault in the format of [Fault.String]. Durations are those of
// [time.ParseDuration], and a clock rate is in percent or parts per million, as in "+5%" or "-200ppm".
// Empty text gives the zero Fault.
func (f *Fault) UnmarshalText(text []byte) (err error) {
	*f = Fault{}
	if len(text) > 0 {
		*f, err = parseFault(string(text))
	}
	return err
}

// parseFault parses and validates a line that must have one fault.
func parseFault(line string) (Fault, error) {
	var f Fault
	if err := f.parse(strings.Fields(line)); err != nil {
		return Fault{}, fmt.Errorf("fault %q: %w", line, err)
	}
	return f, nil
}

func (f *Fault) parse(words []string) (err error) {
	for ; len(words) > 0 && isNumber(words[0]); words = words[1:] {
		field := &f.Start
		if words[0][0] == '+' {
			field = &f.Duration
		}
		if *field != 0 {
			return errors.New("want " + grammar)
		}
		if *field, err = time.ParseDuration(words[0]); err != nil {
			return err
		}
	}
	if len(words) < 2 {
		return errors.New("want " + grammar)
	}
	f.Effect = Effect(words[0])
	if err := f.Effect.Validate(); err != nil {
		return err
	}
	info := f.Effect.Info()
	if f.Target, err = parseTarget(words[1]); err != nil {
		return err
	}
	for i, word := range words[2:] {
		if i == 0 && info.Unit != NoUnit && isNumber(word) {
			f.Amount, err = info.Unit.Parse(word)
		} else {
			err = f.parseWord(word)
		}
		if err != nil {
			return err
		}
	}
	return f.check()
}

func isNumber(word string) bool { return !unicode.IsLetter(rune(word[0])) }

// parseWord sets the field of t that a word stands for, unless an earlier word has.
func (t *Trigger) parseWord(word string) (err error) {
	key, value, _ := strings.Cut(word, "=")
	switch {
	case t.Class == "" && slices.Contains(classes(), Class(word)):
		t.Class = Class(word)
	case t.Op == "" && key == "op" && value != "":
		t.Op, err = url.QueryUnescape(value)
	case t.Moment == "" && slices.Contains(moments(), Moment(word)):
		t.Moment = Moment(word)
	case t.Nth == 0 && key == "nth":
		t.Nth, err = strconv.Atoi(value)
	case word == "every":
		t.Every = true
	case t.Chance == 0 && strings.HasSuffix(word, "%"):
		t.Chance, err = PerMille.Parse(word)
	case t.Idle == 0 && key == "idle":
		t.Idle, err = time.ParseDuration(value)
	default:
		err = fmt.Errorf("unexpected %q; want %s", word, grammar)
	}
	return err
}

func parseTarget(word string) (int, error) {
	if word == "store" {
		return Store, nil
	}
	if digits, ok := strings.CutPrefix(word, "c"); ok {
		// IntSize-1 bits, so that the index fits in an int.
		if n, err := strconv.ParseUint(digits, 10, strconv.IntSize-1); err == nil {
			return int(n), nil
		}
	}
	return 0, fmt.Errorf(`Target: %q is neither "store" nor a client such as "c0"`, word)
}
