package fault

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// String returns the fault as one line that [ParseFault] reads back:
//
//	START [+DURATION] KIND TARGET [AMOUNT] [OPS] [op=OP] [MOMENT:NTH]
//	12.5s +3s clock-rate c2 +50000ppm
//	31s clock-jump c0 -1h0m0s
//	40s +2s store-down store
//	41s +9s latency c1 80ms writes
//	1m0s +12s targeted-pause c3 writes before:2
//	1m0s +5s targeted-partition c3 9.89s writes answered:1
//	1m5s targeted-reset c0 op=CompareAndSwap applied:2
//
// A zero duration, an optional amount of zero and AllOps are omitted. Signed amounts always include
// their sign. OP is escaped as in a URL query, so a space is "+".
func (f Fault) String() string {
	words := []string{f.Start.String()}
	if f.Duration != 0 {
		words = append(words, "+"+f.Duration.String())
	}
	words = append(words, string(f.Kind), targetName(f.Target))
	if info := Describe(f.Kind); f.Amount != 0 || info.MinAmount != 0 {
		words = append(words, info.amount(f.Amount))
	}
	return strings.Join(append(words, f.Selector.words()...), " ")
}

// String returns the plan as text, one fault per line, each ending with a newline. [Parse] reads it back.
func (p Plan) String() string {
	var b strings.Builder
	for _, f := range p {
		b.WriteString(f.String())
		b.WriteByte('\n')
	}
	return b.String()
}

// MarshalText returns [Fault.String], so that a plan in JSON is a list of lines. It fails for an
// invalid fault.
func (f Fault) MarshalText() ([]byte, error) {
	if err := f.Validate(); err != nil {
		return nil, err
	}
	return []byte(f.String()), nil
}

// UnmarshalText parses text with [ParseFault].
func (f *Fault) UnmarshalText(text []byte) error {
	parsed, err := ParseFault(string(text))
	if err != nil {
		return err
	}
	*f = parsed
	return nil
}

func targetName(target int) string {
	if target == Store {
		return "store"
	}
	return "c" + strconv.Itoa(target)
}

// amount formats n in the kind's unit, with a sign if the amount is signed. It must also handle
// invalid faults, which errors quote.
func (i Info) amount(n int64) string {
	sign := ""
	if i.MinAmount < 0 && n > 0 {
		sign = "+"
	}
	if i.Unit == Nanoseconds {
		return sign + time.Duration(n).String()
	}
	return sign + strconv.FormatInt(n, 10) + string(i.Unit)
}

