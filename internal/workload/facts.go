package workload

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Facts are what an exploration has learned about its subject, other than the results of the
// probes. The workload fills them in, the Explorer adds to them, and most of them end up in the
// summary that the user gets at the end.
type Facts struct {
	// Profile is what has been measured about the subject. Every probe carries a copy.
	Profile history.Profile
	// Placement says whether the clients of a probe get new processes, or reuse or share processes
	// with other probes. It applies to the first run of each probe; later runs may use another
	// placement. The initial value is executor.Reused.
	Placement executor.Placement
	// Server is the name and version of the server.
	Server string
	// Calls are the victim's requests in runs without faults.
	Calls []Call
	// Coverage says how thorough the probes were, for example up to which length all scripts ran.
	Coverage Coverage
	// Unsupported maps the name of each fault that cannot be injected to the reason. The Explorer
	// drops the probes with such a fault, and lists the fault as not tested.
	Unsupported map[string]string
	// NotTested lists what could not be probed, with one element for each reason.
	NotTested []NotTested
	// Seen has a line for each kind of failure that occurred in a probe, but does not count as a
	// violation. For example, a standby did not take over, but it had only just started and may not
	// have been ready.
	Seen []string
	// Notes are remarks for the user.
	Notes []string
	// Measured is set once Profile is complete.
	Measured bool
	// MoreProbes is set while the workload is going to plan further probes from the results of the
	// planned ones. The user is then told that the present plan is not the whole exploration.
	MoreProbes bool
	// Incomplete, if set, says why the verdict cannot be OK, whatever the probes show.
	Incomplete string
}

// Note adds a note, unless f has the same note already.
func (f *Facts) Note(text string) {
	if !slices.Contains(f.Notes, text) {
		f.Notes = append(f.Notes, text)
	}
}

// NoteFirst adds a note that consists of its two arguments joined together. It does nothing if f
// already has a note that starts with the first argument.
func (f *Facts) NoteFirst(beginning, rest string) {
	if !slices.ContainsFunc(f.Notes, func(note string) bool { return strings.HasPrefix(note, beginning) }) {
		f.Note(beginning + rest)
	}
}

// NoteNotTested records that something was not tested, and why, unless f says so already.
func (f *Facts) NoteNotTested(what, why string) {
	switch i := slices.IndexFunc(f.NotTested, func(n NotTested) bool { return n.Why == why }); {
	case i < 0:
		f.NotTested = append(f.NotTested, NotTested{What: what, Why: why})
	case !slices.Contains(strings.Split(f.NotTested[i].What, ", "), what):
		f.NotTested[i].What += ", " + what
	}
}

// NotInProtocol is the reason for not testing a fault that the lock's requests cannot take. For example,
// the proxy knows no error with which it could answer them.
const NotInProtocol = "the proxy cannot inject that in this protocol"

// NotTested names faults, scripts or checks that were left out for one reason.
type NotTested struct {
	// What lists what was left out, separated by commas.
	What string `json:"what"`
	// Why gives the reason and, if there is one, the remedy.
	Why string `json:"why"`
}

// A Call lists the requests that the victim sends in one step, when there is no fault.
type Call struct {
	// Step is the name of the step, as in the names of probes.
	Step string `json:"step"`
	// Ops has the operations of the requests, such as GET or SET.
	//
	// For a library, Ops has one element for each request, in the order of sending. A probe numbers
	// the requests from 1 (script.Point.Index), so Ops[i] is its request i+1. For an application, Ops
	// is only a summary, in which one element may stand for many requests.
	Ops []string `json:"ops"`
	// Site says, among other things, which kind of call the victim makes in the step. It is zero
	// unless the subject is a library.
	//
	// Package explore uses Site to build the ID by which a baseline accepts a finding. If the
	// finding blames a release, for example, explore looks for the Call whose Site is a release, and
	// puts its Ops into the ID. So if the library changes how it releases, the finding gets a new
	// ID.
	Site script.Step `json:"-"`
}

// Coverage says how thorough an exploration of a library was. The scripts of such an exploration are
// generated sequences of calls, such as "acquire, release, acquire".
type Coverage struct {
	// Depth is the number of calls up to which every possible script was run. If Depth is 0, the
	// Coverage claims nothing.
	Depth int `json:"depth"`
	// Reach is the number of calls in the longest scripts. Of the scripts longer than Depth, only
	// some were run. A script was left out if an earlier one ended with the same call in the same
	// state of the lock.
	Reach int `json:"reach"`
	// Requests is the number of the victim's requests that were tested with each applicable fault.
	Requests int `json:"requests"`
	// Second is the number of further requests, which were tested with a second fault. They are
	// requests that the victim sends only in response to a first fault, such as a retry.
	Second int `json:"second_requests"`
	// Files reports that the lock is kept in files, so that file calls take the place of requests. A
	// file call that changes no file, such as a read, was not tested with every fault, but only with
	// a delay, an error and a pause.
	Files bool `json:"files,omitempty"`
	// Continued is the number of calls up to which every possible continuation was run. To save
	// time, they were not run after every probe: if several probes had the same kind of fault and
	// left the clients in the same state, only one of them was continued.
	Continued int `json:"continued"`
	// EveryFaultContinued reports that the saving described at Continued was not made, so that each
	// of those probes was continued.
	EveryFaultContinued bool `json:"every_fault_continued,omitempty"`
	// Partial reports that probes were left out, so that none of the above is claimed.
	Partial bool `json:"partial,omitempty"`
}

// String describes c in one sentence. It is empty if nothing is claimed.
func (c Coverage) String() string {
	if c.Partial || c.Depth == 0 {
		return ""
	}
	text := fmt.Sprintf("all scripts of up to %d calls", c.Depth)
	if c.Reach > c.Depth {
		text += fmt.Sprintf(", and each call in each state up to %d", c.Reach)
	}
	text += "; every fault"
	if c.Requests > 0 {
		text += " at " + humanize.Counted(c.Requests, "request")
	}
	if c.EveryFaultContinued {
		text += fmt.Sprintf(", then %d calls", c.Continued)
	} else if c.Continued > 0 {
		text += fmt.Sprintf(", then %d calls from each outcome", c.Continued)
	}
	if c.Second > 0 {
		text += fmt.Sprintf("; a second fault at %d more", c.Second)
	}
	if c.Files {
		text += "; but only a delay, an error and a pause at file calls that change nothing"
	}
	return text
}
