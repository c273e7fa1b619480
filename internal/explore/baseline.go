package explore

// This file reads, applies and updates baselines. A baseline is a text file that lists known
// findings, so that only new findings fail a run. baselineHeader explains its lines.

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/textfile"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxBaselineSize is the greatest size of a baseline file, in bytes.
const maxBaselineSize = 1 << 20

// baselineSchema identifies the format of a baseline and the form of its IDs. A change of IDs needs a new
// version, and an upgrade like that in baseline_upgrade.go.
const baselineSchema = "lockproof.baseline/v1"

// versionLine matches the line that gives the version of the lines below it. That line is a comment, so
// that a Lockproof which knows no versions reads the file too.
var versionLine = regexp.MustCompile(`^\s*#\s*(lockproof\.baseline/\S+)\s*$`)

var lineBreak = regexp.MustCompile(`\r\n?|\n`)

// baselineHeader begins a new baseline file.
const baselineHeader = `# Known findings of locksim probe, which do not fail a run.
# A line has one of three forms, and # begins a comment:
#   ID                 accepts the finding, with whatever failures a run lists under it
#   ID only            accepts this failure, and no other
#   ID covers ID2 ID3  accepts these failures, and no others
`

// The keywords of the lines that accept exactly the failures that they list.
const (
	keywordOnly   = "only"
	keywordCovers = "covers"
)

// findingID matches a Finding.ID. It demands a slash, so that a file which was named as the baseline
// by mistake is rejected.
var findingID = regexp.MustCompile(`^[\w.+-]+(/[\w.+-]*)+(:\S*)?$`)

// swappedSuffix ends the IDs of a run with Config.Swapped.
const swappedSuffix = ":swapped"

// ReadBaseline makes c accept what a baseline file lists. The IDs on lines with a keyword go to Accepted,
// and those that are alone on their lines to AcceptedFindings.
func (c *Config) ReadBaseline(path string) error {
	b, err := readBaseline(path)
	c.Accepted, c.AcceptedFindings, c.baseline = b.exact, b.bare, b.lines
	return err
}

// A baseline is the content of a baseline file.
type baseline struct {
	text        string
	exact, bare []string
	lines       []baselineLine
	// versioned reports that the file has a line with its version.
	versioned bool
}

// A baselineLine is a line that has IDs.
type baselineLine struct {
	// place is the file and the number of the line, as in "known.txt:7".
	place string
	// ids are the IDs as they are written.
	ids []string
	// versioned reports that the line comes after the version.
	versioned bool
}

// presentIDs returns the IDs that one of l.ids stands for.
func (l baselineLine) presentIDs(id string) []string {
	if l.versioned {
		return []string{id}
	}
	return upgradeID(id)
}

// readBaseline reads a baseline file, and upgrades the IDs that come before its version.
func readBaseline(path string) (baseline, error) {
	file, err := safefile.ReadFile(path, maxBaselineSize)
	if err != nil {
		return baseline{}, err
	}
	text, err := textfile.Text(file)
	if err != nil {
		return baseline{}, fmt.Errorf("%s: %w", path, err)
	}
	b := baseline{text: string(text)}
	lines := lineBreak.Split(b.text, -1)
	for i, line := range lines {
		place := fmt.Sprintf("%s:%d", path, i+1)
		if err := b.parseLine(place, line); err != nil {
			if i < len(lines)-1 {
				line += "\n"
			}
			return baseline{}, fmt.Errorf("%s: %w", place, cmp.Or(textfile.Damage([]byte(line)), err))
		}
	}
	return b, nil
}

