// Package report renders a benchmark result as text, as a page with one chart, and in the Go
// benchmark format. Each begins with the result's answer. Apart from rounding, nothing is computed
// here. Begin with [Terminal] and [WriteFiles].
//
// The text in a result is untrusted. It is escaped in HTML and SVG, and stripped of terminal control
// characters.
package report
