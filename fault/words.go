package fault

import (
	"cmp"
	"strings"
	"time"
)

// words are the phrases that reports use for an effect.
type words struct {
	// noun names the effect in a sentence.
	noun string
	// begins says what happens to the target when the fault fires. It may contain the placeholders
	// {amount} and {requests}.
	begins string
	// ends says what happens to the target when the fault ends. It may be empty.
	ends string
}

// Noun names e in a sentence: "a lost reply".
func (e Effect) Noun() string { return e.Info().words.noun }

// DescribeStart says what happens when f fires. It follows the name of the target: "is paused".
func (f Fault) DescribeStart() string {
	info := f.Effect.Info()
	if f.Target == Store && info.Answers {
		return "rejects " + requests(f.Trigger)
	}
	amount := info.format(f.Amount)
	if d := time.Duration(f.Amount); info.isShift() {
		amount = d.String() + " ahead"
		if d < 0 {
			amount = d.Abs().String() + " back"
		}
	}
	return strings.NewReplacer("{amount}", amount, "{requests}", requests(f.Trigger)).Replace(info.words.begins)
}

// DescribeEnd is like [Fault.DescribeStart], for the end of f. It is empty if there is nothing to say.
func (f Fault) DescribeEnd() string {
	info := f.Effect.Info()
	switch {
	case f.EndsAtOnce():
		return ""
	case f.Target == Store && info.Answers:
		return "serves requests again"
	}
	return info.words.ends
}

// requests names the requests that t picks.
func requests(t Trigger) string {
	all := "its " + cmp.Or(string(t.Class), "requests")
	if t.Class.OfApplication() {
		all += "'s requests"
	}
	switch {
	case t.Every:
		return all
	case t.Chance != 0:
		return PerMille.Format(t.Chance) + " of " + all
	}
	return "a request"
}
