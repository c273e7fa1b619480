package linearizability_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability"
)

// Times are in tenths of a second. The lease and the margin are 10, and the timeout is 150.
func TestTasks(t *testing.T) {
	const (
		first, second = "task! c0 20-23 Task=a;", "task! c1 60-63 Task=a;"
		crashes       = "task! c0 20- Task=a; exit! c0 21 info;"
		submitted     = "submit! c0 19 Task=a;"
		drain         = "drain! c0 100-251;"
		atMostOnce    = "Delivery=at-most-once;"

		twice, mayRepeat = "ran-twice violation", "ran-twice limitation"
		lost, mayBeLost  = "task-lost violation", "task-lost limitation"
		stops            = "takes-no-tasks violation"
	)
	for name, c := range map[string]struct{ script, want string }{
		"turns":                     {first + "task! c1 21-24 Task=b;" + drain, ""},
		"twice":                     {first + second, twice},
		"twice in one replica":      {first + "task! c0 60-63 Task=a", twice},
		"submitted twice":           {submitted + "submit! c0 59 Task=a;" + first + second, ""},
		"again after a crash":       {crashes + second, mayRepeat},
		"again, at most once":       {atMostOnce + crashes + second, twice},
		"two more after one crash":  {crashes + second + "task! c2 61-64 Task=a", twice + ", " + mayRepeat},
		"cut before the ack":        {first + "cut! c0 33-50;" + second, mayRepeat},
		"cut long after the task":   {first + "cut! c0 34-50;" + second, twice},
		"crash long after the task": {first + "exit! c0 34 info;" + second, twice},
		"cut long before the task":  {first + "cut! c0 5-9;" + second, twice},
		"fetched before the cut":    {"submit! c0 4 Task=a;" + first + "cut! c0 5-9;" + second, mayRepeat},
		"cut of a bystander":        {first + "cut! c2 21-50;" + second, twice},
		"cut after the second run":  {first + second + "cut! c1 61-70", twice},
		"paused after the claim":    {first + "pause! c1 5-59;" + second, mayRepeat},
		"works while cut off":       {first + "cut! c1 5-70;" + second, twice},
		"a brief delay":             {first + "delay! c0 17-19;" + second, twice},
		"a long delay":              {first + "delay! c0 5-19;" + second, mayRepeat},
		"a wrong clock":             {first + "skew! c1 5-70;" + second, twice},
		"a new process steals":      {first + "terminate! c1 55-59; exit! c1 56; start! c1 58;" + second, twice},
		"a job exits":               {first + "exit! c0 24;" + second, twice},
		"a lost write":              {atMostOnce + first + "lost-write! c0 15-50;" + second, mayRepeat},
		"an earlier lost write":     {first + "lost-write! c0 5-9;" + second, twice},
		"a stall":                   {first + "stall c-1 21-40;" + second, "ran-twice undecided"},
		"no ends":                   {"Ends=0; task! c0 20- Task=a; cut! c0 40-50; task! c1 60- Task=a;" + drain, mayRepeat},

		"lost in a crash":            {crashes + drain, lost},
		"lost, at most once":         {atMostOnce + crashes + "drain! c0 100-101", mayBeLost},
		"hangs, at most once":        {atMostOnce + "task! c0 20- Task=a; cut! c1 21-50;" + drain, lost},
		"a short drain":              {crashes + "drain! c0 100-250", ""},
		"no lease declared":          {"Lease=;" + crashes + drain, ""},
		"no lease, a minute":         {"Lease=;" + crashes + "drain! c0 100-801", lost},
		"behind a backlog":           {crashes + "submit! c0 30 Task=b; task! c1 110-113 Task=b;" + drain, ""},
		"behind an unnamed backlog":  {"Submits=;" + crashes + "task! c1 110-113 Task=b;" + drain, ""},
		"beside a schedule":          {crashes + "task! c1 110-113 Task=b;" + drain, lost},
		"found by a later fault":     {submitted + drain + "task! c1 260-263 Task=a", lost},
		"never begins":               {"Ends=0;" + submitted + drain, lost},
		"never begins, at most once": {atMostOnce + submitted + "cut! c0 5-8;" + drain, lost},
		"dropped on its way":         {atMostOnce + submitted + "cut! c0 5-18;" + drain, mayBeLost},
		"dropped in a brief delay":   {atMostOnce + submitted + "delay! c0 19-21;" + drain, lost},
		"dropped in a long delay":    {atMostOnce + submitted + "delay! c0 19-31;" + drain, mayBeLost},
		"submitted to no server":     {submitted + "restart! c0 10-30;" + drain, ""},
		"submitted before a restart": {submitted + "restart! c0 20-30;" + drain, lost},
		"lost by the server":         {submitted + "lost-write! c0 10-30;" + drain, mayBeLost},

		"stops":           {first + "cut! c0 30-50; submit! c0 201 Task=b", stops},
		"may yet go on":   {first + "cut! c0 30-50; submit! c0 200 Task=b", ""},
		"a schedule ends": {"Submits=;" + first + "skip! c0 171", stops},
		"the load ends":   {first + "skip! c0 171", "unknown"},
		"fails":           {first + "exit! c1 30 fail", "replica-fails violation"},
	} {
		t.Run(name, func(t *testing.T) {
			p, h := parseTasks(c.script)
			v := linearizability.Check(t.Context(), p, h)
			var got []string
			for _, s := range v.Symptoms {
				grade := s.Grade.String()
				if s.Undecided {
					grade = "undecided"
				}
				got = append(got, string(s.Kind)+" "+grade)
			}
			if v.Vacuous != "" {
				got = append(got, "unknown")
			}
			if strings.Join(got, ", ") != c.want || v.Malformed != "" {
				t.Errorf("got %q %s, want %q", got, v.Malformed, c.want)
			}
		})
	}
}

// parseTasks returns the history of three replicas. The script may begin with a field of history.TaskProfile.
func parseTasks(script string) (history.Params, history.Events) {
	const unit = 100 * time.Millisecond
	tasks := history.TaskProfile{Ends: true, Loaded: true, Submits: "(.+)"}
	if field, rest, _ := strings.Cut(script, ";"); field == "Ends=0" || field == "Submits=" {
		historytest.SetField(field, &tasks)
		script = rest
	}
	p, h := historytest.Parse("Clients=3 Lease=renewed Delivery=at-least-once; start! c0 1; start! c1 1; start! c2 1;" + script)
	p.TTL = 10 * unit
	p.Profile = &history.Profile{Takeover: history.Duration(p.TTL), Work: history.Work{Every: history.Duration(5 * unit), Tasks: tasks}}
	for i := range h {
		h[i].At *= int64(unit)
	}
	for i, s := range p.Stalls {
		p.Stalls[i] = history.Stall{From: s.From * unit, To: s.To * unit}
	}
	return p, h
}
