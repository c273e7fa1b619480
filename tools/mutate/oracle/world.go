package main

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// A setup is a subject and a base scenario.
type setup struct {
	subject subjects.Subject
	base    scenario.Scenario
}

// chunk is the number of seeds in one sweep: enough for every property to be checked.
const chunk = 50

// setupFor returns the setup of the nth seed. Chunks rotate among the combined workload,
// with one lock and with several; the plain lock, which makes every promise, also with longer
// queues; and takeover by wall clock.
func setupFor(n int) (setup, error) {
	switch n / chunk % 6 {
	case 0, 5:
		return newSetup(reference.Combined(), scenario.Scenario{})
	case 1:
		return newSetup(reference.Subject(), scenario.Scenario{})
	case 2:
		return newSetup(reference.Combined(), scenario.Scenario{Locks: 3})
	case 3:
		return newSetup(reference.Subject(), scenario.Scenario{Clients: 9, Locks: 2})
	default:
		return newSetup(reference.WallClock(), scenario.Scenario{})
	}
}

func newSetup(subject subjects.Subject, s scenario.Scenario) (setup, error) {
	kinds, err := fault.ParseKinds("all")
	if subject.Breaks == linearizability.Recovery {
		kinds = []fault.Kind{fault.RemoveRecord}
	}
	s.Subject, s.Kinds = subject.Name, kinds
	return setup{subject, s.WithDefaults()}, err
}
