package subjects

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// Application is an unmodified program of which only one replica may work at a time, or whose replicas take turns at tasks.
// Its commands may contain the placeholders of docs/guides/singleton.md, such as {address}.
type Application struct {
	// Command is the executable of a replica, and its arguments.
	Command []string `json:"command"`
	// Work is a regular expression. Each line of output that it matches is a unit of work. So is each request that
	// the store did not refuse, if it matches the request's text or "TEXT -> REPLY".
	// On Kubernetes it may be empty, which stands for writes other than to Leases, Events and reviews.
	Work string `json:"work,omitempty"`
	// Task, if set, takes the place of Work. It matches where a task begins, and the optional Done where it ends. Each
	// has one group, the task's ID, or else both have none, and name a whole job. The default Delivery is history.AtLeastOnce.
	Task     string           `json:"task,omitempty"`
	Done     string           `json:"done,omitempty"`
	Delivery history.Delivery `json:"delivery,omitempty"`
	// Timed, if set, takes the place of Work and Task: each task is a call to the URL in WorkVariable. A program
	// that makes such calls is timed even if Task is set.
	Timed bool `json:"timed,omitempty"`
	// Exclusive and LongestTask are as in history.Contract.
	Exclusive   bool             `json:"exclusive,omitempty"`
	LongestTask history.Duration `json:"longest_task,omitzero"`
	// TTL declares how long the program's lease lasts after a request of its lock. If it is 0, the length is known
	// only if those requests state it. With tasks, it is how long that of a dead replica may wait.
	TTL history.Duration `json:"ttl,omitzero"`
	// Lease declares the kind of the lease of a leader or a job. A kind that expires needs a TTL.
	Lease history.LeaseKind `json:"lease,omitempty"`
	// MaxClockSkew, if positive, declares how far the wall clocks of the program's hosts may differ.
	MaxClockSkew history.Duration `json:"max_clock_skew,omitzero"`
	// Setup and Load are optional commands for sh. Setup runs before the replicas of each probe start, and Load
	// beside them, again whenever it exits.
	Setup string `json:"setup,omitempty"`
	Load  string `json:"load,omitempty"`
	// Env has variables for all three commands, which get few others. NAME=VALUE may contain placeholders, and NAME
	// stands for the variable of this process. They override those that the harness sets.
	Env []string `json:"env,omitempty"`
	// Unmatched, if set, is called if Work, Task or Done has matched nothing after some seconds of a first run,
	// which goes on. It gets the pattern's flag or WorkVariable, and the last lines of output without secrets. Each such
	// run calls it, so calls may be concurrent.
	Unmatched func(flag string, output []string) `json:"-"`
}

// WorkVariable is the environment variable with the URL to which a task can post its ID, in place of doing work.
const WorkVariable = "LOCKPROOF_WORK"

// HasTasks reports whether the replicas of a take turns at tasks. Otherwise they have a leader.
func (a *Application) HasTasks() bool { return a.Task != "" || a.Timed }

// TakesTTL reports whether the program learns a.TTL from a placeholder: {ttl} in seconds, or {ttl-ms} in
// milliseconds. As with every placeholder, ${ttl} is left to the shell.
func (a *Application) TakesTTL() bool {
	return slices.ContainsFunc(slices.Concat(a.Command, a.Env, []string{a.Setup, a.Load}), ttlPlaceholder.MatchString)
}

var ttlPlaceholder = regexp.MustCompile(`(^|[^$])\{ttl(-ms)?\}`)

// DescribesTasks reports whether a declares something that only a program with tasks can have.
func (a *Application) DescribesTasks() bool {
	return a.Delivery != "" || a.Exclusive || a.LongestTask != 0
}

// Contract returns what the user has declared about the program.
func (a *Application) Contract() history.Contract {
	return history.Contract{
		Lease: a.Lease, MaxClockSkew: a.MaxClockSkew,
		Delivery: a.Delivery, Exclusive: a.Exclusive, LongestTask: a.LongestTask,
	}
}

var variableName = regexp.MustCompile(`^[A-Za-z_][\w.-]*(=|$)`)

