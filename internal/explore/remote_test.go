package explore

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/wire/wiretest"
	"github.com/lockproof/lockproof/internal/workload"
)

// memoryRemote is a Remote with one worker.
type memoryRemote struct {
	worker  *Worker
	results sync.Map
}

func (m *memoryRemote) Capacity() int { return 1 }

func (m *memoryRemote) Do(ctx context.Context, key string, job []byte) ([]byte, error) {
	if stored, ok := m.results.Load(key); ok {
		return stored.([]byte), nil
	}
	result, err := m.worker.Play(ctx, job, func() {})
	m.results.Store(key, result)
	return result, err
}

func TestRemoteRunEqualsLocalAndResumes(t *testing.T) {
	subject, err := registry.Find("natslock")
	if err != nil {
		t.Fatal(err)
	}
	run := func(remote Remote) (lines []string) {
		s, err := Run(t.Context(), subject, scenario.Scenario{}, Config{Only: []string{"release/"}, Remote: remote})
		if err != nil || len(s.Findings) == 0 {
			t.Fatalf("no finding: %v", err)
		}
		for _, r := range s.Probes {
			lines = append(lines, fmt.Sprint(r.Scenario.Probe.Name(), r.Outcome.Status, r.Verdict.Symptoms, r.History, r.Firings))
		}
		return append(lines, baselineOf(s)...)
	}
	want, remote := run(nil), &memoryRemote{worker: NewWorker()}
	if err := remote.worker.Add(t.Context(), subject, scenario.Scenario{}, nil); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(run(remote), want) {
		t.Error("the worker's results differ")
	}
	remote.worker = NewWorker() // which refuses every job
	if !reflect.DeepEqual(run(remote), want) {
		t.Error("the stored results differ")
	}
}

// A forger is a Remote that tampers with the probes that have a fault, before or after its worker plays them.
type forger struct {
	worker *Worker
	job    func(*workload.Assignment)
	result func(*executor.Result)
}

func (forger) Capacity() int { return 1 }

func (f forger) Do(ctx context.Context, _ string, job []byte) ([]byte, error) {
	var a workload.Assignment
	if err := json.Unmarshal(job, &a); err != nil || !a.Probe.HasFault() {
		return f.worker.Play(ctx, job, func() {})
	}
	if f.job != nil {
		f.job(&a)
		job, _ = json.Marshal(a) // it was just decoded
	}
	data, err := f.worker.Play(ctx, job, func() {})
	if err != nil || f.result == nil {
		return data, err
	}
	var sent envelope
	err = gob.NewDecoder(bytes.NewReader(data)).Decode(&sent)
	if err := errors.Join(err, json.Unmarshal(sent.History, &sent.Result.History)); err != nil {
		return nil, err
	}
	f.result(sent.Result)
	sent.History, err = json.Marshal(sent.Result.History)
	sent.Result.History = nil
	var b bytes.Buffer
	err = errors.Join(err, gob.NewEncoder(&b).Encode(sent))
	return b.Bytes(), err
}

