package fault

import (
	"fmt"
	"strings"
)

// unknownWord returns a one-line error that lists the accepted words.
func unknownWord(what, word string, accepted []string) error {
	hint := ""
	if near := Nearest(word, accepted); near != "" {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	return fmt.Errorf("unknown %s %q%s (accepted: %s)", what, word, hint, strings.Join(accepted, ", "))
}

// Nearest returns the first word with the smallest edit distance to given, or "" if more than half
// of given would have to change. It suggests a correction for the mistyped name of an effect or a probe.
func Nearest(given string, words []string) string {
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

// names converts values to strings.
func names[T ~string](values []T) (words []string) {
	for _, v := range values {
		words = append(words, string(v))
	}
	return words
}
