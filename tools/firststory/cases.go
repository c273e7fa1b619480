//go:build linux

package main

import (
	"cmp"
	"embed"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

//go:embed cases.yaml
var casesYAML string

//go:embed programs/*.py
var programs embed.FS

const (
	lockProgram   = "buggy_redis.py"
	leaderProgram = "leader.py"
	// correctGroup has the cases without a bug.
	correctGroup = "correct/"
)

// A benchCase is one variant of a program.
type benchCase struct {
	Name    string   // begins with its group, such as "lock/"
	Program string   // a file in programs
	Mode    string   // the value of BUG for the lock, or the last argument of an application
	Backend string   // by default, redis
	Expose  []string // what the lock's adapter exposes; by default, everything but reentry
	Load    string   // a further argument for the command that submits jobs
}

// groupOf returns the group in the name of a case, with its slash.
func groupOf(name string) string { return name[:strings.Index(name, "/")+1] }

// selectCases returns the cases that have one of the names, or are in a group with one of them. Without names,
// it returns all cases.
func selectCases(names []string) ([]benchCase, error) {
	var all []benchCase
	decoder := yaml.NewDecoder(strings.NewReader(casesYAML))
	decoder.KnownFields(true)
	if err := decoder.Decode(&all); err != nil {
		return nil, fmt.Errorf("cases.yaml: %w", err)
	}
	for _, name := range names {
		if !slices.ContainsFunc(all, func(c benchCase) bool { return c.hasName(name) }) {
			return nil, fmt.Errorf("unknown name %q; flags come first, and cases.yaml has the names", name)
		}
	}
	if len(names) == 0 {
		return all, nil
	}
	return slices.DeleteFunc(all, func(c benchCase) bool { return !slices.ContainsFunc(names, c.hasName) }), nil
}

// hasName reports whether name is that of the case or of its group.
func (c benchCase) hasName(name string) bool { return name == c.Name || name == groupOf(c.Name) }

// command returns the arguments of locksim for the case, and the variables to add to its environment.
func (c benchCase) command(python string) (arguments, env []string) {
	arguments = []string{"probe", "--backend", cmp.Or(c.Backend, "redis")}
	if groupOf(c.Name) != correctGroup {
		arguments = append(arguments, "--fail-fast")
	}
	if c.Program == lockProgram {
		expose := cmp.Or(strings.Join(c.Expose, ","), "loss,deadline,token,close")
		return append(arguments, "--subject", "exec:"+python+" "+c.Program), []string{"BUG=" + c.Mode, "EXPOSE=" + expose}
	}
	program := []string{python, "-IS", c.Program}
	if c.Program == leaderProgram {
		return slices.Concat(arguments, []string{"--ttl", "2s", "--work", "^work", "--"}, program, []string{c.Backend, c.Mode}), nil
	}
	load := strings.TrimSpace(strings.Join(program, " ") + " load " + c.Load)
	flags := []string{"--ttl", "3s", "--task", `^begin (\S+)`, "--done", `^end (\S+)`, "--load", load, "--"}
	return slices.Concat(arguments, flags, program, []string{c.Mode}), nil
}
