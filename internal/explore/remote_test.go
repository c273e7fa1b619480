package explore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"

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
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/locktest/subject"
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
		Requests: []wire.Request{{Text: secret, Reply: secret, Takes: wire.Hold{Name: secret}}},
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

func TestWorkerNeedsItsServer(t *testing.T) {
	missing := backend.None()
	missing.Open = func(context.Context, backend.Options) (backend.Instance, error) {
		return nil, errors.New("not installed")
	}
	subject := subjects.Subject{Spec: subject.Spec{Name: "app:true"}, Application: new(subjects.Application)}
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
