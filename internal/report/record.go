package report

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/textfile"
	"github.com/lockproof/lockproof/internal/version"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The files of a run folder.
const (
	ScenarioFile      = "scenario.json"
	HistoryFile       = "history.jsonl"
	VerdictFile       = "verdict.json"
	RequestsFile      = "requests.jsonl"
	SummaryFile       = "summary.json"
	JUnitFile         = "junit.xml"
	ReportFile        = "report.html"
	VisualizationFile = "porcupine.html"
	RaceFile          = "finding.race"
	MarkdownFile      = "finding.md"
)

// verdictSchema identifies the format of a verdict file.
const verdictSchema = "lockproof.verdict/v1"

// verdictFile is verdict.json.
type verdictFile struct {
	Schema      string            `json:"schema"`
	RecordedBy  string            `json:"lockproof_version,omitempty"`
	Subject     string            `json:"subject_sha256,omitempty"`
	Model       string            `json:"model_of,omitempty"`
	Server      string            `json:"server,omitempty"`
	TraceHash   string            `json:"trace_hash,omitempty"`
	Interrupted bool              `json:"interrupted,omitempty"`
	Counters    executor.Counters `json:"counters"`
	Outcome     *executor.Outcome `json:"outcome,omitempty"`
	verdict.Verdict
}

func verdictOf(r *executor.Result) verdictFile {
	v := verdictFile{Schema: verdictSchema, RecordedBy: version.Current(), Subject: r.SubjectDigest, Model: r.Model, Server: r.Server,
		TraceHash: hexHash(r.TraceHash), Interrupted: r.Interrupted, Counters: r.Counters, Verdict: r.Verdict}
	if r.Outcome != nil {
		outcome := *r.Outcome
		outcome.Reason = clean(outcome.Reason)
		v.Outcome = &outcome
	}
	v.Symptoms = cleanSymptoms(v.Symptoms...)
	return v
}

// maxFileSize bounds a scenario or verdict file. Lockproof never writes a larger one.
const maxFileSize = 16 << 20

// ReadFolder reads a run folder. The verdict is the recorded one; the coverage is computed
// from the history. The folder is untrusted: every file is validated, and an error names
// the file.
func ReadFolder(dir string) (*executor.Result, error) {
	r := &executor.Result{}
	if err := ReadRecord(dir, r); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, HistoryFile)
	file, err := safefile.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	r.Params, r.History, err = history.Read(file)
	if err == nil {
		err = linearizability.Validate(r.Params, r.History)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	r.Coverage = linearizability.CoverageOf(r.Params, r.History)
	return r, nil
}

// ReadRecord reads into r what a run folder has besides the history: the scenario, the requests if there are any,
// and the verdict. After an error, r has those that came before.
func ReadRecord(dir string, r *executor.Result) (err error) {
	if r.Scenario, err = readFile(filepath.Join(dir, ScenarioFile), scenario.Decode); err != nil {
		return err
	}
	if r.Requests, err = readRequests(filepath.Join(dir, RequestsFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	path := filepath.Join(dir, VerdictFile)
	v, err := readFile(path, decodeVerdict)
	if err != nil {
		return err
	}
	r.SubjectDigest, r.Model, r.Server, r.Interrupted = v.Subject, v.Model, v.Server, v.Interrupted
	r.RecordedBy, r.Counters, r.Outcome, r.Verdict = clean(v.RecordedBy), v.Counters, v.Outcome, v.Verdict
	if r.TraceHash, err = strconv.ParseUint(cmp.Or(v.TraceHash, "0"), 16, 64); err != nil {
		return fmt.Errorf("%s: trace hash %q is not a 64-bit hexadecimal number", path, v.TraceHash)
	}
	return nil
}

// readFile reads and decodes a file. The error names it.
func readFile[T any](path string, decode func([]byte) (T, error)) (v T, err error) {
	b, err := safefile.ReadFile(path, maxFileSize)
	if err != nil {
		return v, err
	}
	if v, err = decode(b); err != nil {
		return v, fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

func decodeVerdict(b []byte) (v verdictFile, err error) {
	if b, err = textfile.Text(b); err == nil {
		err = json.Unmarshal(b, &v)
	}
	if err != nil {
		return verdictFile{}, fmt.Errorf("verdict: %w", err)
	}
	if v.Schema != verdictSchema {
		return verdictFile{}, fmt.Errorf("verdict has schema %q; this version reads %q", v.Schema, verdictSchema)
	}
	return v, nil
}

func readRequests(path string) (requests []wire.Request, err error) {
	file, err := safefile.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for dec := json.NewDecoder(textfile.NewReader(file)); ; {
		var q wire.Request
		if err := dec.Decode(&q); errors.Is(err, io.EOF) {
			return requests, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: request %d: %w", path, len(requests)+1, err)
		}
		requests = append(requests, q)
	}
}

// writeRequests writes the requests of a run, one JSON object on each line.
func writeRequests(w io.Writer, r *executor.Result) error {
	secrets := redact.FromProcess()
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for _, q := range r.Requests {
		q.Redact(secrets.String)
		if err := enc.Encode(q); err != nil {
			return err
		}
	}
	return nil
}
