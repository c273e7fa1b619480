package report

// This file recognizes the results that this package has written, and moves a run out of its folder.

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/internal/safefile"
)

// Written matches what [JSON], [JUnit] and [HTML] write, and the page of a comparison.
var Written = regexp.MustCompile(`\A(?:\{\s*"schema": ?"lockproof\.result/` +
	`|<\?xml .*\s*<testsuites name="lockproof"` +
	`|<!DOCTYPE html>\n(?:.*\n){5}.*img-src data:">\n<title>(?i:ok|violation|unknown): )`)

// SetAside moves the run in dir to a new folder beside it, and returns the name of that. Other files stay in dir.
// It does nothing, and returns "", if dir has no run, or if one of the inputs is dir or a part of its run.
func SetAside(dir string, inputs []string) (aside string, err error) {
	names := runEntries(dir)
	isInput := func(name string) bool { return safefile.Among(filepath.Join(dir, name), inputs) }
	if len(names) == 0 || slices.ContainsFunc(names, isInput) || slices.ContainsFunc(inputs, func(in string) bool { return safefile.Same(in, dir) }) {
		return "", nil
	}
	if aside, err = makeAside(dir); err != nil {
		return "", err
	}
	for _, name := range names {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // another command may be moving the same run
			return "", err
		}
	}
	return aside, nil
}

// runEntries returns the names of the files and folders of the run in dir, beginning with those that have its verdict.
func runEntries(dir string) []string {
	names := slices.DeleteFunc([]string{SummaryFile, JUnitFile, ReportFile}, func(name string) bool {
		return !safefile.Matches(filepath.Join(dir, name), Written)
	})
	if len(names) == 0 {
		return nil
	}
	record := []string{ScenarioFile, HistoryFile, VerdictFile, RequestsFile, VisualizationFile, RaceFile, MarkdownFile}
	entries, _ := os.ReadDir(dir) // what cannot be listed stays where it is
	for _, e := range entries {
		if slices.Contains(record, e.Name()) || e.IsDir() && exists(filepath.Join(dir, e.Name(), ScenarioFile)) {
			names = append(names, e.Name())
		}
	}
	return names
}

// makeAside creates the folder DIR-earlier, with a number if that exists.
func makeAside(dir string) (string, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err == nil && (dir == "." || filepath.Base(dir) == "..") {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return "", err
	}
	for n, aside := 2, dir+"-earlier"; ; n++ {
		if err := os.Mkdir(aside, 0o755); !errors.Is(err, fs.ErrExist) {
			return aside, err
		}
		aside = dir + "-earlier-" + strconv.Itoa(n)
	}
}
