package report

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The files of a run folder.
const (
	ScenarioFile      = "scenario.json"
	HistoryFile       = "history.jsonl"
	VerdictFile       = "verdict.json"
	ReportFile        = "report.html"
	VisualizationFile = "porcupine.html"
)

// verdictSchema identifies the format of a verdict file.
const verdictSchema = "lockproof.verdict/v1"

// ErrOtherRun reports that a folder holds another run or unrelated files, and was left unchanged.
var ErrOtherRun = errors.New("folder is in use")

// Folder describes a run folder that was written.
type Folder struct {
	Dir string
	// Replay is the command that repeats the run. Source is its argument: the folder, or
	// the scenario file if the recording is incomplete.
	Replay, Source string
	// Missing reports which files could not be written and why, or is nil.
	Missing error
	// Visualizations has the path of porcupine's visualization for each run in which mutual exclusion failed.
	Visualizations []string
	hasReport      bool
}

// HasReport reports whether the folder contains ReportFile.
func (f *Folder) HasReport() bool { return f.hasReport }

// verdictFile is verdict.json.
type verdictFile struct {
	Schema      string           `json:"schema"`
	Subject     string           `json:"subject_sha256,omitempty"`
	Server      string           `json:"server,omitempty"`
	TraceHash   string           `json:"trace_hash,omitempty"`
	Interrupted bool             `json:"interrupted,omitempty"`
	Counters    harness.Counters `json:"counters"`
	Outcome     *harness.Outcome `json:"outcome,omitempty"`
	Firings     []firing         `json:"firings,omitempty"`
	verdict.Verdict
}

// firing is a fault of a probe as it fired, with what a story needs.
type firing struct {
	Kind   fault.Effect  `json:"kind"`
	Target int           `json:"target"`
	Amount int64         `json:"amount,omitempty"`
	At     time.Duration `json:"at_ns"`
	Until  time.Duration `json:"until_ns"`
}

// WriteFolder writes a run folder atomically, by renaming a temporary directory to dir. If
// the disk is full, the folder has the files that fit, and Missing names the others. On
// error there is no folder, and the error names the path that could not be written. In an
// existing folder of the same simulated run, with the same trace hash, the run's files are
// replaced; anything else in dir gives ErrOtherRun. Several processes may write the same
// folder concurrently.
func WriteFolder(dir string, r *harness.Result) (Folder, error) {
	return WriteFolderWithReplay(dir, r, "")
}

// WriteFolderWithReplay is like WriteFolder for a lock that locksim does not know. Unless
// replay is "", the page shows that command instead of "locksim replay".
func WriteFolderWithReplay(dir string, r *harness.Result, replay string) (Folder, error) {
	dir = filepath.Clean(dir)
	f := Folder{Dir: dir, Source: dir, Replay: replay}
	same := func(dir string) error { return containsRun(dir, r) }
	if err := f.create(same, func(temp string) error { return f.fill(temp, r) }); err != nil {
		return Folder{}, err
	}
	return f, nil
}

// A sameRun returns nil if a directory, which is not empty, holds the run that is being written.
type sameRun func(dir string) error

// create fills a temporary directory and renames it to f.Dir.
func (f *Folder) create(same sameRun, fill func(temp string) error) (err error) {
	dir, err := filepath.EvalSymlinks(f.Dir) // or the folder would replace the link
	if err != nil {
		dir = f.Dir
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("run folder %s: %w", dir, err)
		}
	}()
	if _, err := checkTarget(dir, same); err != nil {
		return err
	}
	parent := filepath.Dir(dir)
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(parent, ".lockproof-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp) // a no-op after the rename
	if err := os.Chmod(temp, 0o755); err != nil {
		return err
	}
	if err := fill(temp); err != nil {
		return err
	}
	if f.Missing != nil {
		f.Missing = fmt.Errorf("run folder %s: incomplete: %w", dir, f.Missing)
	}
	return install(temp, dir, same)
}

// checkTarget reports whether dir holds the same run; another run is an error. It retries
// if another process replaces dir meanwhile.
func checkTarget(dir string, same sameRun) (bool, error) {
	for attempt := 1; ; attempt++ {
		before, err := os.Stat(dir)
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		entries, err := os.ReadDir(dir)
		if err == nil && len(entries) > 0 {
			err = same(dir)
		}
		if err == nil {
			return len(entries) > 0, nil
		}
		if after, statErr := os.Stat(dir); attempt == maxFolderAttempts || statErr == nil && os.SameFile(before, after) {
			return false, err
		}
	}
}

// maxFolderAttempts bounds the retries when processes race for one folder.
const maxFolderAttempts = 100

