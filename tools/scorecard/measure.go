package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// steps update a row. One that fails removes its earlier result.
var steps = map[string]func(*workspace, context.Context, lock, *row) error{
	"probe": (*workspace).probeRow, "confirm": (*workspace).confirm, "bench": (*workspace).bench,
}

var allSteps = []string{"probe", "confirm", "bench"}

// The benchmarks, which are the same for every row.
var (
	acquireArguments  = []string{"acquire", "--cases", "uncontended", "--duration", "10s"}
	failoverArguments = []string{"failover", "--failures", "crash", "--duration", "20s"}
)

// scriptTimeout includes the time to compile a script.
const scriptTimeout = 10 * time.Minute

func (w *workspace) stamp() stamp { return stamp{time.Now().UTC().Format(time.DateOnly), w.commit} }

// command runs locksim or lockbench on a lock, and returns its JSON result. The error of the exit status
// is returned with it, since a violation is a result too.
func (w *workspace) command(ctx context.Context, l lock, name string, arguments ...string) ([]byte, error) {
	words, err := w.commandLine(ctx, l, name, arguments)
	if err != nil {
		return nil, err
	}
	folder := filepath.Join(w.cache, "runs", l.ID+"-"+arguments[0])
	if err := os.RemoveAll(folder); err != nil {
		return nil, err
	}
	words = append(words, "--json", "-", "--out", folder)
	fmt.Fprintf(os.Stderr, "%q\n", words)
	text, err := output(ctx, "", words...)
	// A story may quote a stack trace, whose paths are of no use on another machine.
	return []byte(strings.ReplaceAll(text, filepath.Dir(w.cache), "CACHE")), err
}

// commandLine installs what a command needs to test l, and returns its words.
func (w *workspace) commandLine(ctx context.Context, l lock, name string, arguments []string) ([]string, error) {
	program, err := w.program(ctx, name)
	if err != nil {
		return nil, err
	}
	subject := l.Subject
	switch {
	case l.Queue:
		return slices.Concat([]string{"env", w.path(), filepath.Join(w.root, queueScript), l.Application}, arguments[1:]), nil
	case l.Application != "":
		_, err = w.program(ctx, "lockrun")
		return slices.Concat([]string{"env", w.path(), filepath.Join(w.root, applicationScript), l.Application}, arguments[1:]), err
	case subject == "":
		subject, err = w.install(ctx, l.Library, l.Version)
	case !scenario.Simulated(l.Library.Backend):
		_, err = w.program(ctx, "lockproof-full") // has the built-in locks and their stores
	}
	return slices.Concat([]string{program}, arguments, []string{"--backend", l.Library.Backend, "--subject", subject}), err
}

func (w *workspace) probeRow(ctx context.Context, l lock, r *row) (err error) {
	r.Probe, err = w.probe(ctx, l)
	return err
}

// probe runs locksim probe on a lock.
func (w *workspace) probe(ctx context.Context, l lock) (*probeResult, error) {
	arguments := []string{"probe"}
	if l.TTL != "" {
		arguments = append(arguments, "--ttl", l.TTL)
	}
	for _, name := range l.Only {
		arguments = append(arguments, "--only", name)
	}
	text, failure := w.command(ctx, l, "locksim", arguments...)
	p, err := parseProbe(text)
	if err != nil {
		return nil, errors.Join(err, failure)
	}
	if strings.HasPrefix(l.Subject, "lib:") && !strings.HasSuffix(p.Library, " "+l.Version.Number) {
		return nil, fmt.Errorf("the row is for %s, but the commands have %s", l.Version.Number, p.Library)
	}
	p.stamp = w.stamp()
	return p, nil
}

// parseProbe reads the result of locksim probe. A run that was not completed is an error.
func parseProbe(text []byte) (*probeResult, error) {
	var run struct {
		probeResult
		Coverage  workload.Coverage `json:"bounds"`
		NotTested []string          `json:"not_tested"`
		Findings  []struct {
			finding
			Grade verdict.Grade `json:"grade"`
			Run   string        `json:"run"`
		} `json:"findings"`
		ExitCode    int  `json:"exit_code"`
		Interrupted bool `json:"interrupted"`
		Probes      []struct {
			Status string `json:"status"`
		} `json:"probes"`
	}
	if err := json.Unmarshal(text, &run); err != nil || run.Planned == 0 || len(run.Probes) != run.Planned || run.ExitCode > 2 || run.Interrupted {
		return nil, errors.New("no result: " + cmp.Or(run.Message, "the output is not JSON"))
	}
	run.Covered, run.Statuses = run.Coverage.String(), map[string]int{}
	for _, p := range run.Probes {
		run.Statuses[p.Status]++
	}
	for _, text := range run.NotTested {
		what, why, _ := strings.Cut(text, ": ")
		run.probeResult.NotTested = append(run.probeResult.NotTested, workload.NotTested{What: what, Why: why})
	}
	for _, f := range run.Findings {
		f.Probe, f.Warning, f.Limitation = strings.TrimPrefix(f.Run, "probe "), f.Grade == verdict.GradeWarning, f.Grade == verdict.GradeLimitation
		if f.Limitation {
			f.Story = nil
		}
		run.probeResult.Findings = append(run.probeResult.Findings, f.finding)
	}
	return &run.probeResult, nil
}