// parseLine adds a line of the file to b.
func (b *baseline) parseLine(place, line string) error {
	if version := versionLine.FindStringSubmatch(line); version != nil {
		if version[1] != baselineSchema {
			return fmt.Errorf("schema %q is not supported; this version reads %q", version[1], baselineSchema)
		}
		b.versioned = true
		return nil
	}
	entry, _, _ := strings.Cut(line, "#")
	ids := strings.Fields(entry)
	hasKeyword := len(ids) == 2 && ids[1] == keywordOnly || len(ids) > 2 && ids[1] == keywordCovers
	if hasKeyword {
		ids = slices.Delete(ids, 1, 2)
	}
	switch bad := slices.IndexFunc(ids, func(id string) bool { return !findingID.MatchString(id) }); {
	case hasKeyword && bad >= 0:
		return fmt.Errorf("%s is not the ID of a finding, in %s", quote(ids[bad]), quote(line))
	case !hasKeyword && len(ids) > 1, bad >= 0:
		return fmt.Errorf(`want "ID", "ID only" or "ID covers ID2 ID3", with the IDs of findings, not %s`, quote(line))
	}
	l := baselineLine{place: place, ids: ids, versioned: b.versioned}
	for _, id := range ids {
		if hasKeyword {
			b.exact = append(b.exact, l.presentIDs(id)...)
		} else {
			b.bare = append(b.bare, l.presentIDs(id)...)
		}
	}
	if len(ids) > 0 {
		b.lines = append(b.lines, l)
	}
	return nil
}

// quote returns enough of a text to recognize it in a message, within quotes.
func quote(text string) string {
	const columns = 76
	return strconv.Quote(humanize.Shorten(strings.TrimSpace(text), columns))
}

// BaselineLine returns the line of a baseline that accepts exactly the given IDs, of which there
// must be at least one.
func BaselineLine(ids []string) string {
	if len(ids) == 1 {
		return ids[0] + " " + keywordOnly
	}
	return ids[0] + " " + keywordCovers + " " + strings.Join(ids[1:], " ")
}

// coveredBy returns the failures that the bare ID accepts. plain has the findings as they would be
// reported without a baseline.
//
// The ID normally names a finding, and accepts all of its members. But a race may show in other
// probes from run to run, so the ID may now be that of another member. It then accepts the finding
// too, unless that member is a side effect with another symptom. For example, the ID of a failed
// call does not accept the two holders that the failed call now accompanies.
func (e *engine) coveredBy(id string, plain []*group) (covered []*failure) {
	for _, g := range filter(plain, func(g *group) bool { return g.ids[0] == id }) {
		covered = append(covered, g.members...)
	}
	if len(covered) > 0 {
		return covered
	}
	for _, g := range plain {
		if i := slices.IndexFunc(g.members, func(f *failure) bool { return e.baselineID(f) == id }); i >= 0 {
			listed := g.members[i].symptom
			return filter(g.members, func(f *failure) bool { return sameSymptom(listed, g.symptom) || sameSymptom(listed, f.symptom) })
		}
	}
	return nil
}

// awaitsBareID reports whether g may yet become part of a finding with a bare ID that no probe has
// shown so far. Any probe may show that ID. It must name the symptom of g, or a symptom of which g
// may be a side effect; see group.accompanies.
func (e *engine) awaitsBareID(g *group) bool {
	kinds := []verdict.SymptomKind{g.symptom.Kind}
	if mayBeSideEffect(g.symptom) {
		for _, f := range g.entry.failures {
			kinds = append(kinds, f.symptom.Kind)
		}
	}
	if g.symptom.Kind == verdict.ShortLease || g.cause().Request != "" {
		kinds = append(kinds, verdict.TwoHolders)
	}
	return slices.ContainsFunc(e.AcceptedFindings, func(id string) bool {
		ofThisRun := strings.HasSuffix(id, swappedSuffix) == e.Swapped
		related := slices.ContainsFunc(kinds, func(k verdict.SymptomKind) bool { return namesSymptom(id, k) })
		return ofThisRun && related && !slices.ContainsFunc(e.failures, func(f *failure) bool { return e.baselineID(f) == id })
	})
}

// mayAccept reports whether the baseline may turn out to accept a failure with the symptom s, once that
// failure has been shrunk. A bare ID also accepts the side effects of its finding.
func (c Config) mayAccept(s verdict.Symptom) bool {
	if len(c.AcceptedFindings) > 0 && mayBeSideEffect(s) {
		return true
	}
	return slices.ContainsFunc(slices.Concat(c.Accepted, c.AcceptedFindings), func(id string) bool { return namesSymptom(id, s.Kind) })
}

