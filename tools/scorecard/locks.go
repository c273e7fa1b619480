package main

import (
	"bytes"
	"embed"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	// applicationScript installs and probes the applications.
	applicationScript = "examples/singleton/run.sh"
	// queueScript does the same for the schedulers and queues, and queueCases reproduces most of their bugs.
	queueScript = "examples/tasks/run.sh"
	queueCases  = "examples/tasks/confirm.py"
	// simulator is the backend of the models.
	simulator = "sim"
)

// A library is a published lock library.
type library struct {
	Adapter  string // its directory in adapters/libraries
	Registry *registry
	Name     string   // in the registry
	Requires []string // pinned packages that every version is installed with
	Backend  string   // a value of --backend
}

// A version is a release of a library, and a way to use it.
type version struct {
	Number   string
	Option   string   // arguments of the adapter
	Requires []string // pinned packages that only this version needs
	StandIn  string   `yaml:"stand_in"` // a Java file beside the adapter that replaces a class which no longer loads
}

func (v version) String() string { return strings.TrimSpace(v.Number + " " + v.Option) }

// A lock is a version of a library, or a subject of the commands, as it is tested.
type lock struct {
	ID      string
	Title   string
	Library library
	Version version
	// Subject is the value of --subject for a lock that is linked into the commands. Its library is
	// installed only for the scripts.
	Subject string
	// Application is the name of an unmodified program in examples/singleton/run.sh, which has no adapter.
	Application string
	// Queue reports that Application is a scheduler or queue, and is in examples/tasks/run.sh instead.
	Queue bool
	// TTL is the value of --ttl for the probes, if the library or its server cannot have the default.
	TTL string
	// Only has the values of --only, if not all probes are run.
	Only []string
	// Usage says how the adapter uses the library, and Docs is the URL of the advice that it follows.
	Usage, Docs string
	Bugs        []bug
}

// A bug is the cause of one or more violations. Text may have `code` in backquotes.
type bug struct {
	Title string `json:"title"`
	// Findings are the exact kinds of the violations that Script demonstrates. If the probes report none of
	// them, the bug is counted as missed.
	Findings []string `json:"findings,omitempty"`
	Cause    string   `json:"cause"`
	// Script is a file in confirm/ID, or "confirm.py" followed by names of cases in queueCases.
	Script string `json:"script"`
	// Status says whether the library's authors know it. Source is the URL of the page or the issue
	// where they do, and Note what it says, or where we have looked.
	Status status `json:"status"`
	Source string `json:"source,omitempty"`
	Note   string `json:"note,omitempty"`
	// Report is a file in results/bug-reports. Only a bug that is fixed may have none.
	Report string `json:"report,omitempty"`
}

type status string

const (
	undocumented status = "undocumented" // we found it in neither the documentation nor the issue tracker
	reported     status = "reported"     // the issue tracker has it
	fixed        status = "fixed"        // a later release has a fix
	documented   status = "documented"   // the documentation warns of it, or the caller must ignore a signal of the loss
)

//go:embed rows/*.yaml cases.yaml
var definitions embed.FS

// allLocks returns the rows of the scorecard, in order.
func allLocks() []lock {
	return mustRead[lock]("rows/java", "rows/python", "rows/node", "rows/go", "rows/reference", "rows/applications", "rows/queues", "rows/models")
}

func allCases() []realBug { return mustRead[realBug]("cases") }

// mustRead joins the lists in the named files of definitions. It panics if a file is invalid.
func mustRead[T any](names ...string) (all []T) {
	for _, name := range names {
		text, err := definitions.ReadFile(name + ".yaml")
		if err != nil {
			panic(err)
		}
		list, err := decodeList[T](text)
		if err != nil {
			panic(fmt.Errorf("%s.yaml: %w", name, err))
		}
		all = append(all, list...)
	}
	return all
}

// decodeList decodes a YAML list. An unknown key is an error.
func decodeList[T any](text []byte) (list []T, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	err = decoder.Decode(&list)
	return list, err
}
