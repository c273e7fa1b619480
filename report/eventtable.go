package report

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// eventRow is a line of the story on the page of a run.
type eventRow struct {
	At                       int64
	Time, Client, Text, Note string
	Class, Holders           string
	Conflict                 bool
}

// addEventTable adds the story of the violation in f.
func (p *page) addEventTable(r *harness.Result, tracks []*track, f *focus) {
	s := runStory(r, &verdict.Property{Lock: f.lock, At: f.at, Events: f.events}, failedDiagramLines)
	p.RowsTitle, p.RowsOmitted = "What happened: "+f.property, s.omitted
	decimals := 3
	if time.Duration(f.to-f.from) < 10*time.Millisecond {
		decimals = 6
	}
	t := slices.IndexFunc(tracks, func(t *track) bool { return t.lock == f.lock })
	for i := range s.lines {
		l := &s.lines[i]
		row := eventRow{At: int64(l.at), Time: formatSeconds(int64(l.at), decimals), Client: s.name(l.client), Text: l.text, Note: l.note()}
		if l.reply != "" {
			row.Text += " -> " + l.reply
		}
		switch {
		case l.symptom && f.informational:
			row.Class = "noted"
		case l.symptom:
			row.Class = "witness"
		case l.faulted:
			row.Class = "fault"
		}
		if l.event > 0 && t >= 0 {
			row.Holders, row.Conflict = holdersAfter(tracks[t], l.event-1)
			row.Conflict = row.Conflict && !f.informational
		}
		p.Rows = append(p.Rows, row)
	}
}

// holdersAfter lists the clients that believe they hold the lock right after an event, and
// reports whether their holds conflict.
func holdersAfter(t *track, at int) (names string, conflict bool) {
	var client []string
	exclusive := false
	for _, h := range t.holds {
		if h.okAt > at {
			break
		}
		if h.endAt >= 0 && h.endAt <= at {
			continue
		}
		name := clientName(h.client)
		if h.mode == history.Shared {
			name += " (shared)"
		} else {
			exclusive = true
		}
		client = append(client, name)
	}
	return strings.Join(client, ", "), exclusive && len(client) > 1
}
