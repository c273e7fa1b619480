package explore

// This file has the engine's side of playing probes in other processes; worker.go has the other
// side. A job is sent as a workload.Assignment in JSON, and its result comes back as an envelope.
// The history is checked again here, so a worker's verdict is never trusted.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Remote has probes played by other processes. It must be safe for concurrent use.
type Remote interface {
	// Do passes job to [Worker.Play] in some process, and returns the result. key identifies the job
	// within a run, and consists of letters, digits and "-". The same job has the same key in the
	// next run, so a Remote can resume an interrupted run by answering a known key with the earlier
	// result.
	Do(ctx context.Context, key string, job []byte) ([]byte, error)
	// Capacity returns how many calls of Do it takes to keep all workers busy.
	Capacity() int
}

// delegate returns a function that has the Remote play the assignment a, whose scenario is s, and
// checks the history that comes back.
func (e *engine) delegate(s scenario.Scenario, a workload.Assignment) func(context.Context) report {
	message, err := json.Marshal(a)
	sum := sha256.Sum256(message)
	// Number equal jobs, because a repetition must not get the stored result of the first run.
	e.delegated[sum]++
	key := fmt.Sprintf("%x-%d", sum[:12], e.delegated[sum])
	return func(ctx context.Context) report {
		if err != nil {
			return report{err: err}
		}
		data, err := e.Remote.Do(ctx, key, message)
		if err != nil {
			return e.noReport(ctx, err)
		}
		got, err := decodeReport(data, a)
		if err == nil {
			err = got.verify(ctx, s)
		}
		if err != nil {
			return e.noReport(ctx, fmt.Errorf("the result of the probe %s is invalid: %w", a.Probe.Name(), err))
		}
		return got
	}
}

// noReport returns a report with only the error err, for a job that got no valid report from the
// Remote. Unless the job was canceled, the first such error also becomes the error of the whole
// exploration. Otherwise a workload that goes on after the error of one probe could end with a
// pass.
func (e *engine) noReport(ctx context.Context, err error) report {
	if ctx.Err() == nil {
		e.remoteErr.CompareAndSwap(nil, &err)
	}
	return report{err: err}
}

// describeJob names the probe of s, and the settings that a worker takes from its own command line.
// The engine compares a worker's description with its own, to detect a worker that was started with
// other settings.
func describeJob(s scenario.Scenario) string {
	return fmt.Sprintf("%s of %s on %s, ttl %s", s.Probe.Name(), strings.Join(s.Subjects(), " with "), s.Backend, s.TTL)
}

// verify checks the history in a worker's report on the probe of s, and completes the result. It
// returns an error if the report cannot be that of this probe, or contradicts itself.
func (r report) verify(ctx context.Context, s scenario.Scenario) error {
	if want := describeJob(s); r.played != want {
		return fmt.Errorf("the worker played %q, and not %q", r.played, want)
	}
	result := r.result
	if result == nil {
		return nil
	}
	// Use our own scenario, because a run folder must not name a command that came from the network.
	result.Scenario = s
	result.Scenario.Probe = new(*s.Probe)
	result.Scenario.Probe.Profile = *result.Params.Profile // playing the probe may have added to the profile
	claimed := result.Outcome.Status
	workload.Judge(ctx, result)

	p := &result.Params
	otherTTL := !p.HasReplicas() && p.TTL != s.TTL.D() // an application has a ttl of its own
	lacksRequests := func(step executor.StepSpan) bool {
		return step.First < 0 || step.First > step.End || step.End > len(result.Requests)
	}
	switch {
	case r.err != nil: // the probe was cut short, so its record may be incomplete
		return nil
	case result.Verdict.Malformed != "":
		return errors.New("its history is malformed: " + result.Verdict.Malformed)
	case p.Kind != s.Kind, p.Strict != s.Probe.Strict, otherTTL:
		return errors.New("the header of its history is that of another run")
	case slices.ContainsFunc(result.Outcome.Steps, lacksRequests):
		return errors.New("a step refers to requests that it lacks")
	case result.Outcome.Status != claimed:
		return fmt.Errorf("its status is %q, but its history gives %q", claimed, result.Outcome.Status)
	case passedWithoutFault(result):
		return fmt.Errorf("its status is %q, but its fault never fired", claimed)
	}
	return nil
}

