package fault

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The words that ParseEffects accepts besides effects and groups.
const (
	wordAll  = "all"
	wordNone = "none"
)

// Term returns the effects that a common term stands for, or nil if it is none of "clock skew", "partitions",
// "pauses" and "crashes". Reports use these terms. A hyphen may replace the space.
func Term(term string) []Effect {
	return map[string][]Effect{
		"clock skew": {ClockOffset, ClockRate, ClockJump},
		"partitions": {Partition, PartitionRequests, PartitionReplies},
		"pauses":     {Pause},
		"crashes":    {Crash},
	}[strings.ReplaceAll(term, "-", " ")]
}

// ParseEffects parses "none", or a comma-separated list of effects, groups, terms and "all", for a world that
// can inject the given effects. Each effect is returned once, in the order of [Effects].
//
// "all", a group and a [Term] select the injectable effects for which [Info.InAll] is true,
// and it is an error if there are none. An effect that is named, as in "all,lost-write", is returned
// in any case.
func ParseEffects(s string, injectable []Effect) ([]Effect, error) {
	if strings.TrimSpace(s) == wordNone {
		return nil, nil
	}
	var selected []Effect
	accepted := slices.Concat([]string{wordAll, wordNone}, names(Groups()), names(Effects()))
	for word := range strings.SplitSeq(s, ",") {
		word = strings.TrimSpace(word)
		if word == wordNone {
			return nil, errors.New(`fault "none" cannot be combined with others`)
		}
		if !slices.Contains(accepted, word) && Term(word) == nil {
			return nil, unknownWord("fault", word, accepted)
		}
		effects := expand(word, injectable)
		if len(effects) == 0 {
			return nil, fmt.Errorf("no fault of the group %s can be injected for this subject and backend", word)
		}
		selected = append(selected, effects...)
	}
	return slices.DeleteFunc(Effects(), func(e Effect) bool { return !slices.Contains(selected, e) }), nil
}

// expand returns the effects that an accepted word selects.
func expand(word string, injectable []Effect) []Effect {
	if Effect(word).Validate() == nil {
		return []Effect{Effect(word)}
	}
	return slices.DeleteFunc(slices.Clone(injectable), func(e Effect) bool {
		info := e.Info()
		return !info.InAll() || word != wordAll && word != string(info.Group) && !slices.Contains(Term(word), e)
	})
}