func (w *workspace) bench(ctx context.Context, l lock, r *row) error {
	if !r.Timed() {
		return nil
	}
	var err1, err2 error
	r.Acquire, err1 = w.benchmark(ctx, l, acquireArguments)
	r.Failover, err2 = w.benchmark(ctx, l, failoverArguments)
	return errors.Join(err1, err2)
}

func (w *workspace) benchmark(ctx context.Context, l lock, arguments []string) (*timing, error) {
	text, failure := w.command(ctx, l, "lockbench", arguments...)
	res, err := result.Read(text)
	if err != nil || len(res.Cells) != 1 {
		return nil, errors.Join(errors.New(arguments[0]+" has no result"), failure)
	}
	cell := res.Cells[0]
	d := cell.Distribution()
	median, ok := d.Quantile(0.5)
	if !ok {
		return nil, fmt.Errorf("%s has no median: %s", arguments[0], res.Answer)
	}
	return &timing{
		stamp: w.stamp(), Samples: d.Count, Median: time.Duration(median.Value), Max: time.Duration(d.Max),
		Overlaps: cell.Overlaps, Overloaded: cell.Overloaded, Notes: res.Notes,
	}, nil
}

func (w *workspace) confirm(ctx context.Context, l lock, r *row) error {
	r.Reproduced = map[string]string{}
	var problems []error
	for _, b := range l.Bugs {
		text, err := w.script(ctx, l, b)
		if seen, ok := reproduced(text); ok && err == nil {
			r.Reproduced[b.Script] = seen
		} else {
			problems = append(problems, errors.Join(fmt.Errorf("%s did not show its bug:\n%s", b.Script, text), err))
		}
	}
	return errors.Join(problems...)
}

func scriptPath(id string, b bug) string {
	if strings.HasPrefix(b.Script, "confirm.py ") {
		return queueCases
	}
	return "tools/scorecard/confirm/" + id + "/" + b.Script
}

// reproduction matches the last two lines of a script whose bug showed, and whose control did not show it.
var reproduction = regexp.MustCompile(`(?:^|\n)control: +(.+?)\.?\nreproduced: +(.+?)\.?\s*$`)

// reproduced returns what a script and its control saw, if its output says that the bug showed.
func reproduced(text string) (seen string, ok bool) {
	m := reproduction.FindStringSubmatch(text)
	if m == nil {
		return "", false
	}
	return m[2] + ". Control: " + m[1] + ".", true
}

// script runs the script of a bug on a new server.
func (w *workspace) script(ctx context.Context, l lock, b bug) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, scriptTimeout)
	defer cancel()
	kind, err := backend.Find(servers.All(), l.Library.Backend)
	if err != nil {
		return "", err
	}
	server, err := kind.Open(ctx, backend.Options{Namespace: "scorecard"})
	if err != nil {
		return "", err
	}
	defer server.Close()
	connection, err := server.Connect(ctx, 0, "")
	if err != nil {
		return "", err
	}
	defer connection.Close()
	a := connection.Access
	env := []string{"SERVER=" + server.Address(0), "SERVER_USER=" + a.User, "SERVER_PASSWORD=" + a.Password, "SERVER_TOKEN=" + a.Token, w.path()}
	file := filepath.Join(w.root, scriptPath(l.ID, b))
	if !l.Queue {
		return w.runScript(ctx, l.Library, l.Version, file, env)
	}
	interpreter, err := w.installQueue(ctx, l, file)
	if err != nil {
		return "", err
	}
	env = append(env, "REDIS_URL=redis://"+server.Address(0))
	return output(ctx, "", slices.Concat([]string{"env"}, env, interpreter, []string{file}, strings.Fields(b.Script)[1:])...)
}

// installQueue installs a queue, and returns the command that runs a script in Python or Java with it.
func (w *workspace) installQueue(ctx context.Context, l lock, script string) ([]string, error) {
	words, err := w.commandLine(ctx, l, "locksim", []string{"probe", "--help"}) // queueScript installs before it starts locksim
	if err == nil {
		_, err = output(ctx, "", words...)
	}
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(filepath.Dir(w.cache), "tasks", l.Application)
	if filepath.Ext(script) == ".java" {
		classPath, err := os.ReadFile(filepath.Join(dir, "classpath"))
		return []string{"java", "-cp", string(classPath)}, err
	}
	python := filepath.Join(dir, "bin", "python3")
	if _, err := os.Stat(python); err != nil { // the queue is in another language, and has no virtual environment
		python = "python3"
	}
	return []string{python}, nil
}