// containsRun is the sameRun for the folder of r.
func containsRun(dir string, r *harness.Result) error {
	existing, err := ReadScenario(dir)
	if err != nil {
		return ErrOtherRun
	}
	old, err := existing.Encode()
	if err != nil {
		return ErrOtherRun
	}
	current, err := r.Scenario.Encode()
	if err != nil {
		return err
	}
	v, err := readVerdict(filepath.Join(dir, VerdictFile))
	if err != nil || r.TraceHash == 0 || v.TraceHash != hexHash(r.TraceHash) || !bytes.Equal(old, current) {
		return fmt.Errorf("%w: %s on %s, seed %d; choose another folder or remove it",
			ErrOtherRun, existing.Subject, existing.Backend, existing.Seed)
	}
	return nil
}

// install renames temp to dir. Renaming onto a non-empty directory fails, so only one of
// several concurrent processes wins; the others check dir again.
func install(temp, dir string, isSame sameRun) error {
	for attempt := 1; ; attempt++ {
		same, err := checkTarget(dir, isSame)
		if err != nil {
			return err
		}
		if same {
			err = moveFiles(temp, dir)
		} else if err = removeEmpty(dir); err == nil {
			err = os.Rename(temp, dir)
		}
		if err == nil {
			return nil
		}
		if same || attempt == maxFolderAttempts || !exists(dir) {
			return err
		}
	}
}

// moveFiles moves the files below from to the same paths below to, and leaves the other
// files there alone.
func moveFiles(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o755)
		}
		return os.Rename(filepath.Join(from, name), filepath.Join(to, name))
	})
}

// removeEmpty removes an empty directory: not every system can rename over one.
func removeEmpty(dir string) error {
	err := os.Remove(dir + string(filepath.Separator)) // the separator spares a dangling link
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func exists(dir string) bool {
	_, err := os.Lstat(dir)
	return err == nil
}

// fill writes the files in order of importance and continues after a failure, except for
// the scenario, which is required. Porcupine's visualization is optional.
func (f *Folder) fill(temp string, r *harness.Result) error {
	scenario, err := r.Scenario.Encode()
	if err != nil {
		return fmt.Errorf("%s: %w", ScenarioFile, err)
	}
	err = writeFile(temp, ScenarioFile, func(w io.Writer) error {
		_, err := w.Write(scenario)
		return err
	})
	if err != nil {
		return err
	}
	f.add(temp, HistoryFile, func(w io.Writer) error { return history.Write(w, r.Params, r.History) })
	f.add(temp, VerdictFile, func(w io.Writer) error { return writeVerdict(w, r) })
	if f.Missing != nil {
		// The recording is incomplete, but the scenario can still be replayed.
		f.Source = filepath.Join(f.Dir, ScenarioFile)
	}
	if f.Replay == "" {
		f.Replay = replayFolderLine(f.Source, r.Scenario)
	}
	o := HTMLOptions{Replay: f.Replay}
	if isProbe(r) {
		f.add(temp, RequestsFile, func(w io.Writer) error { return writeRequests(w, r) })
	}
	_, overlaps := overlapOf(r)
	if (overlaps || !isProbe(r)) && writeFile(temp, VisualizationFile, func(w io.Writer) error { return visualize(w, r) }) == nil {
		o.Visualization = VisualizationFile
		if overlaps {
			f.Visualizations = []string{filepath.Join(f.Dir, VisualizationFile)}
		}
	}
	f.hasReport = f.add(temp, ReportFile, func(w io.Writer) error { return HTML(w, r, o) })
	return nil
}

// add writes a file that the folder can do without, and reports whether it could.
func (f *Folder) add(temp, name string, write func(io.Writer) error) bool {
	err := writeFile(temp, name, write)
	f.Missing = errors.Join(f.Missing, err)
	return err == nil
}

// overlapOf returns the lock for which mutual exclusion failed, as a violation or as a limitation. An
// application's lock has no name.
func overlapOf(r *harness.Result) (lock string, ok bool) {
	if i := slices.IndexFunc(r.Verdict.Symptoms, isOverlap); i >= 0 {
		return r.Verdict.Symptoms[i].Lock, true
	}
	p, _ := r.Verdict.Property(verdict.MutualExclusion)
	return p.Lock, p.Verdict == verdict.Violation
}

// FindVisualizations returns Folder.Visualizations for the existing run folder of r.
func FindVisualizations(dir string, r *harness.Result) []string {
	path := filepath.Join(dir, VisualizationFile)
	if _, overlaps := overlapOf(r); !overlaps || !exists(path) {
		return nil
	}
	return []string{path}
}

func isOverlap(s verdict.Symptom) bool { return s.Property == verdict.MutualExclusion && !s.Undecided }

// visualize writes porcupine's visualization of the lock for which mutual exclusion failed, or else of the lock
// with the first violation, or else of the first lock.
func visualize(w io.Writer, r *harness.Result) error {
	if lock, ok := overlapOf(r); ok {
		return linearizability.Visualize(w, r.Params, r.History, lock)
	}
	if foci := fociOf(r); len(foci) > 0 && foci[0].lock != "" {
		return linearizability.Visualize(w, r.Params, r.History, foci[0].lock)
	}
	first := slices.IndexFunc(r.History, func(e history.Event) bool { return e.Lock != "" })
	if first < 0 {
		return errors.New("the history names no lock")
	}
	return linearizability.Visualize(w, r.Params, r.History, r.History[first].Lock)
}

func writeVerdict(w io.Writer, r *harness.Result) error {
	v := verdictFile{Schema: verdictSchema, Subject: r.SubjectDigest, Server: r.Server,
		TraceHash: hexHash(r.TraceHash), Interrupted: r.Interrupted, Counters: r.Counters, Verdict: r.Verdict}
	if r.Outcome != nil {
		secrets, outcome := redact.FromProcess(), *r.Outcome
		outcome.Reason = secrets.String(outcome.Reason)
		v.Outcome, v.Symptoms = &outcome, redactSymptoms(secrets, v.Symptoms)
		for _, f := range r.Firings {
			v.Firings = append(v.Firings, firing{f.Fault.Effect, f.Fault.Target, f.Fault.Amount, f.At, f.Until})
		}
	}
	return writeIndented(w, v)
}

// writeFile writes a file and syncs it, which is needed to detect a full disk. On failure
// it removes the file and returns an error that names it.
func writeFile(dir, name string, write func(io.Writer) error) (err error) {
	path := filepath.Join(dir, name)
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() {
		if closeErr := file.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", name, errors.Join(withoutPath(err), os.Remove(path)))
		}
	}()
	b := bufio.NewWriterSize(file, 1<<16)
	if err := write(b); err != nil {
		return err
	}
	if err := b.Flush(); err != nil {
		return err
	}
	return file.Sync()
}

