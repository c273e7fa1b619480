package tasks

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/wire"
)

// tracked returns a tracker with the events of a script whose times are in tenths of a second. All tasks
// come from lines of output.
func tracked(script string) *taskTracker {
	k := &taskTracker{beginnings: map[string][]string{}, printed: map[string]string{}}
	_, h := historytest.Parse(script)
	for _, e := range h {
		e.At *= int64(100 * time.Millisecond)
		k.add(e)
		if e.Op == history.OpTask {
			k.printed[e.Task] = "begin " + e.Task
		}
		if e.Op == history.OpTask && e.Phase == history.Invoke {
			k.beginnings[e.Task] = append(k.beginnings[e.Task], "begin "+e.Task)
		}
	}
	return k
}

func TestMisprintedIDs(t *testing.T) {
	const stray = "submit! c0 1 Task=t1; task! c0 2- Task=t1begin"
	wentOn := load{lastSubmittedAt: time.Minute}
	for name, c := range map[string]struct {
		script      string
		load        load
		reply       string
		serverFault bool
		want        string
	}{
		"submitted":              {script: "submit! c0 1 Task=t1; task! c0 2-5 Task=t1", load: wentOn},
		"joined":                 {script: stray, load: wentOn, want: "has submitted no task t1begin"},
		"joined, without a load": {script: "task! c0 2- Task=t1begin; task! c0 5 Task=t1", want: "in one write"},
		"no IDs from the load":   {script: "task! c0 2-5 Task=t1"},
		"not printed yet":        {script: stray, load: load{lastSubmittedAt: time.Second}},
		"printed in another way": {script: stray, load: load{lastSubmittedAt: time.Minute, printed: history.Events{{Detail: "sent t1begin"}}}},
		"known to the server":    {script: stray, load: wentOn, reply: "[t1begin]"},
		"the load got no reply":  {script: stray, load: wentOn, serverFault: true},
	} {
		got := tracked(c.script).explainLines(&c.load, []wire.Request{{Reply: c.reply}}, c.serverFault)
		if !strings.Contains(got, c.want) || got != "" && c.want == "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRepeatsThatAreMistakes(t *testing.T) {
	// twice returns a script in which c0 begins six tasks twice each, with the given number of IDs.
	twice := func(gap, ids int) (script string) {
		for i := range 6 {
			script += fmt.Sprintf("task! c0 %d- Task=t%d; task! c0 %d- Task=t%[2]d;", 10+10*i, i%ids, 10+10*i+gap)
		}
		return script
	}
	// reworded gives the second beginning of each task another line.
	reworded := func(k *taskTracker) *taskTracker {
		for id, lines := range k.beginnings {
			lines[1] = "retry " + id
		}
		return k
	}
	var handedOut []wire.Request
	for i := range 6 {
		handedOut = append(handedOut, wire.Request{Reply: fmt.Sprint("t", i), Answered: time.Duration(1100+1000*i) * time.Millisecond})
	}
	for name, c := range map[string]struct {
		tasks    *taskTracker
		requests []wire.Request
		want     string
	}{
		"every task repeats":   {tracked(twice(3, 6)), nil, ""},
		"each line is doubled": {tracked(twice(0, 6)), nil, "match only once"},
		"two lines match":      {reworded(tracked(twice(3, 6))), nil, "match only once"},
		"handed out again":     {reworded(tracked(twice(3, 6))), handedOut, ""},
		"IDs are reused":       {tracked(twice(3, 2)), nil, "a new ID"},
	} {
		if got := c.tasks.explainRepeats(c.requests); !strings.Contains(got, c.want) || got != "" && c.want == "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
