// Package figures keeps the figures in documents equal to the measured ones. A figure is
// enclosed in two comments that name its source:
//
//	<!-- figure FILE PATH FORMAT -->1.23 [1.21, 1.25]<!-- /figure -->
//
// FILE is a JSON file, relative to the repository root. PATH selects a value: field names
// are separated by dots, and brackets select a list element by index or by its "name",
// "key" or "share":
//
//	cells[0].metrics[acquire/CAS].value
//	cells[failure=crash/ttl=2s/renew=667ms].distributions[failover].quantiles[0.5]
//
// FORMAT is one of:
//
//	number    three significant digits: 1.23, 12,346
//	time      nanoseconds: 858 µs
//
// For an object with value, low and high, number and time print the value and its
// interval. Append ".value" to PATH for the value alone.
//
//	<!-- table DIR headline -->...<!-- /table -->
//	<!-- table DIR peers -->...<!-- /table -->
//
// are the project's headline table, and that of the comparisons with other locks. Between
//
//	<!-- measured -->...<!-- /measured -->
//
// every figure needs such a comment: any other number with a decimal point or a unit
// is an error. Write chosen values, such as settings, as `code`. Code blocks are
// examples and are ignored.
//
// Update inserts the current values and reports what it cannot find. It reads only
// files below one directory.
package figures

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

var (
	fence  = regexp.MustCompile("(?ms)^```.*?\n```")
	figure = regexp.MustCompile(`(?s)<!-- figure (.*?) -->(.*?)<!-- /figure -->`)
	table  = regexp.MustCompile(`(?s)<!-- table (.*?) -->(.*?)<!-- /table -->`)
	marks  = regexp.MustCompile(`<!-- /?(figure|table|measured)\b`)
)

// Update returns text with the current values of all figures. The error lists every
// problem; the other figures are updated all the same.
func Update(root fs.FS, text string) (string, error) {
	d := &document{root: root, files: make(map[string]any)}
	var blocks []string // code blocks, which are ignored
	text = fence.ReplaceAllStringFunc(text, func(block string) string {
		blocks = append(blocks, block)
		return fmt.Sprintf("\x00%d\x00", len(blocks)-1)
	})
	d.checkBalanced(text)
	text = figure.ReplaceAllStringFunc(text, func(whole string) string {
		parts := figure.FindStringSubmatch(whole)
		written, err := d.figure(parts[1])
		if err != nil {
			d.addError(parts[1], err)
			return whole
		}
		return "<!-- figure " + parts[1] + " -->" + written + "<!-- /figure -->"
	})
	text = table.ReplaceAllStringFunc(text, func(whole string) string {
		parts := table.FindStringSubmatch(whole)
		written, err := d.table(parts[1])
		if err != nil {
			d.addError(parts[1], err)
			return whole
		}
		return "<!-- table " + parts[1] + " -->\n" + written + "<!-- /table -->"
	})
	d.checkUnmarked(text)
	for i, block := range blocks {
		text = strings.Replace(text, fmt.Sprintf("\x00%d\x00", i), block, 1)
	}
	return text, errors.Join(d.errs...)
}

type document struct {
	root  fs.FS
	files map[string]any // decoded JSON, by path
	errs  []error
}

func (d *document) addError(what string, err error) {
	d.errs = append(d.errs, fmt.Errorf("%s: %w", what, err))
}

// checkBalanced reports marker comments that are not closed.
func (d *document) checkBalanced(text string) {
	open := make(map[string]int)
	for _, m := range marks.FindAllStringSubmatch(text, -1) {
		if strings.Contains(m[0], "/") {
			open[m[1]]--
		} else {
			open[m[1]]++
		}
		if n := open[m[1]]; n < 0 || n > 1 {
			d.addError(m[0], errors.New("opened twice, or closed without being opened"))
			return
		}
	}
	for name, n := range open {
		if n != 0 {
			d.addError(name, errors.New("opened and not closed"))
		}
	}
}

// figure formats the value that a comment names.
func (d *document) figure(directive string) (string, error) {
	words := strings.Fields(directive)
	if len(words) < 3 {
		return "", errors.New("not of the form FILE PATH FORMAT")
	}
	file, format := words[0], words[len(words)-1]
	path := strings.Join(words[1:len(words)-1], " ") // names may have spaces
	v, err := d.decoded(file)
	if err != nil {
		return "", err
	}
	v, err = pick(v, path)
	if err != nil {
		return "", err
	}
	return formatValue(v, format)
}

func (d *document) decoded(file string) (any, error) {
	if v, ok := d.files[file]; ok {
		return v, nil
	}
	b, err := fs.ReadFile(d.root, file)
	if err != nil {
		return nil, err
	}
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		return nil, err
	}
	d.files[file] = v
	return v, nil
}

// bare finds numbers with a decimal point, a comma between thousands or a unit.
var bare = regexp.MustCompile(`(?:^|[^\w.\-])(\d[\d,]*\.\d+|\d{1,3}(?:,\d{3})+|\d+ ?(?:ns|µs|ms|s|x|%|ops/s)(?:[^\w]|$))`)

// exempt matches text that may have figures without a comment.
var exempt = []*regexp.Regexp{
	figure, table, regexp.MustCompile("`[^`\n]*`"),
	regexp.MustCompile(`\]\([^)\n]*\)`), regexp.MustCompile(`(?s)<!--.*?-->`),
}

// checkUnmarked reports figures without a source.
func (d *document) checkUnmarked(text string) {
	for _, m := range regexp.MustCompile(`(?s)<!-- measured -->(.*?)<!-- /measured -->`).FindAllStringSubmatch(text, -1) {
		rest := m[1]
		for _, e := range exempt {
			rest = e.ReplaceAllString(rest, "‹›")
		}
		for line := range strings.SplitSeq(rest, "\n") {
			for _, found := range bare.FindAllStringSubmatch(line, -1) {
				d.addError(strings.TrimSpace(line), fmt.Errorf("%q has no comment that says where it comes from", found[1]))
			}
		}
	}
}
