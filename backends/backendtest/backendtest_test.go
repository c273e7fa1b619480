package backendtest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

// shortTimeout keeps the tests of stores that hang fast.
var shortTimeout = backendtest.Options{Timeout: 300 * time.Millisecond}

func TestMain(m *testing.M) {
	slow.Overlap()
	m.Run()
}

// caseNamed finds a case among Cases and more.
func caseNamed(t *testing.T, name string, more ...backendtest.Case) backendtest.Case {
	t.Helper()
	for _, c := range append(backendtest.Cases(), more...) {
		if c.Name == name {
			return c
		}
	}
	t.Fatalf("there is no case %q", name)
	panic("unreachable")
}

func TestCasesCatchBugs(t *testing.T) {
	stop := make(chan struct{})
	defer close(stop)
	for _, b := range slices.Concat(bugs(stop), scanBugs) {
		t.Run(b.name, func(t *testing.T) {
			c := caseNamed(t, b.caughtBy)
			store := b.open()
			if why := c.Skip(store); why != "" {
				t.Fatalf("%s does not apply: %s", c.Name, why)
			}
			err := c.Run(t.Context(), store, shortTimeout)
			// On a busy host, a goroutine of the case may start too late to observe the
			// bug, so retry.
			for tries := 1; err == nil && tries < 50; tries++ {
				err = c.Run(t.Context(), b.open(), shortTimeout)
			}
			if err == nil {
				t.Fatalf("%s passed 50 times", c.Name)
			}
			if text := err.Error(); !strings.HasPrefix(text, c.Name+": ") || !strings.Contains(text, "The contract") {
				t.Errorf("the error does not name the case and quote the contract: %v", err)
			}
			t.Log(err)
		})
	}
}

// A case that no broken store fails may be vacuous.
func TestEveryCaseHasABug(t *testing.T) {
	targeted := map[string]bool{}
	for _, b := range slices.Concat(bugs(nil), scanBugs) {
		targeted[b.caughtBy] = true
	}
	for _, also := range extraBugs {
		targeted[also.caughtBy] = true
	}
	for _, b := range clientBugs {
		targeted[b.caughtBy] = true
	}
	targeted["reads-after-pauses"], targeted["reads-through-new-connections"] = true, true // see stale_test.go
	for _, c := range append(backendtest.Cases(), backendtest.ExtendedCases("host:1", nil)...) {
		if !targeted[c.Name] {
			t.Errorf("no broken store targets %s", c.Name)
		}
	}
}

// extraBugs covers the cases that overlap with others.
var extraBugs = []bug{
	{"drops the first write", "create-then-get", func() lock.Store { return &dropsFirstWrite{Store: memory.New()} }},
	{"reads a missing key as empty", "get-missing", func() lock.Store { return missingAsEmpty{memory.New()} }},
	{"update keeps the revision", "update-changes-revision", func() lock.Store { return &constantRevision{Store: memory.New()} }},
	{"creates nothing after a delete", "create-after-delete", func() lock.Store { return &tombstones{Store: memory.New()} }},
	{"checks, then writes", "one-creator-wins", func() lock.Store { return &checkThenWrite{Store: memory.New()} }},
	{"checks, then writes", "one-winner-per-revision", func() lock.Store { return &checkThenWrite{Store: memory.New()} }},
	{"deletes in two steps", "one-winner-per-revision", func() lock.Store { return &checkThenDelete{Store: memory.New(), every: 1} }},
	{"rarely deletes in two steps", "many-races", func() lock.Store { return &checkThenDelete{Store: memory.New(), every: 250} }},
	{"reads one write behind", "no-stale-reads", func() lock.Store { return &staleReads{Store: memory.New()} }},
	{"joins a read that is in flight", "no-stale-reads", func() lock.Store { return &sharedReads{Store: memory.New()} }},
	{"Wait blocks on a stale revision", "wait-returns-immediately", func() lock.Store { return missesEarlierChange{memory.New()} }},
	{"Wait never wakes", "wait-sees-creation", func() lock.Store { return neverWakes{memory.New()} }},
	{"Wait never wakes", "wait-misses-nothing", func() lock.Store { return neverWakes{memory.New()} }},
	{"Wait never wakes", "wait-cancel-spares-others", func() lock.Store { return neverWakes{memory.New()} }},
}

