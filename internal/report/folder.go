package report

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// ErrOtherRun reports that a folder holds another run or unrelated files, and was left unchanged.
var ErrOtherRun = errors.New("folder is in use")

// undecidedFolder has the record of the first undecided probe, within the folder of a lock's probes.
const undecidedFolder = "undecided"

// WriteFolder writes the run folder of a section: the record of its sample, or a numbered folder for each finding of
// its probes and one for the first undecided probe, and then the section in each format. A race also
// has a folder for its corrected protocol.
//
// It works atomically, by renaming a temporary directory to dir. If the disk is full, the folder has the files that
// fit, and Missing names the others. On error there is no folder, and the error names the path that could not be
// written. In an existing folder of the same simulated run, with the same trace hash, the run's files are replaced;
// anything else in dir gives ErrOtherRun. Several processes may write the same folder concurrently.
func WriteFolder(dir string, s Section) (Folder, error) {
	s.Folder = Folder{Dir: filepath.Clean(dir)}
	err := s.Folder.create(s.isIn, func(temp string) error {
		if err := s.fill(temp); err != nil {
			return err
		}
		s.Folder.add(temp, SummaryFile, func(w io.Writer) error { return JSON(w, nil, s) })
		s.Folder.add(temp, JUnitFile, func(w io.Writer) error { return JUnit(w, nil, s) })
		return nil
	})
	if err != nil {
		return Folder{}, err
	}
	return s.Folder, nil
}

// FindFolder describes the record in an existing run folder.
func FindFolder(dir string) Folder {
	names := []string{ScenarioFile, HistoryFile, VerdictFile, VisualizationFile, RaceFile, MarkdownFile}
	return Folder{Dir: dir, Files: slices.DeleteFunc(names, func(name string) bool { return !exists(filepath.Join(dir, name)) })}
}

// fill writes the records and the page into temp, and lists them in s.Folder.
func (s *Section) fill(temp string) error {
	f, v := &s.Folder, s.view()
	if v.Sample != nil {
		if err := f.record(temp, v); err != nil {
			return err
		}
	}
	if findings := v.sampleFindings(); len(findings) > 0 {
		if race := findings[0].raceText(); race != "" {
			f.add(temp, RaceFile, func(w io.Writer) error { return writeText(w, race) })
		}
		f.add(temp, MarkdownFile, func(w io.Writer) error { return writeMarkdown(w, *s) })
	}
	if s.Row != nil {
		f.addSamples(temp, s.Row)
	}
	for _, e := range v.Findings {
		if e.Folder == "" || e.Folder == "." {
			continue
		}
		if err := f.fillSubfolder(temp, e.Folder, &Section{Result: e.Run, Rerun: s.Rerun, excerpt: &excerpt{e, v}}); err != nil {
			return err
		}
	}
	if r := s.undecidedProbe(); r != nil {
		if err := f.fillSubfolder(temp, undecidedFolder, &Section{Result: r, Rerun: s.Rerun}); err != nil {
			return err
		}
	}
	if c := s.corrected(); c != nil {
		if err := f.fillSubfolder(temp, correctedFolder, c); err != nil {
			return err
		}
	}
	f.add(temp, ReportFile, func(w io.Writer) error { return HTML(w, *s) })
	return nil
}

// fillSubfolder writes the record and the page of sub into a new folder in temp, and sets sub.Folder.
func (f *Folder) fillSubfolder(temp, name string, sub *Section) error {
	sub.Folder = Folder{Dir: filepath.Join(f.Dir, name)}
	if err := os.Mkdir(filepath.Join(temp, name), 0o755); err != nil {
		return withoutPath(err)
	}
	if err := sub.fill(filepath.Join(temp, name)); err != nil {
		return err
	}
	for _, file := range sub.Folder.Files {
		f.Files = append(f.Files, filepath.Join(name, file))
	}
	if sub.Folder.Missing != nil {
		f.Missing = errors.Join(f.Missing, fmt.Errorf("folder %s: %w", name, sub.Folder.Missing))
	}
	return nil
}

// record writes the files of the sample in order of importance. Only the scenario is required.
func (f *Folder) record(temp string, v *view) error {
	r := v.Sample
	f.add(temp, ScenarioFile, func(w io.Writer) error {
		b, err := r.Scenario.Encode()
		if err == nil {
			_, err = w.Write(b)
		}
		return err
	})
	if f.Missing != nil {
		return f.Missing
	}
	f.add(temp, HistoryFile, func(w io.Writer) error { return history.Write(w, r.Params, r.History) })
	f.add(temp, VerdictFile, func(w io.Writer) error { return writeIndented(w, verdictOf(r)) })
	if len(r.Requests) > 0 {
		f.add(temp, RequestsFile, func(w io.Writer) error { return writeRequests(w, r) })
	}
	lock, wanted := v.lockToVisualize()
	var drawing strings.Builder
	if !wanted || linearizability.Visualize(&drawing, r.Params, r.History, lock) != nil {
		return nil //nolint:nilerr // not every history can be visualized
	}
	if writeFile(temp, VisualizationFile, func(w io.Writer) error { return writeText(w, drawing.String()) }) == nil {
		f.Files, f.drawing = append(f.Files, VisualizationFile), drawing.String()
	}
	return nil
}

// lockToVisualize returns the lock for which mutual exclusion failed. A random run is visualized in any case,
// by the lock of its finding or else by its first.
func (v *view) lockToVisualize() (lock string, ok bool) {
	for _, e := range v.Findings {
		if e.Symptom.Property == verdict.MutualExclusion && e.Run == v.Sample {
			return e.Symptom.Lock, true
		}
		lock = cmp.Or(lock, e.Symptom.Lock)
	}
	for i := range v.Sample.History {
		lock = cmp.Or(lock, v.Sample.History[i].Lock)
	}
	return lock, v.random != nil && lock != ""
}

// add writes a file, and lists it in Files or else in Missing.
func (f *Folder) add(temp, name string, write func(io.Writer) error) {
	if err := writeFile(temp, name, write); err != nil {
		f.Missing = errors.Join(f.Missing, err)
		return
	}
	f.Files = append(f.Files, name)
}

// isIn is the sameRun for the folder of s.
func (s *Section) isIn(dir string) error {
	r := s.Sample()
	if r == nil {
		var old overview
		b, err := safefile.ReadFile(filepath.Join(dir, SummaryFile), maxFileSize)
		if cmp.Or(err, json.Unmarshal(b, &old)) != nil || old.TraceHash == "" || old.TraceHash != s.view().TraceHash {
			return ErrOtherRun
		}
		return nil
	}
	var old executor.Result
	if ReadRecord(dir, &old) != nil {
		return ErrOtherRun
	}
	was, _ := old.Scenario.Encode() // it was just decoded
	is, err := r.Scenario.Encode()
	if err != nil {
		return err
	}
	if r.TraceHash == 0 || old.TraceHash != r.TraceHash || !bytes.Equal(was, is) {
		return fmt.Errorf("%w: %s on %s, seed %d; choose another folder or remove it",
			ErrOtherRun, old.Scenario.Subject, old.Scenario.Backend, old.Scenario.Seed)
	}
	return nil
}
