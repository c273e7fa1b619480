package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// A result is TLC's conclusion about a model.
type result struct {
	model
	// Broken is the property that does not hold, or empty. If it is set, Steps is the
	// length of the shortest counterexample.
	Broken string
	Steps  int
	// States are the distinct ones that were found; Depth is how many steps the furthest of them
	// takes.
	States int
	Depth  int
}

func (r *result) asExpected() bool { return r.Broken == r.Breaks }

var (
	violated = regexp.MustCompile(`(?m)^Error: (?:Invariant|Action property) (\w+) is violated`)
	finished = "Model checking completed. No error has been found."
	count    = regexp.MustCompile(`(?m)^\d+ states generated, (\d+) distinct states found, (\d+) states left on queue\.$`)
	depth    = regexp.MustCompile(`(?m)^The depth of the complete state graph search is (\d+)\.$`)
	step     = regexp.MustCompile(`(?m)^State \d+: `)
)

// check runs TLC on one model. It returns an error if TLC comes to no conclusion.
func (t *checker) check(ctx context.Context, m model) (*result, error) {
	own, err := os.ReadFile(filepath.Join(t.dir, m.module()+".cfg"))
	if err != nil {
		return nil, err
	}
	config, err := m.config(string(own))
	if err != nil {
		return nil, err
	}
	work, err := os.MkdirTemp("", "lockproof-tlc-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(work)
	module := "---- MODULE Checked ----\nEXTENDS " + m.module() + "\n====\n"
	for name, text := range map[string]string{"Checked.tla": module, "Checked.cfg": config} {
		if err := os.WriteFile(filepath.Join(work, name), []byte(text), 0o644); err != nil {
			return nil, err
		}
	}
	args := []string{"-XX:+UseSerialGC", "-Xmx2g", "-Djava.io.tmpdir=" + work, "-DTLA-Library=" + t.dir, "-cp", t.jar,
		"tlc2.TLC", "-workers", "1", "-nowarning", "-metadir", work, "-deadlock", "Checked.tla"}
	if m.Breaks != "" { // too short for the optimizing compiler to pay off
		args = append([]string{"-XX:TieredStopAtLevel=1"}, args...)
	}
	cmd := exec.CommandContext(ctx, t.java, args...)
	cmd.Dir = work
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	r, ok := parse(m, string(out))
	if !ok {
		return nil, fmt.Errorf("%s: TLC came to no conclusion (%v):\n%s", m.Name, err, out)
	}
	if !r.asExpected() {
		fmt.Printf("%s: the last state that TLC shows:\n%s\n", m.Name, out[max(0, bytes.LastIndex(out, []byte("\nState "))):])
	}
	return r, nil
}

// parse reads what TLC printed. It reports false if that is no conclusion.
func parse(m model, out string) (*result, bool) {
	r := &result{model: m}
	if found := violated.FindStringSubmatch(out); found != nil {
		r.Broken = found[1]
	}
	counts := count.FindAllStringSubmatch(out, -1)
	if counts == nil || r.Broken == "" && !strings.Contains(out, finished) {
		return nil, false
	}
	r.States, _ = strconv.Atoi(counts[len(counts)-1][1])
	if r.Broken != "" {
		r.Steps = len(step.FindAllString(out, -1)) - 1
	} else if found := depth.FindStringSubmatch(out); found != nil {
		r.Depth, _ = strconv.Atoi(found[1])
	}
	return r, true
}
