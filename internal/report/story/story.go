// Package story tells how a finding came about, as a short list of events, requests and faults. It
// reads only the history and the requests of a run, and so works alike for whatever generated them.
// Begin with [Of].
//
// A story is made in four steps. Each event and request near the finding becomes a line. The start and the result
// of a call become notes on its requests. Repeated lines are counted. If too many lines are left, the least telling
// ones are dropped, but never one with an event that the checker cites.
package story

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
)

// A Story has lines in the order in which they took effect. Its texts have neither secrets nor control characters.
type Story struct {
	Lines []*Line
	// Omitted is the number of lines that were dropped to meet the limit.
	Omitted int
	// Remarks are the checker's conclusion, and what lines cannot show because it did not happen.
	Remarks []string
}

// Of returns the story of a finding, or of its run if it has no symptom. That ends at Symptom.At, if this is set.
// Besides the cited events, it has at most limit lines.
func Of(f finding.Finding, limit int) Story {
	x := newExcerpt(f)
	lines := slices.Concat(x.requestLines(), x.eventLines())
	for _, l := range lines {
		l.waits = slices.Contains(x.waits, l.call)
	}
	if s := f.Symptom; s.Note != "" {
		lines = append(lines, &Line{Kind: Symptom, At: s.At, Client: s.Client, Text: "=> " + x.short.text(s.Note), order: len(x.History)})
	}
	slices.SortStableFunc(lines, func(a, b *Line) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.order, b.order)) })
	lines = attachEvents(lines, x.slow)
	setShapes(lines)
	lines = countRepeats(lines)
	leadIn := len(lines)
	if !x.Params.Kind.IsProbe() { // in a random run, most of what came before is unrelated
		leadIn = limit / 4
	}
	s := Story{Lines: abridge(lines, limit, leadIn)}
	s.Omitted = len(lines) - len(s.Lines)
	setHighlights(s.Lines)
	for _, l := range s.Lines {
		l.Holders = x.holders(l.At)
		if l.event != nil {
			l.Holders = x.holders(l.event.Time())
		}
		if l.repeats > 0 {
			l.Notes = append(l.Notes, fmt.Sprintf("x%d until %s", l.repeats+1, Time(l.until)))
		}
	}
	if f.Symptom.Detail != "" {
		s.Remarks = append([]string{x.short.text(f.Symptom.Detail)}, x.silentHolders()...)
	}
	return s
}

// silentHolders names the holders that usually renew, and had stopped.
func (x *excerpt) silentHolders() (remarks []string) {
	if !x.Params.Kind.IsProbe() || x.Params.Profile.RenewEvery == 0 {
		return nil
	}
	const missed = 3 // renewals in a row, to tell silence from a backoff
	every := x.Params.Profile.RenewEvery.D()
	for _, hold := range x.spans {
		if hold.Kind != Hold || !hold.has(x.to) {
			continue
		}
		var last time.Duration
		for _, q := range x.Requests {
			if q.Client == hold.Client && !q.Background && q.Sent < hold.To {
				last = max(last, q.Sent)
			}
		}
		if last > 0 && last < x.to && hold.To-last >= missed*every {
			remarks = append(remarks, fmt.Sprintf("%s sent nothing from %s to %s, though it usually renews every %s",
				Name(hold.Client), Time(last), Time(hold.To), humanize.Duration(every)))
		}
	}
	return remarks
}