// Validate returns an error if a has no command, a negative ttl, or an invalid pattern, variable or contract.
func (a *Application) Validate() error {
	if len(a.Command) == 0 {
		return errors.New("the application has no command")
	}
	if a.TTL < 0 {
		return fmt.Errorf("the application's ttl is %s and must not be negative", a.TTL)
	}
	if a.Lease.Expires() && a.TTL == 0 {
		return fmt.Errorf("--lease %s needs the length of the lease; give it with --ttl", a.Lease)
	}
	if a.TakesTTL() && a.TTL == 0 {
		return errors.New("{ttl} and {ttl-ms} stand for the length of the lease; give it with --ttl")
	}
	if _, err := regexp.Compile(a.Work); err != nil {
		return fmt.Errorf("the pattern of work: %w", err)
	}
	for _, variable := range a.Env {
		if !variableName.MatchString(variable) {
			name, _, _ := strings.Cut(variable, "=") // the value may be secret
			return fmt.Errorf("%q is not the name of a variable; --env takes NAME or NAME=VALUE", name)
		}
	}
	return cmp.Or(a.validateTasks(), a.Contract().Validate())
}

func (a *Application) validateTasks() error {
	switch {
	case a.HasTasks() && a.Work != "":
		return errors.New("--work is for a program with a leader, and --task for one whose replicas take turns; give one of them")
	case a.Task == "" && a.Done != "":
		return errors.New("--done needs --task")
	case !a.HasTasks() && a.DescribesTasks():
		return errors.New("--delivery, --exclusive and --longest-task are for a program with tasks, and --work for one with a leader")
	case a.Load != "" && a.HasTasks() && a.Lease != "":
		return ErrLeaseOfTasks
	}
	if err := cmp.Or(validateTaskPattern("--task", a.Task), validateTaskPattern("--done", a.Done)); err != nil {
		return err
	}
	switch {
	case a.Done != "" && hasGroup(a.Done) != hasGroup(a.Task):
		return errors.New("only one of --task and --done has a group; put the task's ID in parentheses in both")
	case a.Load != "" && a.NamesWholeJob():
		return errors.New(`--task has no group; put the task's ID in parentheses, as in '^job (\S+)'`)
	}
	return nil
}

// ErrLeaseOfTasks is the error for a kind of lease that is declared of a program whose tasks do not come to an end.
var ErrLeaseOfTasks = errors.New("--lease is for a leader or a job; if new tasks keep coming, --delivery says what a fault may do to one")

// NamesWholeJob reports whether a.Task has no group, so that all the work of a process is one task.
func (a *Application) NamesWholeJob() bool { return a.Task != "" && !hasGroup(a.Task) }

func hasGroup(pattern string) bool {
	compiled, err := regexp.Compile(pattern)
	return err == nil && compiled.NumSubexp() > 0
}

func validateTaskPattern(flag, pattern string) error {
	switch compiled, err := regexp.Compile(pattern); {
	case err != nil:
		return fmt.Errorf("%s: %w", flag, err)
	case compiled.NumSubexp() > 1:
		return fmt.Errorf("%s has %d groups; keep that of the task's ID, and write the others as (?:...)", flag, compiled.NumSubexp())
	}
	return nil
}

// Arguments returns the end of the command line for a, with the flags that describe it, apart from --ttl.
func (a *Application) Arguments() (line string) {
	for _, variable := range a.Env {
		line += " --env " + humanize.ShellQuote(variable)
	}
	for _, flag := range [][2]string{
		{"work", a.Work}, {"task", a.Task}, {"done", a.Done}, {"delivery", string(a.Delivery)}, {"lease", string(a.Lease)},
		{"setup", a.Setup}, {"load", a.Load},
	} {
		if flag[1] != "" {
			line += " --" + flag[0] + " " + humanize.ShellQuote(flag[1])
		}
	}
	if a.MaxClockSkew > 0 {
		line += " --max-clock-skew " + a.MaxClockSkew.String()
	}
	if a.Exclusive {
		line += " --exclusive"
	}
	if a.LongestTask > 0 {
		line += " --longest-task " + a.LongestTask.String()
	}
	line += " --"
	for _, word := range a.Command {
		line += " " + humanize.ShellQuote(word)
	}
	return line
}

// opensGroup matches the beginning of a group in a regular expression, and what only looks like one.
var opensGroup = regexp.MustCompile(`\\.|\[(?:\\.|[^\]])+\]|\(\?P?<\w+>|\(\??`)

// AsJob returns a copy of a whose pattern of work names a whole job. That pattern loses its groups, which would be
// taken for the names of tasks.
func (a *Application) AsJob() *Application {
	job := *a
	job.Work, job.Task = "", opensGroup.ReplaceAllStringFunc(cmp.Or(a.Work, "PATTERN"), func(s string) string {
		if s[0] == '(' && s != "(?" {
			return "(?:"
		}
		return s
	})
	return &job
}
