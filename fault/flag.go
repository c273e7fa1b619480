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

// ParseEffects parses the value of --faults for a world that can inject the given effects: "none", or a
// comma-separated list of effects, groups and "all". Each effect is returned once, in the order of [Effects].
//
// "all" and the groups select the injectable effects for which [Info.InAll] is true, and it is an error if there
// are none. An effect that is named, as in "all,lost-write", is returned in any case.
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
		if !slices.Contains(accepted, word) {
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
	if Describe(Effect(word)).Effect != "" {
		return []Effect{Effect(word)}
	}
	return slices.DeleteFunc(slices.Clone(injectable), func(e Effect) bool {
		info := Describe(e)
		return !info.InAll() || word != wordAll && word != string(info.Group)
	})
}

func names[T ~string](values []T) (words []string) {
	for _, v := range values {
		words = append(words, string(v))
	}
	return words
}

// unknownWord returns a one-line error that lists the accepted words.
func unknownWord(what, word string, accepted []string) error {
	hint := ""
	if near := nearest(word, accepted); near != "" {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	return fmt.Errorf("unknown %s %q%s (accepted: %s)", what, word, hint, strings.Join(accepted, ", "))
}

func unknownEffect(e Effect) error { return unknownWord("effect", string(e), names(Effects())) }

// nearest returns the first word with the smallest edit distance to given, or "" if more than half
// of given would have to change.
func nearest(given string, words []string) string {
	const longest = 64 // longer input is not a typo
	if given == "" || len(given) > longest {
		return ""
	}
	best, fewest := "", len(given)/2+1
	for _, word := range words {
		if d := editDistance(given, word); d < fewest {
			best, fewest = word, d
		}
	}
	return best
}

// editDistance returns the Levenshtein distance between a and b, in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
