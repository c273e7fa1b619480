package programs_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// caseFile is the name of the file that describes the program in its folder.
const caseFile = "case.yaml"

// A program is the content of a caseFile.
type program struct {
	About string `yaml:"about"`
	// Build is an optional shell command, and Probe has the arguments of locksim probe as shell words.
	// Both run in a copy of the program's folder.
	Build string `yaml:"build"`
	Probe string `yaml:"probe"`
	// Bug turns a correct program into its twin. A public program has none.
	Bug *bug `yaml:"bug"`
	// Judged says for each violation of a public program whether it is true or too harsh, and why. Its keys
	// are the kinds of the findings, which are their IDs up to the first colon.
	Judged map[string]string `yaml:"judged"`
	// Shown is the beginning of the ID of the finding that has shown a program's reported bug, or "" if none has.
	Shown string `yaml:"shown"`
}

// A bug replaces the only occurrence of a text in one file of a program.
type bug struct {
	About   string `yaml:"about"`
	File    string `yaml:"file"`
	Replace string `yaml:"replace"`
	With    string `yaml:"with"`
	// Title is a regular expression that the title of a violation must match.
	Title string `yaml:"title"`
}

// folders returns the folders in dir that have a program.
func folders(t *testing.T, dir string) (all []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*", caseFile))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no program: %v", dir, err)
	}
	for _, file := range files {
		all = append(all, filepath.Dir(file))
	}
	return all
}

// read returns the program in a folder.
func read(folder string) (p program, err error) {
	text, err := os.ReadFile(filepath.Join(folder, caseFile))
	if err != nil {
		return p, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&p); err != nil {
		return p, fmt.Errorf("%s: %w", folder, err)
	}
	if p.About == "" || p.Probe == "" {
		return p, fmt.Errorf("%s needs the fields about and probe", folder)
	}
	return p, nil
}

// plantBug turns p, of which folder is a copy, into its twin.
func (p *program) plantBug(folder string) error {
	if p.Bug == nil {
		return errors.New("the program has no twin")
	}
	if p.Bug.File == caseFile {
		var err error
		p.Probe, err = p.Bug.edit(p.Probe)
		return err
	}
	file := filepath.Join(folder, p.Bug.File)
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	edited, err := p.Bug.edit(string(text))
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(edited), 0o600)
}

// edit returns the text with the bug in it.
func (b *bug) edit(text string) (string, error) {
	if n := strings.Count(text, b.Replace); n != 1 || b.Replace == b.With {
		return "", fmt.Errorf("%s has %q %d times; the twin must change exactly one place", b.File, b.Replace, n)
	}
	return strings.Replace(text, b.Replace, b.With, 1), nil
}

// A change to a program must not leave its twin behind, which a whole run would show only much later.
func TestEachProgramHasATwin(t *testing.T) {
	for _, folder := range folders(t, ownPrograms) {
		t.Run(filepath.Base(folder), func(t *testing.T) {
			p, err := read(folder)
			must(t, err)
			twin := t.TempDir()
			must(t, os.CopyFS(twin, os.DirFS(folder)))
			must(t, p.plantBug(twin))
			title, err := regexp.Compile(p.Bug.Title)
			must(t, err)
			if title.MatchString("") {
				t.Error("the twin accepts any title")
			}
		})
	}
}

func TestPublicProgramsAreDescribed(t *testing.T) {
	for _, folder := range slices.Concat(folders(t, publicPrograms), folders(t, reportedBugs), folders(t, longJobBugs)) {
		p, err := read(folder)
		must(t, err)
		for kind, judgment := range p.Judged {
			if !strings.HasPrefix(judgment, "True") && !strings.HasPrefix(judgment, "Too harsh") {
				t.Errorf("%s: %s is neither true nor too harsh; a false finding is a bug in locksim", folder, kind)
			}
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
