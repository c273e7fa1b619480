package explore

// This file reads and updates baselines. A baseline is a text file that lists known findings, so
// that only new findings fail a run. A line has the ID of a finding, followed by the IDs of any
// other failures that are reported as part of that finding (Finding.Also). A finding is accepted
// only if the file has all of its IDs, on whichever lines.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/internal/statefile"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxBaselineSize is the greatest size of a baseline file, in bytes.
const maxBaselineSize = 1 << 20

// baselineHeader begins a new baseline file.
const baselineHeader = `# Known findings of locksim probe, which do not fail a run.
# A line has the ID of a finding, and those of the failures that it covers; # begins a comment.
`

// findingID matches a Finding.ID. It demands a slash, so that a file which was named as the baseline
// by mistake is rejected.
var findingID = regexp.MustCompile(`^[\w.+-]+(/[\w.+-]*)+(:\S*)?$`)

// swappedSuffix ends the IDs of a run with Config.Swapped.
const swappedSuffix = ":swapped"

// ReadBaseline returns the IDs in a baseline file, for Config.Accepted. Spaces and line ends separate
// the IDs. Everything from a # to the end of its line is ignored.
func ReadBaseline(path string) ([]string, error) {
	_, ids, err := readBaseline(path)
	return ids, err
}

// readBaseline is like ReadBaseline, but also returns the text of the file.
func readBaseline(path string) (text string, ids []string, err error) {
	b, err := resultfile.ReadFile(path, maxBaselineSize)
	if err != nil {
		return "", nil, err
	}
	for i, line := range strings.Split(strings.TrimPrefix(string(b), "\uFEFF"), "\n") {
		line, _, _ = strings.Cut(line, "#")
		for id := range strings.FieldsSeq(line) {
			if !findingID.MatchString(id) {
				return "", nil, fmt.Errorf("%s:%d: want the IDs of a finding", path, i+1)
			}
			ids = append(ids, id)
		}
	}
	return string(b), ids, nil
}

// UpdateBaseline makes a baseline file accept the confirmed violations of s, and marks them as
// accepted. For each of them, it appends a line with the IDs that the file lacks, if any. It
// returns the first ID of each new line. It creates the file if necessary. It never removes a line,
// because a finding that depends on timing need not show in every run.
func UpdateBaseline(path string, s *Summary) (added []string, err error) {
	text, known, err := readBaseline(path)
	perm := fs.FileMode(0o644)
	if errors.Is(err, fs.ErrNotExist) {
		text = baselineHeader
	} else if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err == nil {
		perm = info.Mode().Perm()
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	for _, f := range s.Findings {
		missing := filter(f.IDs(), func(id string) bool { return !slices.Contains(known, id) })
		if f.Grade == verdict.GradeViolation && !f.Unconfirmed && len(missing) > 0 {
			added = append(added, missing[0])
			known = append(known, missing...)
			text += strings.Join(missing, " ") + "  # " + humanize.Line(f.Title) + "\n"
		}
	}
	if err := statefile.Replace(path, []byte(text), perm); err != nil {
		return nil, err
	}
	for i := range s.Findings {
		f := &s.Findings[i]
		f.Accepted = f.Accepted || f.Fails()
	}
	return added, nil
}

// NoteStale adds a note that lists the IDs in c.Accepted that no finding has, unless only some of
// the probes were run. It adds another note for each line of the baseline that has only the kind of
// a failing finding, and not its whole ID.
func (s *Summary) NoteStale(c Config) {
	stale := slices.DeleteFunc(slices.Clone(c.Accepted), func(id string) bool {
		// Two subjects are probed in two runs with one baseline. An ID of the other run is not
		// stale.
		ofOtherRun := s.Scenario.OtherSubject != "" && strings.HasSuffix(id, swappedSuffix) != c.Swapped
		return ofOtherRun || slices.ContainsFunc(s.Findings, func(f finding.Finding) bool { return slices.Contains(f.IDs(), id) })
	})
	for _, f := range s.Findings {
		if f.Fails() && slices.Contains(stale, f.Kind) {
			s.Notes = append(s.Notes, f.Kind+" in the baseline is a kind of bug, and accepts none; "+
				"list the whole id, or update the baseline")
		}
	}
	complete := !s.Interrupted && s.Incomplete == "" && len(c.Only) == 0
	if len(stale) > 0 && complete {
		s.Notes = append(s.Notes, "in the baseline, but not found in this run: "+strings.Join(stale, ", "))
	}
}
