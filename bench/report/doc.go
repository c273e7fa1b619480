// Package report renders benchmark results as terminal tables, HTML with charts, SVG, CSV
// and the Go benchmark format.
//
// Cells, labels, metrics and distributions appear in the order and under the names that
// the result gives them. Only the charts look up specific names, and a chart is omitted if
// they are missing. Apart from rounding, nothing is computed here.
//
// Names, labels and notes are untrusted. They are escaped in HTML and SVG, and stripped of
// terminal control characters.
package report

// What the charts look for in a Result.
const (
	nameHandOff  = "hand-off" // distribution: from a release to the next grant
	nameOutage   = "outage"   // distribution: nobody held the lock, and its parts in order
	partFailover = "failover" // distribution: from the failure to the next grant
	partDetect   = "detect"
	partAcquire  = "acquire"
	partResume   = "resume"

	nameFailover = "failover p99"       // metrics of a lease setting: how long nobody holds the lock after a death,
	nameFalse    = "false failovers/h"  // how often a living holder loses it,
	nameRequests = "requests/lock-hour" // what it costs,
	nameFront    = "on front"           // and 1 if no other setting is better in all of them

	labelTTL   = "ttl" // the setting itself; cells that share all other labels are drawn as one line
	labelRenew = "renew"

	labelSource = "source" // where the figures of a cell come from
	predicted   = "predicted"

	// unitRatio is the unit of metrics that are drawn around 1.
	unitRatio = "x"
)
