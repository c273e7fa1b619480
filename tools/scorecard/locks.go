package main

import (
	"slices"
	"strings"
)

// A library is a published lock library.
type library struct {
	adapter  string // its directory in adapters/libraries
	registry *registry
	name     string   // in the registry
	requires []string // pinned packages that every version is installed with
	backend  string   // a value of --backend
}

// A version is a release of a library, and a way to use it.
type version struct {
	number   string
	option   string   // arguments of the adapter
	requires []string // pinned packages that only this version needs
	standIn  string   // a Java file beside the adapter that replaces a class which no longer loads
}

func (v version) String() string { return strings.TrimSpace(v.number + " " + v.option) }

// A lock is a version of a library, or a subject of the commands, as it is tested.
type lock struct {
	id      string
	title   string
	library library
	version version
	// subject is the value of --subject for a lock that is linked into the commands. Its library is
	// installed only for the scripts.
	subject string
	// application is the name of an unmodified program in examples/singleton/run.sh, which has no adapter.
	application string
	// ttl is the value of --ttl for the probes, if the library or its server cannot have the default.
	ttl string
	// only has the values of --only, if not all probes are run.
	only []string
	// usage says how the adapter uses the library, and docs is the URL of the advice that it follows.
	usage, docs string
	bugs        []bug
}

// A bug is the cause of one or more violations. Text may have `code` in backquotes.
type bug struct {
	Title string `json:"title"`
	// Findings are patterns for the kinds of the violations that it causes. A bug that no probe reports as a
	// violation has none. It is counted separately.
	Findings []string `json:"findings,omitempty"`
	Cause    string   `json:"cause"`
	// Script is a file in confirm/ID.
	Script string `json:"script"`
	// Status says whether the library's authors know it. Source is the URL of the page or the issue
	// where they do, and Note what it says, or where we have looked.
	Status status `json:"status"`
	Source string `json:"source,omitempty"`
	Note   string `json:"note,omitempty"`
	// Report is a file in results/bug-reports. Every bug has one.
	Report string `json:"report,omitempty"`
}

type status string

const (
	documented   status = "documented"   // the library's documentation warns of it
	reported     status = "reported"     // its issue tracker has it
	undocumented status = "undocumented" // we found it in neither
)

var locks = slices.Concat(javaLocks, pythonLocks, nodeLocks, goLocks, referenceLocks(), applications, modelLocks)

// referenceLocks returns the rows of package lock.
func referenceLocks() []lock {
	var rows []lock
	for _, backend := range []string{"dynamodb", "kubernetes", "nats"} {
		rows = append(rows, lock{
			id: "lockproof-" + backend, title: "Lockproof", subject: "reference",
			library: library{registry: goModules, backend: backend},
			version: version{number: "unreleased"},
			usage:   "The reference lock with its defaults. Unlike the other rows it declares promises, which add checks.",
		})
	}
	return rows
}
