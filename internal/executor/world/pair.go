package world

// This file combines two subjects into one, to test whether two implementations or two versions of
// a lock exclude each other.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Pair combines two subjects, called its members, into one. The even-numbered clients run the
// first subject, and the odd-numbered clients run the second. The pair has the name of the first
// subject. It has only the abilities, such as a shared mode or reentry, that both subjects have;
// [Unshared] lists the abilities that are left out.
//
// Pair returns an error if the two subjects cannot share a run, for example because only one of
// them is a program. Pair does not compare their contracts and promises, which depend on the lease
// settings. That is done later, by the pair's ValidateSettings function.
func Pair(a, b subjects.Subject) (subjects.Subject, error) {
	switch {
	case a.UsesOracle || b.UsesOracle:
		return subjects.Subject{}, fmt.Errorf(
			"%s and %s cannot share a run: one checks the records of all clients", a.Name, b.Name)
	case (a.Program == nil) != (b.Program == nil), a.RealServer != b.RealServer:
		return subjects.Subject{}, fmt.Errorf(
			"%s and %s cannot share a run: both must be programs, or neither", a.Name, b.Name)
	case a.BucketTTL != b.BucketTTL:
		return subjects.Subject{}, fmt.Errorf(
			"%s and %s cannot share a store: only one needs its keys to expire", a.Name, b.Name)
	}
	s := subjects.Subject{
		Name:       a.Name,
		Contract:   a.Contract,
		RealServer: a.RealServer,
		BucketTTL:  a.BucketTTL,

		// The store must provide what either subject needs.
		Raw:             a.Raw || b.Raw,
		ValueConditions: a.ValueConditions || b.ValueConditions,

		// A run may use only what both subjects support.
		Preemptible: a.Preemptible && b.Preemptible,
		SharedMode:  a.SharedMode && b.SharedMode,
		LossSignal:  a.LossSignal && b.LossSignal,
		Reentrant:   a.Reentrant && b.Reentrant,
		ReadInWrite: a.ReadInWrite && b.ReadInWrite,
		Downgrades:  a.Downgrades && b.Downgrades,
		Members:     []subjects.Subject{a, b},
		Digest:      a.Digest + b.Digest,
		Model:       cmp.Or(a.Model, b.Model),
	}
	if b.Model != "" && b.Model != s.Model {
		s.Model += " and of " + b.Model
	}
	s.Promises = func(set subject.Settings) history.Promises {
		if claimAlike(a, b, set) {
			return a.PromisesFor(set)
		}
		return basicPromises(a.PromisesFor(set), b.PromisesFor(set))
	}
	if a.Guarantees != nil && b.Guarantees != nil {
		s.Guarantees = func(set subject.Settings) oracle.Guarantees {
			if claimAlike(a, b, set) {
				return a.Guarantees(set)
			}
			return oracle.Guarantees{}
		}
	}
	s.ValidateSettings = func(set subject.Settings) error { return validatePair(a, b, set) }
	if a.Program != nil {
		s.Program = commonProgram(a.Program, b.Program)
	} else {
		s.New = func(env subject.Env) (subject.Locker, error) { return s.ForClient(env.Client).New(env) }
	}
	return s, nil
}

// validatePair returns an error if either subject rejects the settings, or if the subjects disagree
// on when two clients may hold the lock at once.
//
// They must agree because a history is checked against one set of rules. For example, one subject
// is a mutex, and the other is a semaphore with two permits. The rules of the mutex would blame the
// semaphore for having two holders. The rules of the semaphore would let the mutex have two.
func validatePair(a, b subjects.Subject, set subject.Settings) (err error) {
	p, q := a.PromisesFor(set), b.PromisesFor(set)
	switch {
	case a.ContractFor(p) != b.ContractFor(q):
		return fmt.Errorf("it declares %s, but %s declares %s; two subjects must declare the same",
			a.ContractFor(p), b.Name, b.ContractFor(q))
	case max(1, p.Holders) != max(1, q.Holders):
		return fmt.Errorf("its number of permits is %d, but that of %s is %d; two subjects must have the same",
			max(1, p.Holders), b.Name, max(1, q.Holders))
	case p.FencedOnly != q.FencedOnly:
		return fmt.Errorf("it differs from %s in the promise fenced_only; two subjects must both make it, or neither", b.Name)
	}
	for _, s := range []subjects.Subject{a, b} {
		if s.ValidateSettings != nil {
			err = errors.Join(err, s.ValidateSettings(set))
		}
	}
	return err
}

// claimAlike reports whether a and b make the same promises and guarantees.
func claimAlike(a, b subjects.Subject, set subject.Settings) bool {
	return a.PromisesFor(set) == b.PromisesFor(set) && a.GuaranteesFor(set) == b.GuaranteesFor(set)
}

// basicPromises returns the promises against which a run of two locks is checked if they do not claim
// alike. Only the basic safety promises remain. Any other is dropped even if both locks make it, because
// its meaning may depend on a promise in which the locks differ.
func basicPromises(p, q history.Promises) history.Promises {
	return history.Promises{
		Holders:       p.Holders,
		FencedOnly:    p.FencedOnly,
		Tokens:        p.Tokens && q.Tokens,
		ShortestLease: min(p.ShortestLease, q.ShortestLease),
	}
}

// commonProgram returns a Program with the capabilities that both of the given programs have. The
// result has no Command, because each client starts the command of its own member of the pair.
func commonProgram(a, b *subjects.Program) *subjects.Program {
	return &subjects.Program{
		Can: slices.DeleteFunc(slices.Clone(a.Can), func(c protocol.Capability) bool { return !slices.Contains(b.Can, c) }),
		// A fault may shift a client's wall clock only if that works for both programs.
		WallClockErr: func() error {
			return cmp.Or(scenario.ProgramFaultError(fault.ClockOffset, a), scenario.ProgramFaultError(fault.ClockOffset, b))
		},
	}
}

// Unshared describes what a run of the [Pair] s leaves untested because its two members differ. It
// returns a line of text for each ability that only one member has, and a line for each member
// whose promises are not all checked. If s is not a pair, Unshared returns nil.
func Unshared(s subjects.Subject, set subject.Settings) (lines []string) {
	for _, m := range s.Members {
		add := func(differs bool, what string) {
			if differs {
				lines = append(lines, fmt.Sprintf("%s of %s: the two subjects differ in that, so test it alone", what, m.Name))
			}
		}
		add(m.SharedMode != s.SharedMode, "the shared mode")
		add(m.LossSignal != s.LossSignal, "the loss signal")
		add(m.Reentrant != s.Reentrant, "the reentry")
		add(m.ReadInWrite != s.ReadInWrite, "the read inside a write")
		add(m.Downgrades != s.Downgrades, "the downgrade")
		add(!claimAlike(m, s, set), "the further promises")
	}
	return lines
}
