package report

import (
	"strings"

	"github.com/lockproof/lockproof/bench/result"
)

// Labels of a Peers result.
const (
	labelServer  = "server"
	labelMeasure = "measure"
	labelLock    = "lock"
	labelSetting = "settings"
)

// peerTables returns one table per server and benchmark of a Peers result, with one row
// per lock. It returns nil if r is of another kind or lacks the labels.
func peerTables(r *result.Result) []table {
	if r.Kind != result.Peers {
		return nil
	}
	var all []table
	at := make(map[string]int)
	for _, c := range r.Cells {
		server, measure := c.Label(labelServer), c.Label(labelMeasure)
		if server == "" || measure == "" || c.Label(labelLock) == "" {
			return nil
		}
		title := server + ", " + measure
		i, known := at[title]
		if !known {
			i = len(all)
			at[title] = i
			all = append(all, table{Title: title, Columns: []column{
				{Name: "lock"}, {Name: "settings"}, {Name: "ttl"}, {Name: "measured", Number: true},
				{Name: "reference / this", Number: true}, {Name: "other"},
			}})
		}
		all[i].Rows = append(all[i].Rows, lockRow(c))
	}
	return all
}

// lockRow returns the row of one lock. Its first metric and first ratio get their own
// columns; other metrics share the last.
func lockRow(c result.Cell) []entry {
	measured, ratio := entry{Text: none}, entry{Text: none}
	var others []string
	for _, m := range c.Metrics {
		isRatio := strings.HasPrefix(m.Name, "lockproof/peer")
		switch {
		case isRatio && ratio.Text == none:
			ratio = metricEntry(m)
		case !isRatio && measured.Text == none:
			measured = metricEntry(m)
		case !isRatio:
			others = append(others, m.Name+" "+metricEntry(m).Text)
		}
	}
	if len(c.Metrics) == 0 && len(c.Notes) > 0 {
		others = c.Notes[len(c.Notes)-1:]
	}
	return []entry{
		{Text: c.Label(labelLock)}, {Text: c.Label(labelSetting)}, {Text: c.Label(labelTTL)}, measured, ratio,
		{Text: strings.Join(others, ", ")},
	}
}
