package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/resultfile"
)

// The files that only the folders of probes have.
const (
	SummaryFile  = "summary.json"
	JUnitFile    = "junit.xml"
	RequestsFile = "requests.jsonl"
)

// WriteProbeFolder writes the folder for s.Probes, as WriteFolder does for one run. It has the summary as
// JSON, JUnit XML and a page, and for each finding a run folder that is named by its number. If there is
// no error, the caller should set s.ProbeFolder to the folder's Dir.
func WriteProbeFolder(dir string, s Section) (Folder, error) {
	dir = filepath.Clean(dir)
	s.ProbeFolder = dir
	f := Folder{Dir: dir, Source: dir}
	same := func(dir string) error {
		var old struct {
			Schema    string `json:"schema"`
			TraceHash string `json:"trace_hash"`
		}
		b, err := resultfile.ReadFile(filepath.Join(dir, SummaryFile), maxFileSize)
		if err != nil || json.Unmarshal(b, &old) != nil || old.Schema != probeSchema || old.TraceHash == "" || old.TraceHash != probesHash(s.Probes) {
			return ErrOtherRun
		}
		return nil
	}
	if err := f.create(same, func(temp string) error { return f.fillProbes(temp, s) }); err != nil {
		return Folder{}, err
	}
	return f, nil
}

func (f *Folder) fillProbes(temp string, s Section) error {
	probes := s.view().probes
	for _, finding := range probes.findings {
		dir := findingFolder(f.Dir, finding.number)
		sub := Folder{Dir: dir, Source: dir, Replay: finding.replay}
		into := findingFolder(temp, finding.number)
		if err := os.Mkdir(into, 0o755); err != nil {
			return withoutPath(err)
		}
		if err := sub.fill(into, finding.Probes[0]); err != nil {
			return err
		}
		if sub.Missing != nil {
			f.Missing = errors.Join(f.Missing, fmt.Errorf("finding %d: %w", finding.number, sub.Missing))
		}
	}
	f.add(temp, SummaryFile, func(w io.Writer) error { return JSON(w, nil, s) })
	f.add(temp, JUnitFile, func(w io.Writer) error { return JUnit(w, nil, s) })
	f.hasReport = f.add(temp, ReportFile, probes.html)
	return nil
}

// writeRequests writes the requests of a probe, one JSON object on each line.
func writeRequests(w io.Writer, r *harness.Result) error {
	secrets := redact.FromProcess()
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for _, q := range r.Requests {
		q.Text, q.Reply = secrets.String(q.Text), secrets.String(q.Reply)
		if err := enc.Encode(q); err != nil {
			return err
		}
	}
	return nil
}
