// Package figures keeps the figures in documents equal to the measured ones. A figure is
// enclosed in two comments that name its source:
//
//	<!-- figure FILE CELL -->858 µs<!-- /figure -->
//
// is the median of the cell with the name CELL in a result of lockbench, and
//
//	<!-- table DIR headline -->...<!-- /table -->
//
// is the project's headline table. FILE and DIR are relative to the repository root.
//
// Update inserts the current values and reports what it cannot find. It reads only
// files below one directory.
package figures

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
)

var (
	marks  = regexp.MustCompile(`<!-- /?(figure|table)\b`)
	marked = regexp.MustCompile(`(?s)<!-- (figure|table) (.*?) -->.*?<!-- /(?:figure|table) -->`)
	unit   = regexp.MustCompile(`\pL.*`)
)

// renderers has, for each kind of comment, the function that returns the text after it.
var renderers = map[string]func(root fs.FS, directive string) (string, error){"figure": figure, "table": table}

// Update returns text with the current values of all figures. The error lists every
// problem; the other figures are updated all the same.
func Update(root fs.FS, text string) (string, error) {
	errs := []error{checkBalanced(text)}
	text = marked.ReplaceAllStringFunc(text, func(whole string) string {
		parts := marked.FindStringSubmatch(whole)
		kind, directive := parts[1], parts[2]
		written, err := renderers[kind](root, directive)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", directive, err))
			return whole
		}
		return fmt.Sprintf("<!-- %s %s -->%s<!-- /%s -->", kind, directive, written, kind)
	})
	return text, errors.Join(errs...)
}

// checkBalanced reports marker comments that are not closed.
func checkBalanced(text string) error {
	open := ""
	for _, m := range marks.FindAllStringSubmatch(text, -1) {
		switch closes := strings.Contains(m[0], "/"); {
		case !closes && open == "":
			open = m[1]
		case closes && open == m[1]:
			open = ""
		default:
			return fmt.Errorf("%s: opened twice, or closed without being opened", m[0])
		}
	}
	if open != "" {
		return fmt.Errorf("%s: opened and not closed", open)
	}
	return nil
}

// figure formats the median that a comment names.
func figure(root fs.FS, directive string) (string, error) {
	file, name, ok := strings.Cut(directive, " ")
	if !ok {
		return "", errors.New("not of the form FILE CELL")
	}
	r, err := readResult(root, file)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(r.Cells, func(c result.Cell) bool { return c.Name == name })
	if i < 0 {
		return "", fmt.Errorf("there is no cell %s", name)
	}
	median := quantile(r.Cells[i], 0.5)
	if median == tooFew {
		return "", errors.New("the cell has no median")
	}
	return unit.ReplaceAllString(median, " $0"), nil
}

func readResult(root fs.FS, file string) (*result.Result, error) {
	b, err := fs.ReadFile(root, file)
	if err != nil {
		return nil, err
	}
	r, err := result.Read(b)
	if err == nil && (r.Incomplete || len(r.Cells) == 0) {
		err = errors.New("the result is incomplete")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

// tooFew stands for a quantile for which there were too few samples.
const tooFew = "-"

// quantile formats a quantile of a cell.
func quantile(c result.Cell, fraction float64) string {
	if q, ok := c.Distribution().Quantile(fraction); ok {
		return humanize.Duration(time.Duration(q.Value))
	}
	return tooFew
}
