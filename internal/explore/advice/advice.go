// Package advice says what to do about a finding.
package advice

import (
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// For returns the advice on the symptom s of the run r, or "".
func For(_ *executor.Result, s verdict.Symptom) string {
	if s.Declare != (history.Contract{}) {
		return declarationAdvice(s.Declare)
	}
	return s.Kind.Describe().Advice
}

// declarationAdvice tells the user how to declare c.
func declarationAdvice(c history.Contract) string {
	var inAdapter, inGo []string
	if c.Lease != "" {
		inAdapter = append(inAdapter, fmt.Sprintf("lease to %q", c.Lease))
		inGo = append(inGo, "Lease")
	}
	if c.SharedByThreads {
		inAdapter = append(inAdapter, "shared_by_threads to true")
		inGo = append(inGo, "SharedByThreads")
	}
	return fmt.Sprintf("If the lock is meant to work this way, declare that: set the adapter's %s (in locktest, the subject's %s). "+
		"This is then no violation.", strings.Join(inAdapter, " and "), strings.Join(inGo, " and "))
}
