//go:build sdk && unix

package main

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/lock"
)

// BenchmarkKilledJobToNextGrant measures the time from SIGKILL of a job to the return of
// Acquire at a client that waits for its lock, on NATS. A holder without lockrun that is
// killed keeps its lock for the rest of its lease.
func BenchmarkKilledJobToNextGrant(b *testing.B) {
	s := startNATS(b)
	store, hangUp, err := s.kind(b).Open(b.Context(), connect.Options{Server: s.scheme + "://" + s.address})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(hangUp)
	client, err := lock.New(store, lock.Config{})
	if err != nil {
		b.Fatal(err)
	}
	var all []time.Duration
	for b.Loop() {
		dir := b.TempDir()
		p := start(b, s.flags("", slices.Concat([]string{longTTL}, work(dir, "work"))...)...)
		job := await(b, dir, "work")
		granted := make(chan time.Time)
		go func() {
			lease, err := client.Acquire(b.Context(), "nightly")
			now := time.Now()
			if err == nil {
				err = lease.Release(b.Context())
			}
			if err != nil {
				b.Error(err)
			}
			granted <- now
		}()
		for range 5 { // it begins to wait
			pollPause()
		}
		begun := time.Now()
		kill(b, job.pid, syscall.SIGKILL)
		all = append(all, (<-granted).Sub(begun))
		_, _ = p.wait(b)
	}
	slices.Sort(all)
	b.ReportMetric(float64(all[len(all)/2].Microseconds())/1e3, "p50-ms")
	b.ReportMetric(float64(all[len(all)-1].Microseconds())/1e3, "max-ms")
}
