package tune

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Frequency is a rate in events per hour.
type Frequency float64

// period is a calendar unit in which a Frequency is written.
type period struct {
	name  string
	hours float64
}

func periods() []period {
	return []period{{"hour", 1}, {"day", 24}, {"week", 7 * 24}, {"month", hoursPerMonth}, {"year", 12 * hoursPerMonth}}
}

// ParseFrequency parses a rate such as "1/month". The units are hour, day, week, month and
// year.
func ParseFrequency(text string) (Frequency, error) {
	number, name, _ := strings.Cut(text, "/")
	n, err := strconv.ParseFloat(number, 64)
	if err == nil && n > 0 && !math.IsInf(n, 0) {
		for _, p := range periods() {
			if p.name == name {
				return Frequency(n / p.hours), nil
			}
		}
	}
	return 0, fmt.Errorf("%q is not a rate such as 1/month, 0.5/week or 3/day", text)
}

// period returns the shortest period with at least one event, or a year.
func (r Frequency) period() period {
	all := periods()
	for _, p := range all {
		if float64(r)*p.hours >= 0.995 {
			return p
		}
	}
	return all[len(all)-1]
}

// String returns, for example, "a day".
func (p period) String() string {
	if p.name == "hour" {
		return "an hour"
	}
	return "a " + p.name
}

// minYearlyRate is the smallest rate per year that is printed as a number.
const minYearlyRate = 0.01

// String formats r in the shortest period with at least one event, such as "4 a day".
func (r Frequency) String() string {
	p := r.period()
	switch n := float64(r) * p.hours; {
	case n == 0:
		return "none"
	case n < 0.995*minYearlyRate:
		return fmt.Sprintf("under %v %s", minYearlyRate, p)
	default:
		return formatNumber(n) + " " + p.String()
	}
}

// times formats r as "once a week" or "4 times a day".
func (r Frequency) times() string {
	p := r.period()
	if n := formatNumber(float64(r) * p.hours); n != "1" {
		return n + " times " + p.String()
	}
	return "once " + p.String()
}

// falseFailovers formats r as, for example, "2 false failovers a day".
func (r Frequency) falseFailovers() string {
	text, p := r.String(), r.period().String()
	number := strings.TrimSuffix(text, " "+p)
	switch number {
	case "none":
		return "no false failovers"
	case "1":
		return "1 false failover " + p
	}
	return number + " false failovers " + p
}
