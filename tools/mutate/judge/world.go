package main

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// world is a kind of run of the lock under test.
type world struct {
	subject subjects.Subject
	base    harness.Scenario
}

// chunk is how many seeds are judged together: enough for a sweep that proves
// nothing to say so.
const chunk = 50

// worldOf returns that of the n-th seed. Each chunk of a sweep has one, in turn: the
// default run; sessions, which only pay with several locks; and more clients, whose queues
// are longer.
func worldOf(n int) (world, error) {
	switch n / chunk % 3 {
	case 0:
		return newWorld(reference.Subject(), harness.Scenario{})
	case 1:
		return newWorld(reference.Sessions(), harness.Scenario{Locks: 3})
	default:
		return newWorld(reference.Subject(), harness.Scenario{Clients: 9, Locks: 2})
	}
}

func newWorld(subject subjects.Subject, s harness.Scenario) (world, error) {
	kinds, err := fault.ParseKinds("all")
	s.Subject, s.Kinds = subject.Name, kinds
	return world{subject, s.WithDefaults()}, err
}
