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
	// Placement says which clients may share or reuse processes when a probe is run for the first
	// time. A repetition may use another placement. The initial value is executor.Reused.
	Placement executor.Placement
	// Server is the name and version of the server.
	Server string
	// Calls are the victim's requests in runs without faults.
	Calls []Call
	// Coverage says up to which bounds the probes were exhaustive.
	Coverage Coverage
	// Unsupported maps the name of each fault that cannot be injected to the reason. The Explorer
	// drops the probes with such a fault, and lists the fault as not tested.
	Unsupported map[string]string
	// NotTested lists what could not be probed, with one element for each reason.
	NotTested []NotTested
	// Seen has a line for each kind of failure that occurred in a probe, but does not count as a
	// violation. An example is a standby that had only just started, and did not take over.
	Seen []string
	// Notes are remarks for the user.
	Notes []string
	// Incomplete, if set, says why the verdict cannot be OK, whatever the probes show.
	Incomplete string
}

// Note adds a note, unless f has the same note already.
func (f *Facts) Note(text string) {
	if !slices.Contains(f.Notes, text) {
		f.Notes = append(f.Notes, text)
	}
}

// NoteFirst adds the note beginning+rest, unless f has a note with the same beginning.
func (f *Facts) NoteFirst(beginning, rest string) {
	if !slices.ContainsFunc(f.Notes, func(note string) bool { return strings.HasPrefix(note, beginning) }) {
		f.Note(beginning + rest)
	}
}

// NoteNotTested records that something was not tested, and why.
func (f *Facts) NoteNotTested(what, why string) {
	if i := slices.IndexFunc(f.NotTested, func(n NotTested) bool { return n.Why == why }); i >= 0 {
		f.NotTested[i].What += ", " + what
	} else {
		f.NotTested = append(f.NotTested, NotTested{What: what, Why: why})
	}
}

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
	// Ops has the operation of each request. Ops[i] is the request with the Point.Index i+1.
	Ops []string `json:"ops"`
	// Site describes the step of a library's script. It is zero for other subjects.
	//
	// Package explore uses Site to find the call that a finding blames, such as a release. The Ops of
	// that call become a part of the finding's ID, so that the ID changes when the requests change.
	Site script.Step `json:"-"`
}

// Coverage has the bounds up to which an exploration was exhaustive.
type Coverage struct {
	// Depth is a length of scripts, in calls. All scripts up to that length were run. If Depth is 0,
	// the Coverage claims nothing.
	Depth int `json:"depth"`
	// Reach is the length, in calls, of the longest scripts. Of the scripts longer than Depth, only
	// some were run: enough to make each call once in each state of the lock.
	Reach int `json:"reach"`
	// Requests is the number of requests at which every fault was injected.
	Requests int `json:"requests"`
	// Second is the number of requests at which a second fault was injected. The victim sends those
	// requests only after a first fault.
	Second int `json:"second_requests"`
	// Files reports that the lock uses files, so that its requests are system calls. At a system call
	// that changes no file, only a delay, an error and a pause were injected.
	Files bool `json:"files,omitempty"`
	// Continued is a length of continuations, in calls. All continuations up to that length were run.
	// If several faults of one kind left the clients in the same state, the continuations were run
	// after only one of those faults.
	Continued int `json:"continued"`
	// EveryFaultContinued reports that the continuations were run after every fault, and not only
	// after one fault for each state of the clients.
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
