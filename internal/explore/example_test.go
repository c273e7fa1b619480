package explore_test

// This file has a complete workload. A real one has a folder of its own in internal/workload, with
// its type in workload.go and its play function in play.go, and a line in package workload/registry.

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload"
)

// visits is a workload in which all clients ask for one lock at the same time.
type visits struct{ workload.Defaults }

func (visits) Kind() history.Kind { return "visits" }

func (visits) Takes(s subjects.Subject) bool { return s.Name == "reference" || s.Name == "natslock" }

func (visits) NewPlayer(s workload.Setting) workload.Player { return workload.NewPlayer(s, playVisit) }

// Explore measures nothing, and runs a single probe.
func (visits) Explore(ctx context.Context, e *workload.Exploration) error {
	e.Add(script.Probe{Script: "visit"})
	if err := e.Select(nil); err != nil { // applies the user's choice of probes
		return err
	}
	return e.RunAll(ctx)
}

// playVisit lets each client take the lock, hold it briefly, and release it. It only acts and records,
// and leaves the verdict to the checker. A workload with several probes would look at s.Probe.
func playVisit(
	ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind,
) (r *executor.Result, err error) {
	ttl := s.TTL.D()
	// The generator may run in the simulator, so it starts goroutines and waits only through d.
	generator := func(d *executor.Driver) error {
		began := d.Now()
		lock := d.NewLock()
		var joins []func()
		for client := range s.Clients {
			joins = append(joins, d.Go(func() {
				a := d.Acquire(client, lock)
				if a.Wait(10 * ttl) {
					d.Sleep(ttl / 10)
				}
				_ = a.Release(ttl) // the history has the error
			}))
		}
		for _, join := range joins {
			join()
		}
		r = d.Record(began, []string{lock}, false)
		return nil
	}
	lab := &executor.Lab{Backends: backends} // starts the server, if any, and the clients
	err = lab.Run(ctx, executor.RunSpec{Subject: subject, Scenario: s, Play: generator})
	return r, errors.Join(err, lab.Close())
}

// The workload passes a correct lock, and finds the race of a lock that reads and then writes.
func Example_workload() {
	for _, name := range []string{"reference", "natslock"} {
		subject, err := registry.Find(name)
		if err != nil {
			log.Fatal(err)
		}
		// For a workload in the registry, this would be a call of explore.Run.
		summary, err := explore.RunWorkload(context.Background(), visits{}, subject, scenario.Scenario{}, explore.Config{})
		if err != nil {
			log.Fatal(err)
		}
		status, _ := summary.Verdict()
		fmt.Println(name, status)
	}
	// Output:
	// reference ok
	// natslock violation
}