// namesSymptom reports whether id is the ID of a failure with the given kind of symptom.
func namesSymptom(id string, kind verdict.SymptomKind) bool {
	name, _, _ := strings.Cut(id, ":")
	return strings.HasSuffix(name, "/"+string(kind))
}

// baselineID returns the ID of f as reports and baselines have it.
func (e *engine) baselineID(f *failure) string {
	if e.Swapped {
		return e.id(f) + swappedSuffix
	}
	return e.id(f)
}

// UpdateBaseline makes a baseline file accept the confirmed violations of s, and marks them as
// accepted. For each of them, it appends a line with exactly the IDs that the file lacks, if any.
// It returns the first ID of each new line. It creates the file if necessary. It never removes a line,
// because a finding that depends on timing need not show in every run. If the file has no version,
// that goes above the new lines, so that the others keep their meaning. The file is written as UTF-8.
func UpdateBaseline(path string, s *Summary) (added []string, err error) {
	b, err := readBaseline(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	if isNew {
		b.text = baselineHeader
	} else if err != nil {
		return nil, err
	}
	var lines []string
	if !b.versioned {
		lines = append(lines, "# "+baselineSchema)
	}
	known := b.exact
	for _, f := range s.Findings {
		missing := filter(f.IDs(), func(id string) bool { return !slices.Contains(known, id) })
		if f.Fails() && len(missing) > 0 {
			added = append(added, missing[0])
			known = append(known, missing...)
			lines = append(lines, BaselineLine(missing)+"  # "+humanize.Line(f.Title))
		}
	}
	if isNew || len(added) > 0 {
		if err := b.write(path, lines); err != nil {
			return nil, err
		}
	}
	for i := range s.Findings {
		f := &s.Findings[i]
		f.Accepted = f.Accepted || f.Fails()
	}
	return added, nil
}

// write replaces the file with the text of b and further lines. It keeps the file's permissions and its
// kind of line break.
func (b baseline) write(path string, lines []string) error {
	perm := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		perm = info.Mode().Perm()
	}
	end := cmp.Or(lineBreak.FindString(b.text), "\n")
	if b.text != "" && !strings.HasSuffix(b.text, end) {
		b.text += end
	}
	return safefile.Replace(path, []byte(b.text+strings.Join(lines, end)+end), perm)
}

// NoteStale adds a note for each line of the baseline with IDs that no finding has. If only some of the
// probes were run, that is to be expected. Such lines are then named only beside a violation that is not
// accepted, because one of them may have been meant for it. Another note is for each ID that is only the
// kind of a failing finding.
func (s *Summary) NoteStale(c Config) {
	found := func(id string) bool {
		// Two subjects are probed in two runs with one baseline. An ID of the other run is not
		// stale.
		ofOtherRun := s.Scenario.OtherSubject != "" && strings.HasSuffix(id, swappedSuffix) != c.Swapped
		return ofOtherRun || slices.ContainsFunc(s.Findings, func(f finding.Finding) bool { return slices.Contains(f.IDs(), id) })
	}
	for _, f := range s.Findings {
		if f.Fails() && slices.Contains(slices.Concat(c.Accepted, c.AcceptedFindings), f.Kind) && !found(f.Kind) {
			s.Notes = append(s.Notes, f.Kind+" in the baseline is a kind of bug, and accepts none; "+
				"list the whole id, or update the baseline")
		}
	}
	scope := ""
	if s.Interrupted || s.OutOfBudget != "" || s.Incomplete != "" || len(c.Only) > 0 {
		if !slices.ContainsFunc(s.Findings, func(f finding.Finding) bool { return f.Grade == verdict.GradeViolation && !f.Accepted }) {
			return
		}
		scope = " of the probes that ran"
	}
	for _, l := range c.baseline {
		stale := filter(l.ids, func(id string) bool { return !slices.ContainsFunc(l.presentIDs(id), found) })
		if len(stale) == 0 {
			continue
		}
		note := l.place + " matches no finding" + scope + ": " + strings.Join(stale, ", ")
		if len(stale) < len(l.ids) {
			note = "part of " + note
		}
		s.Notes = append(s.Notes, note)
	}
}
