package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/resultfile"
	lin "github.com/lockproof/lockproof/linearizability"
)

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
	r.Coverage = lin.CoverageOf(r.Params, r.History)
	return r, nil
}

// ReadScenario reads the scenario of a run folder, or a scenario file itself.
func ReadScenario(path string) (harness.Scenario, error) {
	info, err := os.Stat(path)
	if err != nil {
		return harness.Scenario{}, err
	}
	if info.IsDir() {
		path = filepath.Join(path, ScenarioFile)
	}
	b, err := resultfile.ReadFile(path, maxFileSize)
	if err != nil {
		return harness.Scenario{}, err
	}
	s, err := harness.DecodeScenario(b)
	if err != nil {
		return harness.Scenario{}, fmt.Errorf("%s: %w", path, err)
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
