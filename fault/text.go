package fault

import (
	"net/url"
	"strconv"
	"strings"
)

// grammar is the text form of a fault.
const grammar = "[START] [+DURATION] EFFECT TARGET [AMOUNT] [CLASS] [op=OP] [MOMENT] [nth=N|every|CHANCE] [idle=TIME]"

// String returns the fault as one line that [Fault.UnmarshalText] reads back: its start and duration, if it has any, and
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
	add(f.Amount != 0, f.Effect.Info().format(f.Amount))
	add(f.Class != "", string(f.Class))
	add(f.Op != "", "op="+url.QueryEscape(f.Op))
	add(f.Moment != "", string(f.Moment))
	add(f.Nth != 0, "nth="+strconv.Itoa(f.Nth))
	add(f.Every, "every")
	add(f.Chance != 0, PerMille.Format(f.Chance))
	add(f.Idle != 0, "idle="+f.Idle.String())
	return strings.Join(words, " ")
}

func targetName(target int) string {
	if target == Store {
		return "store"
	}
	return "c" + strconv.Itoa(target)
}
