package fault

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// grammar is the text form of a fault.
const grammar = "[START] [+DURATION] EFFECT TARGET [AMOUNT] [CLASS] [op=OP] [MOMENT] [nth=N|every|CHANCE] [idle=TIME]"

// String returns the fault as one line that [ParseFault] reads back: its start and duration, if it has any, and
// its effect, target, amount and trigger.
//
//	12.5s +3s clock-rate c2 +50000ppm
//	40s +2s error-reply store writes 30%
//	1m0s +5s partition c3 writes answered nth=1 idle=9.89s
//	reset-reply c0 op=CompareAndSwap nth=2
//	lose-request c1 lock every
//
// An operation is escaped as in a URL query, so a space is "+".
func (f Fault) String() string {
	var words []string
	add := func(has bool, word string) {
		if has {
			words = append(words, word)
		}
	}
	add(f.Start != 0 || f.Duration != 0, f.Start.String())
	add(f.Duration != 0, "+"+f.Duration.String())
	words = append(words, string(f.Effect), targetName(f.Target))
	add(f.Amount != 0, Describe(f.Effect).Format(f.Amount))
	add(f.Class != "", string(f.Class))
	add(f.Op != "", "op="+url.QueryEscape(f.Op))
	add(f.Moment != "", string(f.Moment))
	add(f.Nth != 0, "nth="+strconv.Itoa(f.Nth))
	add(f.Every, "every")
	add(f.Chance != 0, percent(f.Chance))
	add(f.Idle != 0, "idle="+f.Idle.String())
	return strings.Join(words, " ")
}

func targetName(target int) string {
	if target == Store {
		return "store"
	}
	return "c" + strconv.Itoa(target)
}

// Format returns an amount with its unit, and with its sign if it can have either.
func (r Range) Format(n int64) string {
	sign := ""
	if r.MinAmount < 0 && n > 0 {
		sign = "+"
	}
	switch r.Unit {
	case Nanoseconds:
		return sign + time.Duration(n).String()
	case PerMille:
		return percent(n)
	}
	return sign + strconv.FormatInt(n, 10) + string(r.Unit)
}

func percent(perMille int64) string {
	return strings.TrimSuffix(fmt.Sprintf("%d.%d", perMille/10, perMille%10), ".0") + "%"
}

// Noun names f in a sentence: "a lost reply".
func (f Fault) Noun() string { return Describe(f.Effect).words.noun }

// Begins says what happens when f fires. It follows the name of the target: "is paused".
func (f Fault) Begins() string {
	info := Describe(f.Effect)
	if f.Target == Store && info.Answers {
		return "rejects " + f.requests()
	}
	amount := info.Format(f.Amount)
	if d := time.Duration(f.Amount); info.Range == shifts() {
		amount = d.String() + " ahead"
		if d < 0 {
			amount = d.Abs().String() + " back"
		}
	}
	return strings.NewReplacer("{amount}", amount, "{requests}", f.requests()).Replace(info.words.begins)
}

// Ends is like Begins, for the end of f. It is empty if there is nothing to say.
func (f Fault) Ends() string {
	info := Describe(f.Effect)
	switch {
	case f.Instant():
		return ""
	case f.Target == Store && info.Answers:
		return "serves requests again"
	}
	return info.words.ends
}

// requests names those that t picks.
func (t Trigger) requests() string {
	all := "its " + cmp.Or(string(t.Class), "requests")
	if t.Class.OfApplication() {
		all += "'s requests"
	}
	switch {
	case t.Every:
		return all
	case t.Chance != 0:
		return percent(t.Chance) + " of " + all
	}
	return "a request"
}
