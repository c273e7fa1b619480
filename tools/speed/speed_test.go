//go:build linux

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

func TestEachCaseHasAnInputThatGrows(t *testing.T) {
	var cases []speedCase
	strict := yaml.NewDecoder(strings.NewReader(casesYAML))
	strict.KnownFields(true)
	if err := strict.Decode(&cases); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, c := range cases {
		if seen[c.Name] || c.Size <= 0 || c.Unit == "" || !strings.Contains(c.Prepare+c.Run, "$N") {
			t.Errorf("%s is repeated, or lacks a size, its unit or its use", c.Name)
		}
		seen[c.Name] = true
	}
}

func TestCasesAreSelectedByNameOrGroup(t *testing.T) {
	cases, err := selectCases([]string{"locktest", "check/ok", "lockrun/"})
	var names []string
	for _, c := range cases {
		names = append(names, c.Name)
	}
	if want := []string{"check/ok", "locktest/run", "locktest/replay", "lockrun/jobs"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("got %q and %v, want %q", names, err, want)
	}
	if _, err := selectCases([]string{"loc"}); err == nil || !strings.Contains(err.Error(), "check/ok") {
		t.Errorf("got %v, want the names of the cases", err)
	}
}

func TestTableSaysHowEachCaseEnded(t *testing.T) {
	r, err := newRunner("../..", t.TempDir(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	var rows []row
	for _, c := range []speedCase{
		{Name: "a/memory", Size: 4, Unit: "MiB", Prepare: `echo "$N" >size`, Run: `sh -c 'dd if=/dev/zero of=/dev/null bs=$(cat size)M count=1; cat size'`, Quote: true},
		{Name: "a/fails", Size: 1, Run: `test "$N" = 1`},
		{Name: "a/missing", Size: 1, Programs: []string{"no-such-language"}, Run: "false"},
	} {
		measured, err := r.measure(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, measured)
	}
	if peak := rows[0].used[1].Peak; peak < 40<<20 || peak > 400<<20 {
		t.Errorf("a process with 40 MiB had a peak of %d bytes", peak)
	}
	text := markdown("Here.", rows)
	for _, want := range []string{"| a/memory | 4 → 40 MiB |", "```text\n40\n```", "| exit code 1 at size 10 |", "|  | not run: no-such-language is missing |"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in:\n%s", want, text)
		}
	}
}

func TestOnlyTheMarkedPlaceOfThePageChanges(t *testing.T) {
	page, err := os.ReadFile(filepath.Join("..", "..", pagePath))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "speed.md")
	if err := os.WriteFile(path, page, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"first\n", "second\n"} {
		if err := writePage(path, text); err != nil {
			t.Fatal(err)
		}
	}
	before, _, _ := strings.Cut(string(page), beginMark)
	_, after, _ := strings.Cut(string(page), endMark)
	if got, _ := os.ReadFile(path); string(got) != before+beginMark+"\nsecond\n\n"+endMark+after {
		t.Errorf("got:\n%s", got)
	}
}
