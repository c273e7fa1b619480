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
