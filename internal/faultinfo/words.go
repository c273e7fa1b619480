package faultinfo

import (
	"cmp"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/faulttable"
)

// Noun names f in a sentence: "a lost reply".
func Noun(f fault.Fault) string { return faulttable.Describe(f.Effect).Words.Noun }

// Begins says what happens when f fires. It follows the name of the target: "is paused".
func Begins(f fault.Fault) string {
	info := faulttable.Describe(f.Effect)
	if f.Target == fault.Store && info.Answers {
		return "rejects " + requests(f.Trigger)
	}
	amount := info.Format(f.Amount)
	if d := time.Duration(f.Amount); info.IsShift() {
		amount = d.String() + " ahead"
		if d < 0 {
			amount = d.Abs().String() + " back"
		}
	}
	return strings.NewReplacer("{amount}", amount, "{requests}", requests(f.Trigger)).Replace(info.Words.Begins)
}

// Ends is like Begins, for the end of f. It is empty if there is nothing to say.
func Ends(f fault.Fault) string {
	info := faulttable.Describe(f.Effect)
	switch {
	case Instant(f):
		return ""
	case f.Target == fault.Store && info.Answers:
		return "serves requests again"
	}
	return info.Words.Ends
}

// requests names those that t picks.
func requests(t fault.Trigger) string {
	all := "its " + cmp.Or(string(t.Class), "requests")
	if OfApplication(t.Class) {
		all += "'s requests"
	}
	switch {
	case t.Every:
		return all
	case t.Chance != 0:
		return faulttable.Percent(t.Chance) + " of " + all
	}
	return "a request"
}
