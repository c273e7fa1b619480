package report

// This file tells the files of a result from other files with the same names.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/lockproof/lockproof/internal/safefile"
)

// WrittenJSON matches a result in JSON.
var WrittenJSON = regexp.MustCompile(`"schema": ?"lockproof\.bench/`)

// writtenText matches a fact by which the text and the benchstat file can be known.
var writtenText = regexp.MustCompile(`(?m)^(?:# )?(?:command: lockbench |schema: lockproof\.bench/)`)

// written matches the contents of each file that WriteFiles writes.
var written = map[string]*regexp.Regexp{
	JSONFile:    WrittenJSON,
	textFile:    writtenText,
	benchFile:   writtenText,
	chartFile:   regexp.MustCompile(`\A<svg .* font-family="sans-serif" font-size="\d+"><rect width="100%" height="100%" fill="#fff"/>\n`),
	HTMLFile:    regexp.MustCompile(`\n<title>lockbench: `),
	samplesFile: regexp.MustCompile(`\Acell,nanoseconds\n`),
}

// isOwn reports whether the file at path, which is one of Paths, is a part of a result.
func isOwn(path string) bool { return safefile.Matches(path, written[filepath.Base(path)]) }

// Withdraw removes the result in dir, apart from the inputs. If dir or any file of the result is one of them, its
// JSON and its samples stay too.
func Withdraw(dir string, inputs []string) (err error) {
	isRead := func(input string) bool {
		return slices.ContainsFunc(append(Paths(dir), dir), func(path string) bool { return safefile.Same(path, input) })
	}
	if slices.ContainsFunc(inputs, isRead) {
		inputs = append(slices.Clip(inputs), filepath.Join(dir, JSONFile), filepath.Join(dir, samplesFile))
	}
	for _, path := range Paths(dir) {
		if isOwn(path) && !safefile.Among(path, inputs) {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

// CheckFolder returns an error if WriteFiles would replace a file in dir that is not a part of a result.
func CheckFolder(dir string) error {
	for _, path := range Paths(dir) {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 && !isOwn(path) {
			return fmt.Errorf("%s is not a result of lockbench, and would be overwritten; choose another folder", path)
		}
	}
	return nil
}
