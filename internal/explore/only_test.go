package explore_test

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
)

func TestCheckOnly(t *testing.T) {
	library := subjects.Subject{}
	leader := subjects.Subject{Application: &subjects.Application{}}
	tasks := subjects.Subject{Application: &subjects.Application{Task: "begin"}}
	for _, c := range []struct {
		subject subjects.Subject
		valid   string
		// invalid has, for each name, the name that its error must suggest, if any.
		invalid map[string]string
	}{{
		library,
		`rel release/ release/12 release/12/del hold/0/partition/long store-restart/long cancels clock-behind marathon
		A.acq A.acquire+ A.acquire+A.busy A.acquire+pass+B.acquire A.acquire+A.release+A.acquire+A.release+A.acquire+A.release
		A.try/3/pause release/0/delay-request hold/0/partition/A2.try+A.reenter acquire/1/lose-reply/then/0/partition/tries`,
		map[string]string{
			"relaese": "release", "release/2/delay-reqest": "release/2/delay-request", "hold/0/partition/lnog": "hold/0/partition/long",
			"A.acquire+B.wiat": "A.acquire+B.wait", "A.acqire+B.wait": "", "A.release": "", "release/1/duplicate-request": "",
			"release/1/crash/A.tyr": "", "acquire/1/lose-reply/then/1/crsh": "then/1/crash", "leader/0/partition": "", "in-turn": "",
		},
	}, {
		leader,
		`in-turn together leader/ leader/3/pause standby/0/half-open starting/16/delay-request/cuts-in comes-back
		takeover/2/delay-reply/cut-off server/0/store-restart/long pause/terminate`,
		map[string]string{"leader/0/partiton": "leader/0/partition", "hold/0/partition": "", "claim/": "", "A.acquire": ""},
	}, {
		tasks,
		`in-turn together work/0/crash/backlog idle/0/partition/resets claim/7/reset-reply ack/1/clock-ahead ack/1/clock-ahead/beyond-bound
		requeue/1/delay-reply/brief requeue/2/delay-request/brief server/0/store-down starting/16/delay-request/cuts-in-and-leaves`,
		map[string]string{"claim/1/crahs": "claim/1/crash", "leader/0/partition": "", "ack/1/pause": ""},
	}} {
		if err := explore.CheckOnly(c.subject, strings.Fields(c.valid)); err != nil {
			t.Error(err)
		}
		for name, advice := range c.invalid {
			err := explore.CheckOnly(c.subject, []string{name})
			if err == nil || advice != "" && !strings.Contains(err.Error(), `did you mean "`+advice+`"`) {
				t.Errorf("%s: got %v, want an error that suggests %q", name, err, advice)
			}
		}
	}
}

func TestCheckOnlyAcceptsAWholePlan(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{"dynamolock", "lockgate"} {
		subject := builtIn(t, name)
		for i, r := range run(t, subject, watchable, explore.Config{Exhaustive: true}).Probes {
			p := r.Scenario.Probe
			names := []string{p.Name()}
			if !p.IsFollowUp() {
				names = append(names, p.Name()[:1+i%len(p.Name())], p.FaultName(), string(p.Reaction))
			}
			if err := explore.CheckOnly(subject, names); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// A lock with fewer abilities may have a script or a step that a lock with more lacks.
func TestCheckOnlyAcceptsTheScriptsOfEveryLock(t *testing.T) {
	for _, a := range []script.Abilities{
		{}, {Fixed: true, Threads: true, Manual: true}, {Permanent: true, Closes: true, Reentrant: true},
		{Fixed: true, Shared: true, Downgrades: true, ReadInWrite: true},
	} {
		var names []string
		for s := range script.Sequences(a, script.Depth) {
			names = append(names, s.String())
		}
		for _, s := range script.Sites(a) {
			step := script.Probe{Script: s.String()}.FindStep()
			names = append(names, s.String()+"/1/crash", step.Name+"/1/crash")
		}
		if err := explore.CheckOnly(subjects.Subject{}, names); err != nil {
			t.Errorf("%+v: %v", a, err)
		}
	}
}