func TestResultOfAnotherJobIsAnError(t *testing.T) {
	subject, err := registry.Find("natslock")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		forger
		settings scenario.Scenario
		want     string
	}{
		"another probe":  {forger: forger{job: func(a *workload.Assignment) { a.Probe.Point.Index++ }}, want: "the worker played"},
		"another ttl":    {settings: scenario.Scenario{TTL: scenario.Duration(2 * time.Second)}, want: "ttl 2s"},
		"no outcome":     {forger: forger{result: func(r *executor.Result) { r.Outcome = nil }}, want: "incomplete"},
		"no fault":       {forger: forger{result: func(r *executor.Result) { r.Firings = nil }}, want: "fault never fired"},
		"no requests":    {forger: forger{result: func(r *executor.Result) { r.Requests = nil }}, want: "requests that it lacks"},
		"strict":         {forger: forger{result: func(r *executor.Result) { r.Params.Strict = true }}, want: "header"},
		"malformed":      {forger: forger{result: func(r *executor.Result) { slices.Reverse(r.History) }}, want: "malformed"},
		"another status": {forger: forger{result: func(r *executor.Result) { r.Outcome.Status = executor.ProbeWarning }}, want: "its history gives"},
	} {
		t.Run(name, func(t *testing.T) {
			c.worker = NewWorker()
			if err := c.worker.Add(t.Context(), subject, c.settings, nil); err != nil {
				t.Fatal(err)
			}
			_, err := Run(t.Context(), subject, scenario.Scenario{}, Config{Only: []string{"release/1/delay-request"}, Remote: c.forger})
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

type keyRecorder struct {
	Remote
	keys map[string]bool
}

func (k keyRecorder) Do(_ context.Context, key string, _ []byte) ([]byte, error) {
	k.keys[key] = true
	return nil, nil
}

func TestRemoteRepetitionIsPlayedAgain(t *testing.T) {
	e, remote := testEngine(), keyRecorder{keys: map[string]bool{}}
	e.Remote = remote
	for range 2 {
		if r := e.playFunc(e.scenarioOf(script.Probe{Script: script.Once}), workload.Assignment{})(t.Context()); r.err == nil {
			t.Error("an empty result was accepted")
		}
	}
	if len(remote.keys) != 2 {
		t.Errorf("two runs have the keys %v", remote.keys)
	}
}

func TestWorkerRefusesOtherSubject(t *testing.T) {
	_, err := NewWorker().Play(t.Context(), []byte(`{"Subject": "exec:true"}`), nil)
	if err == nil || !strings.Contains(err.Error(), "not the subject of this worker") {
		t.Errorf("got %v", err)
	}
}

func TestReportKeepsErrorsAndDropsSecrets(t *testing.T) {
	const secret = "s3cret-of-the-worker"
	redact.FromProcess().Add(secret)
	sent := report{overloaded: true, err: errors.Join(executor.ErrSetup, &program.Error{Reason: errors.New(secret)})}
	sent.result = &executor.Result{
		Params: history.Params{Profile: new(history.Profile)}, Outcome: &executor.Outcome{Stray: secret, Situation: new(script.Situation)},
		Requests: []wire.Request{{Text: secret, Reply: secret, Takes: wire.Hold{Name: secret}, Deletes: &wire.Deletion{From: secret, Keys: []string{secret}}}},
		History:  history.Events{{Op: history.OpAcquire, Phase: history.Fail, Holder: new(0)}},
	}
	data, err := sent.encode()
	if err != nil || bytes.Contains(data, []byte(secret)) {
		t.Fatalf("%v: %q", err, data)
	}
	got, err := decodeReport(data, workload.Assignment{})
	if err != nil {
		t.Fatal(err)
	}
	if !errors.Is(got.err, executor.ErrSetup) || !workload.IsProgramError(got.err) || errors.Is(got.err, errors.ErrUnsupported) {
		t.Errorf("the error is %#v", got.err)
	}
	if !got.overloaded || got.result.Outcome.Situation == nil || got.result.History[0].Holder == nil {
		t.Errorf("something was lost: %+v", got)
	}
}

// Titles, advice and stories are made by the receiver, and depend on what the server did with each request.
func TestReportKeepsTheEffectsOfRequests(t *testing.T) {
	requests := wiretest.Converse(
		"0 set job a nx -> +OK", "1 set job b nx -> $-1", "1 del job -> :1",
		"2 BEGIN -> BEGIN", "2 DELETE FROM locks WHERE name = 'job' -> DELETE 1", "2 COMMIT -> COMMIT",
		"2 BEGIN -> BEGIN", "2 UPDATE locks SET owner = 'c' -> UPDATE 1", "2 ROLLBACK -> ROLLBACK",
		"2 SELECT pg_advisory_unlock(1) -> t",
	).Since(0)
	sent := report{result: &executor.Result{Params: history.Params{Profile: new(history.Profile)}, Outcome: new(executor.Outcome), Requests: requests}}
	data, err := sent.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeReport(data, workload.Assignment{})
	if err != nil {
		t.Fatal(err)
	}
	effect := func(q wire.Request) string { return fmt.Sprint(q.Outcome(), q.TookEffect(), q.Deletes, q.Releases) }
	for i, q := range requests {
		if got, want := effect(got.result.Requests[i]), effect(q); got != want {
			t.Errorf("%s: got %s, want %s", q.Text, got, want)
		}
	}
}

func TestWorkerNeedsItsServer(t *testing.T) {
	missing := backend.None()
	missing.Open = func(context.Context, backend.Options) (backend.Instance, error) {
		return nil, errors.New("not installed")
	}
	subject := subjects.Subject{Name: "app:true", Application: new(subjects.Application)}
	if err := NewWorker().Add(t.Context(), subject, scenario.Scenario{Backend: missing.Name}, []backend.Kind{missing}); !errors.Is(err, world.ErrOpen) {
		t.Errorf("got %v", err)
	}
}

func FuzzDecodeReport(f *testing.F) {
	valid, _ := report{result: testEngine().resultOf(script.Probe{}), err: executor.ErrSetup}.encode()
	f.Add(valid)
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := decodeReport(data, workload.Assignment{}); err == nil && r.result == nil && r.err == nil {
			t.Error("a report has neither a result nor an error")
		}
	})
}
