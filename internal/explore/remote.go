package explore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Remote has probes played by other processes. It must be safe for concurrent use.
type Remote interface {
	// Do passes job to [Worker.Play] in some process, and returns its result. key is unique in a run, and consists of
	// letters, digits and "-". A Remote that answers a known key with its earlier result resumes an interrupted run.
	Do(ctx context.Context, key string, job []byte) ([]byte, error)
	// Capacity returns how many calls of Do it takes to keep all workers busy.
	Capacity() int
}

// delegate returns a function that has a played by the Remote, and checks its history.
func (e *engine) delegate(s scenario.Scenario, a assignment) func(context.Context) report {
	message, err := json.Marshal(a)
	sum := sha256.Sum256(message)
	e.delegated[sum]++ // a repetition must not get the result of the first run
	key := fmt.Sprintf("%x-%d", sum[:12], e.delegated[sum])
	return func(ctx context.Context) report {
		if err != nil {
			return report{err: err}
		}
		data, err := e.Remote.Do(ctx, key, message)
		if err != nil {
			return report{err: err}
		}
		got, err := decodeReport(data, a)
		if err != nil {
			return report{err: fmt.Errorf("decode the result of the probe %s: %w", a.Probe.Name(), err)}
		}
		if r := got.result; r != nil {
			r.Scenario = s // a run folder must not name a command that came from the network
			r.Scenario.Probe = new(a.Probe)
			r.Scenario.Probe.Profile = *r.Params.Profile // the run of an application adds to it
			judge(ctx, r)
		}
		return got
	}
}

// An envelope is a report as it is sent. It is encoded with gob, since the JSON of a result leaves out what only planning needs.
type envelope struct {
	Result *executor.Result
	// History is in JSON, since gob drops a pointer to 0.
	History []byte
	// Error is the text of the error, and Causes has its indexes in knownErrors.
	Error      string
	Causes     []int
	Overloaded bool
}

// errProgram stands for any *program.Error.
var errProgram error = &program.Error{Reason: errors.New("failed")}

// knownErrors are the errors that the engine tells apart.
var knownErrors = []error{errProgram, errNoServer, errors.ErrUnsupported, executor.ErrSetup, executor.ErrBypassed, leader.ErrTakesTurns, world.ErrOpen}

// A remoteError is the error of a job that a Worker has played.
type remoteError struct {
	text   string
	causes []error
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Unwrap() []error { return e.causes }

// encode returns r without its verdict, and without the secrets of this process, which the receiver does not know.
func (r report) encode() (_ []byte, err error) {
	secrets, sent := redact.FromProcess(), envelope{Overloaded: r.overloaded}
	if r.err != nil {
		sent.Error = secrets.String(r.err.Error())
	}
	for i, cause := range knownErrors {
		if errors.Is(r.err, cause) || isProgramError(r.err) && isProgramError(cause) {
			sent.Causes = append(sent.Causes, i)
		}
	}
	if r.result != nil {
		result, outcome := *r.result, *r.result.Outcome
		if sent.History, err = json.Marshal(result.History); err != nil {
			return nil, err
		}
		result.Scenario, result.History, result.Verdict = scenario.Scenario{}, nil, verdict.Verdict{}
		outcome.Stray = secrets.String(outcome.Stray)
		result.Outcome, result.Requests = &outcome, slices.Clone(result.Requests)
		for i := range result.Requests {
			q := &result.Requests[i]
			q.Text, q.Reply = secrets.String(q.Text), secrets.String(q.Reply)
			q.Takes, q.Releases, q.Deletes = wire.Hold{}, wire.Hold{}, nil
		}
		sent.Result = &result
	}
	var b bytes.Buffer
	err = gob.NewEncoder(&b).Encode(sent)
	return b.Bytes(), err
}

// decodeReport decodes the report on an assignment.
func decodeReport(data []byte, a assignment) (report, error) {
	var got envelope
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&got); err != nil {
		return report{}, err
	}
	r := report{result: got.Result, overloaded: got.Overloaded}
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
