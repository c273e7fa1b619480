//go:build linux

package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

//go:embed cases.yaml
var casesYAML string

// growth is how much larger the large input is than the usual one.
const growth = 10

// A speedCase is a command whose input has a size. cases.yaml explains the fields.
type speedCase struct {
	Name     string
	Size     int
	Unit     string
	Programs []string
	Backend  string
	Prepare  string
	Run      string
	Exit     int
	Quote    bool
}

// sizes returns the sizes of the usual input and of the large one.
func (c speedCase) sizes() []int { return []int{c.Size, growth * c.Size} }

// selectCases returns the cases that have one of the names, or are in a group with one of them. Without names,
// it returns all cases.
func selectCases(names []string) ([]speedCase, error) {
	var all []speedCase
	if err := yaml.Unmarshal([]byte(casesYAML), &all); err != nil {
		return nil, fmt.Errorf("cases.yaml: %w", err)
	}
	var known []string
	for _, c := range all {
		known = append(known, c.Name)
	}
	for _, name := range names {
		if !slices.ContainsFunc(known, func(k string) bool { return selects(name, k) }) {
			return nil, fmt.Errorf("there is no case or group %q; flags come first, and the cases are %s", name, strings.Join(known, ", "))
		}
	}
	return slices.DeleteFunc(all, func(c speedCase) bool {
		return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return selects(name, c.Name) })
	}), nil
}

// selects reports whether an argument is the name of a case, or that of its group, with or without the slash.
func selects(argument, name string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(argument, "/")+"/")
}
