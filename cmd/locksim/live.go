package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed"
)

// runLive runs on a live backend.
func (f *runFlags) runLive(cmd *cobra.Command, out *output, backend, faults string) (*harness.Summary, error) {
	s, rate, err := f.base(backend, faults)
	if err != nil {
		return nil, err
	}
	if s.TTL == 0 {
		s.TTL = harness.Duration(liveDefaultTTL)
	}
	if s.Duration == 0 {
		s.Duration = harness.Duration(liveDefaultDuration)
	}
	s.Processes = f.processes || s.StartsCommand()
	subject, err := findSubject(cmd.Context(), s.Subject, backend, s.Processes, trusted)
	if err != nil {
		return nil, err
	}
	if faults == "all" && (subject.Program != nil || !cmd.Flags().Changed("faults")) {
		if s.Kinds, err = injectableKinds(backend, subject); err != nil {
			return nil, err
		}
	}
	s = f.withWorkload(s)
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	if f.budget > 0 || cmd.Flags().Changed("seeds") && f.seeds > 1 {
		// Run one seed at a time: concurrent runs would disturb each other's timing.
		sweep := harness.Sweep{Subject: subject, Base: s, Backends: testbed.All(), First: f.seed, Budget: f.budget, ClockRatePPM: rate}
		if f.budget == 0 {
			sweep.Seeds = f.seeds
		}
		return runSweep(cmd.Context(), sweep, out)
	}
	if s, err = s.Draw(subject, f.seed, rate); err != nil {
		return nil, err
	}
	bar := out.progress("running on "+backend, int64(s.Length()/time.Second)+1)
	stop := bar.tick(cmd.Context())
	r, err := harness.Run(cmd.Context(), subject, s, testbed.All()...)
	stop()
	bar.done()
	if err != nil {
		return nil, err
	}
	return harness.Summarize(r), nil
}

// injectableKinds expands "all" for a live backend: the faults that can be injected for this subject.
func injectableKinds(backend string, subject subjects.Subject) ([]fault.Kind, error) {
	kind, err := testbed.Find(backend)
	switch {
	case err != nil:
		return nil, err
	case subject.Program != nil:
		return harness.ProgramKinds(kind, subject.Program)
	case subject.RealServer:
		return harness.LibraryKinds(kind)
	}
	return fault.ParseKinds(kind.Faults)
}