// withoutPath strips the temporary path from an error.
func withoutPath(err error) error {
	if path := (*fs.PathError)(nil); errors.As(err, &path) {
		return path.Err
	}
	return err
}

// maxFileSize bounds a scenario or verdict file. Lockproof never writes a larger one.
const maxFileSize = 16 << 20

// ReadFolder reads a run folder. The verdict is the recorded one; the coverage is computed
// from the history. The folder is untrusted: every file is validated, and an error names
// the file.
func ReadFolder(dir string) (*harness.Result, error) {
	s, err := ReadScenario(dir)
	if err != nil {
		return nil, err
	}
	r := &harness.Result{Scenario: s}
	v, err := readVerdict(filepath.Join(dir, VerdictFile))
	if err != nil {
		return nil, err
	}
	r.SubjectDigest = v.Subject
	r.Server, r.Interrupted, r.Counters, r.Verdict = v.Server, v.Interrupted, v.Counters, v.Verdict
	if r.TraceHash, err = parseHash(v.TraceHash); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, VerdictFile), err)
	}
	path := filepath.Join(dir, HistoryFile)
	file, err := resultfile.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if r.Params, r.History, err = history.Read(file); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	r.Coverage = linearizability.CoverageOf(r.Params, r.History)
	return r, nil
}

// ReadScenario reads the scenario of a run folder, or a scenario file itself.
func ReadScenario(path string) (scenario.Scenario, error) {
	info, err := os.Stat(path)
	if err != nil {
		return scenario.Scenario{}, err
	}
	if info.IsDir() {
		path = filepath.Join(path, ScenarioFile)
	}
	b, err := resultfile.ReadFile(path, maxFileSize)
	if err != nil {
		return scenario.Scenario{}, err
	}
	s, err := scenario.Decode(b)
	if err != nil {
		return scenario.Scenario{}, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

func readVerdict(path string) (verdictFile, error) {
	b, err := resultfile.ReadFile(path, maxFileSize)
	if err != nil {
		return verdictFile{}, err
	}
	v, err := decodeVerdict(b)
	if err != nil {
		return verdictFile{}, fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

func decodeVerdict(b []byte) (verdictFile, error) {
	var v verdictFile
	dec := json.NewDecoder(bytes.NewReader(b))
	if err := dec.Decode(&v); err != nil {
		return verdictFile{}, fmt.Errorf("verdict: %w", err)
	}
	if v.Schema != verdictSchema {
		return verdictFile{}, fmt.Errorf("verdict has schema %q; this version reads %q", v.Schema, verdictSchema)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return verdictFile{}, errors.New("verdict: unexpected data after the JSON object")
	}
	return v, nil
}

func parseHash(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	h, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return 0, fmt.Errorf("trace hash %q is not a 64-bit hexadecimal number", text)
	}
	return h, nil
}
