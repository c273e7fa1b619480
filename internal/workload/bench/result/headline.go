package result

import "strings"

// Headline returns the first sentence of the answer, and the sentences that follow it.
func (r *Result) Headline() (headline, conditions string) {
	headline, conditions, more := strings.Cut(r.Answer, ". ")
	if more {
		headline += "."
	}
	return headline, conditions
}