// Parse parses a plan in the format of [Plan.String]: one fault per line. Blank lines and comments
// starting with # are ignored. Errors include the line number.
//
// Each fault is validated on its own ([Fault.Validate]). Parse does not sort the plan or check for
// overlaps; use [Sort] and [Validate] for that.
func Parse(text string) (Plan, error) {
	var plan Plan
	number := 0
	for line := range strings.Lines(text) {
		number++
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		f, err := ParseFault(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		plan = append(plan, f)
	}
	return plan, nil
}

// ParseFault parses one fault in the format of [Fault.String]. Durations are those of
// [time.ParseDuration]. A probability may also be written in percent ("30%"), and a clock rate in
// any form that [ParseRate] accepts.
func ParseFault(line string) (Fault, error) {
	f, err := parseFields(strings.Fields(line))
	if err != nil {
		return Fault{}, fmt.Errorf("fault %q: %w", line, err)
	}
	return f, nil
}

func parseFields(words []string) (Fault, error) {
	const shape = "want START [+DURATION] KIND TARGET [AMOUNT] [OPS] [op=OP] [MOMENT:NTH]"
	var f Fault
	if len(words) < 3 {
		return f, errors.New(shape)
	}
	var err error
	if f.Start, err = parseTime(words[0]); err != nil {
		return f, fmt.Errorf("Start: %w", err)
	}
	words = words[1:]
	if after, ok := strings.CutPrefix(words[0], "+"); ok {
		if f.Duration, err = parseTime(after); err != nil {
			return f, fmt.Errorf("Duration: %w", err)
		}
		words = words[1:]
	}
	if f.Selector, words, err = parseSelector(words); err != nil {
		return f, err
	}
	if len(words) < 2 || len(words) > 3 {
		return f, errors.New(shape)
	}
	f.Kind = Kind(words[0])
	info := Describe(f.Kind)
	if info.Kind == "" {
		return f, unknownKind(f.Kind)
	}
	if f.Target, err = parseTarget(words[1]); err != nil {
		return f, err
	}
	if len(words) == 3 {
		if f.Amount, err = info.parseAmount(words[2]); err != nil {
			return f, err
		}
	} else if info.MinAmount != 0 {
		return f, fmt.Errorf("Amount: missing; %s takes %s", f.Kind, info.amountRange())
	}
	return f, f.check()
}

// parseTime parses a Start or Duration, which must be unsigned.
func parseTime(word string) (time.Duration, error) {
	if strings.HasPrefix(word, "+") || strings.HasPrefix(word, "-") {
		return 0, fmt.Errorf("%q must not have a sign", word)
	}
	return parseDuration(word)
}

func parseDuration(word string) (time.Duration, error) {
	d, err := time.ParseDuration(word)
	if err != nil {
		return 0, fmt.Errorf(`%q is not a duration such as "80ms" or "1m30s"`, word)
	}
	return d, nil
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

func (i Info) parseAmount(word string) (int64, error) {
	var n int64
	var err error
	switch i.Unit {
	case Nanoseconds:
		var d time.Duration
		d, err = parseDuration(word)
		n = int64(d)
	case PartsPerMillion:
		n, err = ParseRate(word)
	case PerMille:
		n, err = parseScaled(word, []scale{{"permille", 0}, {"%", 1}})
	default:
		err = fmt.Errorf("%s takes none, and %q was given", i.Kind, word)
	}
	if err != nil {
		return 0, fmt.Errorf("Amount: %w", err)
	}
	return n, nil
}

// ParseRate parses a clock drift in percent or parts per million and returns parts per million:
// "+5%" is 50000, "-200ppm" is -200, "0.02%" is 200. It rejects fractions of a ppm and rates that
// are out of range for a clock fault.
func ParseRate(s string) (int64, error) {
	n, err := parseScaled(s, []scale{{"ppm", 0}, {"%", 4}})
	if err != nil {
		return 0, err
	}
	if n < minRate || n > maxRate {
		return 0, fmt.Errorf("rate %q is out of range (%dppm to %+dppm)", s, minRate, maxRate)
	}
	return n, nil
}

// scale is a unit that may follow a number; its value is 10^digits.
type scale struct {
	suffix string
	digits int
}

// parseScaled parses a decimal number with one of several units. It uses integer arithmetic and
// never rounds.
func parseScaled(s string, scales []scale) (int64, error) {
	if s == "0" { // the same in every unit
		return 0, nil
	}
	var suffixes []string
	for _, sc := range scales {
		suffixes = append(suffixes, strconv.Quote(sc.suffix))
		number, ok := strings.CutSuffix(s, sc.suffix)
		if !ok {
			continue
		}
		whole, fraction, dotted := strings.Cut(number, ".")
		if dotted && (fraction == "" || strings.ContainsAny(fraction, "+-")) {
			break
		}
		fraction = strings.TrimRight(fraction, "0")
		if len(fraction) > sc.digits {
			return 0, fmt.Errorf("%q is finer than the unit, %s", s, scales[0].suffix)
		}
		fraction += strings.Repeat("0", sc.digits-len(fraction))
		if whole == "" || whole == "+" || whole == "-" {
			break
		}
		n, err := strconv.ParseInt(whole+fraction, 10, 64)
		if err != nil {
			break
		}
		return n, nil
	}
	return 0, fmt.Errorf("%q is not a decimal number with the unit %s", s, strings.Join(suffixes, " or "))
}
