package fault

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Range has the unit and the inclusive bounds of an Amount, which may be 0 only if MinAmount is.
type Range struct {
	Unit                 Unit
	MinAmount, MaxAmount int64
}

func shifts() Range { return Range{Nanoseconds, -maxShift, maxShift} }
func delays() Range { return Range{Nanoseconds, 1, maxDelay} }

// Unit is the unit of an Amount.
type Unit string

// The units.
const (
	NoUnit          Unit = ""
	Nanoseconds     Unit = "ns"
	PartsPerMillion Unit = "ppm"
	PerMille        Unit = "permille"
)

const (
	// maxShift bounds offsets and jumps, so that those of a run add up without overflow.
	maxShift = 10 * 365 * 24 * int64(time.Hour)
	// maxDelay bounds delays and ages.
	maxDelay = 24 * int64(time.Hour)
	// minRate is the error of the slowest clock, in parts per million: 0.01 times true speed.
	minRate = -990_000
	// maxRate is the error of the fastest clock, in parts per million: 11 times true speed.
	maxRate = 10_000_000
)

// Certain is a probability of one, per mille.
const Certain = 1000

// isShift reports whether the amount is the error of a wall clock, which may have either sign.
func (r Range) isShift() bool { return r == shifts() }

// format is like [Unit.Format], but shows the sign of an amount that can have either.
func (r Range) format(n int64) string {
	if r.MinAmount < 0 && n > 0 {
		return "+" + r.Unit.Format(n)
	}
	return r.Unit.Format(n)
}

// bounds describes the valid amounts, for an error message.
func (r Range) bounds() string {
	bounds := r.format(r.MinAmount) + " to " + r.format(r.MaxAmount)
	switch {
	case r.Unit == NoUnit:
		return "none"
	case r.MinAmount < 0:
		return bounds + ", but not 0"
	}
	return bounds
}

// Format returns an amount with its unit. A probability is shown in percent, so that 25 per mille is "2.5%".
func (u Unit) Format(n int64) string {
	switch u {
	case Nanoseconds:
		return time.Duration(n).String()
	case PerMille:
		return strings.TrimSuffix(fmt.Sprintf("%d.%d", n/10, n%10), ".0") + "%"
	}
	return strconv.FormatInt(n, 10) + string(u)
}

// Parse parses an amount in this unit, such as "80ms", "2.5%" or "-200ppm". A clock rate may also be
// given in percent. Without a unit it parses a duration.
func (u Unit) Parse(word string) (int64, error) {
	switch u {
	case PartsPerMillion:
		return parseRate(word)
	case PerMille:
		return parseDecimal(word, "%", 1)
	}
	d, err := time.ParseDuration(word)
	return int64(d), err
}

// parseRate parses a clock drift in percent or parts per million and returns parts per million:
// "+5%" is 50000, "-200ppm" is -200, "0.02%" is 200. It rejects fractions of a ppm and rates that
// are out of range for a clock fault.
func parseRate(s string) (int64, error) {
	unit, places := "%", 4
	if strings.HasSuffix(s, "ppm") {
		unit, places = "ppm", 0
	} else if !strings.HasSuffix(s, unit) && s != "0" {
		return 0, fmt.Errorf("%q is not a rate, such as +5%% or -200ppm", s)
	}
	n, err := parseDecimal(s, unit, places)
	if n < minRate || n > maxRate {
		return 0, fmt.Errorf("rate %q is out of range (%dppm to %+dppm)", s, minRate, maxRate)
	}
	return n, err
}

// parseDecimal parses a number with a unit, and returns it times 10^places. It never rounds.
func parseDecimal(s, unit string, places int) (int64, error) {
	if s == "0" { // the same in every unit
		return 0, nil
	}
	number, hasUnit := strings.CutSuffix(s, unit)
	whole, fraction, _ := strings.Cut(number, ".")
	fraction = strings.TrimRight(fraction, "0")
	if len(fraction) > places {
		return 0, fmt.Errorf("%q has too many decimal places", s)
	}
	n, err := strconv.ParseInt(whole+fraction+strings.Repeat("0", places-len(fraction)), 10, 64)
	lacksDigits := strings.Trim(whole, "+-") == "" || strings.HasSuffix(number, ".")
	if err != nil || !hasUnit || lacksDigits {
		return 0, fmt.Errorf("%q is not a decimal number with the unit %q", s, unit)
	}
	return n, nil
}
