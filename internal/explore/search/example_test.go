package search_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

// noLock grants every request.
type noLock struct{}

func (noLock) Acquire(context.Context, string, subject.Options) (subject.Lease, error) {
	return noLease{}, nil
}

type noLease struct{}

func (noLease) Token() uint64 { return 0 }

func (noLease) ValidUntil() (time.Duration, bool) { return 0, false }

func (noLease) Lost() context.Context { return context.Background() }

func (noLease) Release(context.Context) error { return nil }

// A subject is a plain value and needs no registration.
func ExampleCampaign() {
	mine := subjects.Subject{Name: "no-lock", New: func(subject.Env) (subject.Locker, error) { return noLock{}, nil }}
	base := scenario.Scenario{Subject: mine.Name, Clients: 2, Duration: scenario.Duration(10 * time.Second)}.WithDefaults()
	s, err := search.Campaign{Subject: mine, Base: base, First: 1, Seeds: 100, StopAfter: 1}.Run(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	p, _ := s.Failures[0].Verdict.Property(verdict.MutualExclusion)
	fmt.Println(s.Verdict, p.Name, p.Verdict)
	// Output: violation mutual-exclusion violation
}