func TestCasesCatchExtraBugs(t *testing.T) {
	for _, b := range extraBugs {
		t.Run(b.caughtBy, func(t *testing.T) {
			c := caseNamed(t, b.caughtBy, backendtest.ExtendedCases("", nil)...)
			for range 50 {
				if c.Run(t.Context(), b.open(), shortTimeout) != nil {
					return
				}
			}
			t.Fatalf("passed 50 times on a store that %s", b.name)
		})
	}
}

func TestRunJoinsFailuresAndLogsOutcomes(t *testing.T) {
	var lines []string
	options := shortTimeout
	options.Log = func(format string, args ...any) { lines = append(lines, format) }
	err := backendtest.Run(t.Context(), blindWrites{memory.New()}, options)
	if err == nil {
		t.Fatal("a store that ignores revisions passed")
	}
	for _, name := range []string{"stale-revision-conflicts: ", "no-lost-update: "} {
		if !strings.Contains(err.Error(), name) {
			t.Errorf("the joined error lacks %s", name)
		}
	}
	if len(lines) != len(backendtest.Cases()) {
		t.Errorf("%d lines logged for %d cases", len(lines), len(backendtest.Cases()))
	}
}

func TestRunPassesStoreWithoutCapabilities(t *testing.T) {
	if err := backendtest.Run(t.Context(), plain{memory.New()}, backendtest.Options{}); err != nil {
		t.Fatal(err)
	}
}

// A second handle with separate data acts like a split cluster.
func TestOtherHandleIsChecked(t *testing.T) {
	options := shortTimeout
	options.Other = memory.New()
	err := caseNamed(t, "create-then-get").Run(t.Context(), memory.New(), options)
	if err == nil || !strings.Contains(err.Error(), "handle 1") {
		t.Fatalf("want a failure of handle 1, got %v", err)
	}
}

func TestRunStopsOnCancel(t *testing.T) {
	why := errors.New("shutting down")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(why)
	if err := backendtest.Run(ctx, memory.New(), shortTimeout); !errors.Is(err, why) {
		t.Fatalf("want the cause, got %v", err)
	}
}

func TestOptionsAreValidated(t *testing.T) {
	for _, options := range []backendtest.Options{{Parallel: -1}, {Parallel: 1}, {Rounds: -1}, {Timeout: -1}} {
		if err := backendtest.Run(t.Context(), memory.New(), options); err == nil {
			t.Errorf("%+v was accepted", options)
		}
	}
}

func TestCasesHaveUniqueNamesAndGuarantees(t *testing.T) {
	seen := map[string]bool{}
	for _, c := range append(backendtest.Cases(), backendtest.ExtendedCases("host:1", nil)...) {
		if seen[c.Name] || c.Guarantee == "" {
			t.Errorf("case %q: duplicate name or missing guarantee", c.Name)
		}
		seen[c.Name] = true
	}
}

// hangingDelete is a store whose Delete blocks until stop is closed, if its context is done.
type hangingDelete struct {
	lock.Store
	stop <-chan struct{}
}

func (s hangingDelete) Delete(ctx context.Context, key string, old lock.Revision) error {
	if ctx.Err() != nil {
		<-s.stop
	}
	return s.Store.Delete(ctx, key, old)
}

func TestCanceledCallMustReturn(t *testing.T) {
	err := caseNamed(t, "canceled-context").Run(t.Context(), hangingDelete{memory.New(), t.Context().Done()}, shortTimeout)
	if err == nil || !strings.Contains(err.Error(), "did not return") {
		t.Errorf("got %v, want a call that did not return", err)
	}
}
