package faultplan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/faulttable"
)

// The words that ParseEffects accepts besides effects and groups.
const (
	wordAll  = "all"
	wordNone = "none"
)

// ParseEffects parses the value of --faults for a world that can inject the given effects: "none", or a
// comma-separated list of effects, groups and "all". Each effect is returned once, in the order of [fault.Effects].
//
// "all" and the groups select the injectable effects for which [faulttable.Info.InAll] is true,
// and it is an error if there are none. An effect that is named, as in "all,lost-write", is returned
// in any case.
func ParseEffects(s string, injectable []fault.Effect) ([]fault.Effect, error) {
	if strings.TrimSpace(s) == wordNone {
		return nil, nil
	}
	var selected []fault.Effect
	accepted := slices.Concat([]string{wordAll, wordNone}, names(faulttable.Groups()), names(fault.Effects()))
	for word := range strings.SplitSeq(s, ",") {
		word = strings.TrimSpace(word)
		if word == wordNone {
			return nil, errors.New(`fault "none" cannot be combined with others`)
		}
		if !slices.Contains(accepted, word) {
			return nil, faulttable.UnknownWord("fault", word, accepted)
		}
		effects := expand(word, injectable)
		if len(effects) == 0 {
			return nil, fmt.Errorf("no fault of the group %s can be injected for this subject and backend", word)
		}
		selected = append(selected, effects...)
	}
	return slices.DeleteFunc(fault.Effects(), func(e fault.Effect) bool { return !slices.Contains(selected, e) }), nil
}

// expand returns the effects that an accepted word selects.
func expand(word string, injectable []fault.Effect) []fault.Effect {
	if faulttable.Describe(word).Name != "" {
		return []fault.Effect{fault.Effect(word)}
	}
	return slices.DeleteFunc(slices.Clone(injectable), func(e fault.Effect) bool {
		info := faulttable.Describe(e)
		return !info.InAll() || word != wordAll && word != string(info.Group)
	})
}

func names[T ~string](values []T) (words []string) {
	for _, v := range values {
		words = append(words, string(v))
	}
	return words
}
