package figures

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
)

// table renders a table directive.
func (d *document) table(directive string) (string, error) {
	words := strings.Fields(directive)
	if len(words) != 2 || words[1] != "peers" {
		return "", errors.New("not of the form FILE peers")
	}
	v, err := d.decoded(words[0])
	if err != nil {
		return "", err
	}
	return peers(v)
}

// peers renders a comparison with a row for each lock and a column for each metric. A cell
// without a ratio shows the reason or the time.
func peers(v any) (string, error) {
	cells, err := pick(v, "cells")
	list, ok := cells.([]any)
	if err != nil || !ok {
		return "", errors.New("not a comparison")
	}
	var rows, measures []string
	entries := make(map[string]string)
	for _, cell := range list {
		label := func(key string) string {
			s, _ := pick(cell, "labels["+key+"].value")
			text, _ := s.(string)
			return text
		}
		name, measure := label("lock"), label("measure")
		if name == "" || measure == "" {
			return "", errors.New("a cell of a comparison names no lock or no measure")
		}
		if name == "lockproof" {
			continue
		}
		row := name + ", " + label("settings")
		if !slices.Contains(rows, row) {
			rows = append(rows, row)
		}
		if !slices.Contains(measures, measure) {
			measures = append(measures, measure)
		}
		entries[row+"|"+measure] = firstRatio(cell)
	}
	var b strings.Builder
	b.WriteString("| |")
	for _, m := range measures {
		fmt.Fprintf(&b, " %s |", m)
	}
	b.WriteString("\n| --- |" + strings.Repeat(" --- |", len(measures)) + "\n")
	for _, row := range rows {
		fmt.Fprintf(&b, "| %s |", row)
		for _, m := range measures {
			e := entries[row+"|"+m]
			if e == "" {
				e = "-"
			}
			fmt.Fprintf(&b, " %s |", e)
		}
		b.WriteString("\n")
	}
	return b.String(), nil
}

// firstRatio returns a cell's first ratio, unless the lock violated mutual exclusion.
func firstRatio(cell any) string {
	fields, _ := cell.(map[string]any)
	metrics, _ := fields["metrics"].([]any)
	for _, m := range metrics {
		metric, _ := m.(map[string]any)
		if n, _ := metric["value"].(float64); metric["name"] == "held by two" && n > 0 {
			return "held by two at once"
		}
	}
	var measured string
	for _, m := range metrics {
		metric, _ := m.(map[string]any)
		name, _ := metric["name"].(string)
		if strings.HasPrefix(name, "lockproof/peer") {
			text, err := formatValue(m, "number")
			if err != nil {
				return ""
			}
			return text
		}
		if n, ok := metric["value"].(float64); ok && measured == "" && metric["unit"] == "ns" {
			write, _ := formatter("time")
			measured = "it takes " + write(n)
		}
	}
	return humanize.Line(measured)
}