// passedWithoutFault reports whether the checked run r counts as a test of its probe's fault, although
// it does not show that fault.
func passedWithoutFault(r *executor.Result) bool {
	switch r.Outcome.Status {
	case executor.ProbeViolation, executor.ProbeNotReached, executor.ProbeUnknown:
		return false
	}
	p := r.Scenario.Probe
	isFault := func(e history.Event) bool { return e.Fault != nil && e.Fault.Effect == p.Fault.Effect }
	return p.HasFault() && (len(r.Firings) == 0 || !slices.ContainsFunc(r.History, isFault))
}

// An envelope is a report as a worker sends it. It is encoded with gob, because the JSON of a result
// leaves out the fields that only planning needs.
type envelope struct {
	// Played is report.played.
	Played string
	// Result is the result without its scenario, history and verdict, or nil.
	Result *executor.Result
	// History is the history of the result. It is in JSON, because gob turns a pointer to 0 into nil.
	History []byte
	// Error is the text of the error, or "" if there is none.
	Error string
	// Causes has the indexes in knownErrors of the errors that the error wraps.
	Causes []int
	// Overloaded is report.overloaded.
	Overloaded bool
}

// errProgram stands for any *program.Error.
var errProgram error = &program.Error{Reason: errors.New("failed")}

// knownErrors are the errors that the engine and the workloads tell apart. Their order is part of
// the format of an envelope.
var knownErrors = []error{
	errProgram,
	workload.ErrNoServer,
	errors.ErrUnsupported,
	executor.ErrSetup,
	executor.ErrBypassed,
	workload.ErrWrongKind,
	world.ErrOpen,
	faketime.ErrNotSkipped,
}

// A remoteError is the error of a job that a Worker has played. It has the text of the original
// error, and wraps the same knownErrors.
type remoteError struct {
	text   string
	causes []error
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Unwrap() []error { return e.causes }

// encode returns r as an encoded envelope. It masks the secrets of this process, because the
// receiver does not know them, and so could not mask them in its reports.
func (r report) encode() (_ []byte, err error) {
	secrets := redact.FromProcess()
	sent := envelope{Played: r.played, Overloaded: r.overloaded}
	if r.err != nil {
		sent.Error = secrets.String(r.err.Error())
	}
	for i, cause := range knownErrors {
		if errors.Is(r.err, cause) || workload.IsProgramError(r.err) && workload.IsProgramError(cause) {
			sent.Causes = append(sent.Causes, i)
		}
	}
	if r.result != nil {
		// Work on copies, so that r stays as it is.
		result := *r.result
		outcome := *r.result.Outcome
		if sent.History, err = json.Marshal(result.History); err != nil {
			return nil, err
		}
		result.Scenario = scenario.Scenario{}
		result.History = nil
		result.Verdict = verdict.Verdict{}
		outcome.Stray = secrets.String(outcome.Stray)
		result.Outcome = &outcome
		result.Requests = slices.Clone(result.Requests)
		for i := range result.Requests {
			result.Requests[i].Settle()
			result.Requests[i].Redact(secrets.String)
		}
		sent.Result = &result
	}
	var b bytes.Buffer
	err = gob.NewEncoder(&b).Encode(sent)
	return b.Bytes(), err
}

// decodeReport decodes a worker's report on the assignment a. It returns an error if the report
// lacks something that the engine relies on.
func decodeReport(data []byte, a workload.Assignment) (report, error) {
	var got envelope
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&got); err != nil {
		return report{}, err
	}
	r := report{result: got.Result, played: got.Played, overloaded: got.Overloaded}
	if got.Error != "" {
		failure := &remoteError{text: got.Error}
		for i, cause := range knownErrors {
			if slices.Contains(got.Causes, i) {
				failure.causes = append(failure.causes, cause)
			}
		}
		r.err = failure
	}
	switch {
	case r.result == nil && (r.err != nil || a.TriesSharing):
		return r, nil
	case r.result == nil || r.result.Outcome == nil || r.result.Params.Profile == nil:
		return r, errors.New("it is incomplete")
	}
	return r, json.Unmarshal(got.History, &r.result.History)
}
