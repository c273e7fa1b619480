package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/wire"
)

// The files that only the folders of probes have.
const (
	SummaryFile  = "summary.json"
	JUnitFile    = "junit.xml"
	RequestsFile = "requests.jsonl"
)

// WriteProbeFolder writes the folder for s.Probes, as WriteFolder does for one run. It has the summary as
// JSON, JUnit XML and a page, and for each finding a run folder that is named by its number. If there is
// no error, the caller should set s.ProbeFolder to the folder's Dir, and s.Visualizations to the folder's.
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
	for _, finding := range s.view().probes.findings {
		dir := findingFolder(f.Dir, finding.number)
		sub := Folder{Dir: dir, Source: dir, Replay: finding.replay}
		into := findingFolder(temp, finding.number)
		if err := os.Mkdir(into, 0o755); err != nil {
			return withoutPath(err)
		}
		if err := sub.fill(into, finding.Probes[0]); err != nil {
			return err
		}
		f.Visualizations = append(f.Visualizations, sub.Visualizations...)
		if sub.Missing != nil {
			f.Missing = errors.Join(f.Missing, fmt.Errorf("finding %d: %w", finding.number, sub.Missing))
		}
	}
	s.Visualizations = f.Visualizations
	f.add(temp, SummaryFile, func(w io.Writer) error { return JSON(w, nil, s) })
	f.add(temp, JUnitFile, func(w io.Writer) error { return JUnit(w, nil, s) })
	f.hasReport = f.add(temp, ReportFile, s.view().probes.html)
	return nil
}

// ReadProbeRecord adds to r what the run folder of a probe has beside its scenario and its history: the steps of
// the script, the faults and the requests. A file that is missing only makes the story poorer.
func ReadProbeRecord(dir string, r *harness.Result) error {
	v, err := readVerdict(filepath.Join(dir, VerdictFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	r.Server, r.Interrupted, r.Outcome = v.Server, v.Interrupted, v.Outcome
	for _, f := range v.Firings {
		r.AddFiring(fault.Fault{Effect: f.Kind, Target: f.Target, Amount: f.Amount}, f.At, f.Until)
	}
	r.Requests, err = readRequests(filepath.Join(dir, RequestsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func readRequests(path string) (requests []wire.Request, err error) {
	file, err := resultfile.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for dec := json.NewDecoder(file); ; {
		var q wire.Request
		if err := dec.Decode(&q); errors.Is(err, io.EOF) {
			return requests, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: request %d: %w", path, len(requests)+1, err)
		}
		requests = append(requests, q)
	}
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
