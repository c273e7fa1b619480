package bench_test

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// serviceArgument makes the test binary runService.
const serviceArgument = "-service"

// runService elects a leader, with a ttl in milliseconds, and asks the store ten times in a ttl. The
// variable FLAW can make the leader exit after one failed request, or never stop working.
func runService(address, lock, milliseconds string) {
	n, _ := strconv.Atoi(milliseconds)
	ttl, flaw := time.Duration(n)*ms, os.Getenv("FLAW")
	var until atomic.Int64
	go func() {
		for op := "SET"; ; <-time.After(ttl / 10) {
			sent := time.Now()
			switch reply, err := apptest.AskWithin(ttl/4, address, op, lock, strconv.Itoa(os.Getpid()), "NX", "PX", milliseconds); {
			case reply == "+OK":
				until.Store(sent.Add(ttl * 3 / 4).UnixNano())
				op = "RENEW"
			case err == nil:
				op = "SET"
			case flaw == "exits":
				os.Exit(1)
			}
		}
	}()
	for range time.Tick(50 * ms) {
		if end := until.Load(); time.Now().UnixNano() < end || flaw == "never-stops" && end > 0 {
			fmt.Println("tick")
		}
	}
}

// tuneService tunes runService with the given flaw and argument for its ttl. It skips the test on a busy host.
func tuneService(t *testing.T, flaw, ttl string, c bench.TuneConfig) (*result.Result, error) {
	slow.Test(t)
	if runtime.GOOS != "linux" {
		t.Skip("applications are tested on Linux")
	}
	c.Backend = backend.TCPPrefix + apptest.StartStore(t)
	c.Subject = subjects.Subject{Name: scenario.ApplicationPrefix + "test", Application: &subjects.Application{
		Command: []string{os.Args[0], serviceArgument, "{address}", "{lock}", ttl}, Work: "^tick", Env: []string{"FLAW=" + flaw},
	}}
	r, err := bench.Tune(t.Context(), c)
	if r != nil && (r.Overloaded() || strings.Contains(r.Answer, "overloaded")) {
		t.Skip("the host is too busy")
	}
	return r, err
}

func TestTuneService(t *testing.T) {
	t.Parallel()
	c := bench.TuneConfig{Needs: result.Needs{MaxFailover: time.Minute}, TTLs: []time.Duration{3 * s}}
	r := must(t)(tuneService(t, "", "{ttl-ms}", c))
	wantText(t, r.Answer, "Use ttl 3s: fails over within")
	wantText(t, r.Answer, "An outage is a hold, partition, disconnect or pause.")
	wantText(t, r.Answer, "requests an hour")
	if r.Failed || r.Incomplete || strings.Contains(r.Answer, "two holders") {
		t.Errorf("%+v", r)
	}
}

func TestTuneServiceThatSurvivesNoOutage(t *testing.T) {
	t.Parallel()
	c := bench.TuneConfig{Needs: result.Needs{Survive: s}, TTLs: []time.Duration{3 * s}}
	r := must(t)(tuneService(t, "exits", "3000", c))
	wantText(t, r.Answer, "No setting that was tried survives")
	wantText(t, r.Answer, "Even the shortest outage")
}

func TestTuneServiceThatNeverStops(t *testing.T) {
	t.Parallel()
	r := must(t)(tuneService(t, "never-stops", "{ttl-ms}", bench.TuneConfig{TTLs: []time.Duration{3 * s}}))
	wantText(t, r.Answer, "A longer outage can lead to two holders.")
}

func TestTuneServiceWithWrongUnit(t *testing.T) {
	t.Parallel()
	_, err := tuneService(t, "", "{ttl}00", bench.TuneConfig{TTLs: []time.Duration{5 * s}})
	if err == nil || !strings.Contains(err.Error(), "check the unit") {
		t.Error(err)
	}
}
