package linearizability_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/linearizability"
)

// Times are in tenths of a second, as in TestTasks.
func TestSlowAndFailingTasks(t *testing.T) {
	const (
		timed      = "Timed;"
		slow       = "request! c0 19 Task=a Claims; task! c0 20-70 Task=a Slow; slow! c0 20-70;"
		timesOut   = "task! c0 20-40 info Task=a Slow; slow! c0 20-40;"
		fails      = "task! c0 20-23 fail Task=a;"
		beside     = "request! c1 49 Task=a Claims; task! c1 50-53 Task=a;"
		afterwards = "request! c1 79 Task=a Claims; task! c1 80-83 Task=a;"
		ack        = "request! c0 71 Task=a Acknowledges;"
		sigterm    = "terminate! c0 21-21;"
		drain      = "drain! c0 100-260;"
		declared   = "LongestTask=4000000000;"

		twice, mayRepeat = "ran-twice violation", "ran-twice limitation"
	)
	checkTasks(t, map[string]taskCase{
		"slow, and once":            {timed + slow + ack + drain, ""},
		"outlasts its lease":        {timed + slow + beside, mayRepeat},
		"outlasts it, at most once": {timed + "Delivery=at-most-once;" + slow + beside, mayRepeat},
		"as slow as declared":       {timed + declared + slow + beside, twice},
		"slower than declared":      {timed + "LongestTask=2000000000;" + slow + beside, mayRepeat},
		"as declared, in a deploy":  {timed + declared + slow + sigterm + beside, twice},
		"a race as it begins":       {timed + slow + "request! c1 20 Task=a Claims; task! c1 21-24 Task=a", twice},
		"two more beside it":        {timed + slow + beside + "task! c2 51-54 Task=a", twice + ", " + mayRepeat},
		"a stall costs the lease":   {timed + slow + "stall c-1 30-49;" + beside, "ran-twice undecided"},
		"a stall, as declared":      {timed + declared + slow + "stall c-1 30-49;" + beside, "ran-twice undecided"},
		"prolonged by a stall":      {timed + "LongestTask=2900000000;" + slow + "stall c-1 30-32;" + beside, twice},
		"a bystander's task":        {timed + slow + "request! c1 29 Task=b Claims; task! c1 30-33 Task=b; task! c2 50-53 Task=b", twice},
		"a race of another thread":  {timed + slow + "request! c0 49 Task=b Claims; task! c0 50-53 Task=b; task! c1 50-53 Task=b", twice},
		"a task that waits behind":  {timed + slow + "request! c0 19 Task=b Claims; task! c1 50-53 Task=b; task! c0 71-74 Task=b", mayRepeat},
		"a task from before": {
			timed + slow + "request! c0 14 Task=b Claims; task! c0 15-18 Task=b; request! c0 19 Task=b Acknowledges; task! c1 50-53 Task=b", twice,
		},

		"claimed after the ack":    {timed + slow + ack + afterwards, twice},
		"claimed before the ack":   {timed + slow + ack + "request! c1 69 Task=a Claims; task! c1 72-75 Task=a", mayRepeat},
		"the ack came too late":    {timed + slow + afterwards, mayRepeat},
		"an unseen claim":          {timed + slow + ack + "task! c1 80-83 Task=a", mayRepeat},
		"requeued after the ack":   {timed + slow + ack + "late! c1 69-72; task! c1 80-83 Task=a", twice},
		"claimed during the delay": {timed + slow + ack + "late! c1 69-72; request! c2 70 Task=a Claims; task! c2 73-76 Task=a", mayRepeat},
		"a failed batch":           {timed + "task! c0 16-19 Task=b;" + fails + "task-error! c0 22-22; task! c1 50-53 Task=b", mayRepeat},
		"acknowledged before a failure": {
			timed + "task! c0 16-19 Task=b; request! c0 19 Task=b Acknowledges;" + fails + "task-error! c0 22-22; task! c1 50-53 Task=b", twice,
		},
		"exits before its ack":     {timed + declared + slow + sigterm + "exit! c0 71;" + afterwards, mayRepeat},
		"fails, and is retried":    {timed + "Delivery=at-most-once;" + fails + afterwards + drain, ""},
		"fails, and is dropped":    {timed + fails + drain, ""},
		"fails, and is run twice":  {timed + fails + "task-error! c0 22-22;" + beside + "task! c2 51-54 Task=a", twice},
		"times out, and is rerun":  {timed + declared + timesOut + beside + drain, ""},
		"times out, and dropped":   {timed + timesOut + drain, ""},
		"nothing after a failure":  {timed + fails + "drain! c0 30-31; submit! c0 200 Task=b", "takes-no-tasks violation"},
		"broken off by a crash":    {timed + "Delivery=at-most-once; task! c0 20-21 info Task=a; exit! c0 21 info;" + beside, twice},
		"broken off, acknowledged": {timed + "task! c0 20-23 info Task=a; request! c0 23 Task=a Acknowledges;" + drain, "task-lost violation"},
		"canceled in a deploy":     {timed + timesOut + sigterm + "task! c1 50-80 Task=b Slow; slow! c1 50-80;" + drain, "task-lost violation"},
		"times out in a deploy":    {timed + timesOut + sigterm + "task! c1 50-70 info Task=b Slow; slow! c1 50-70;" + drain, ""},
	})
}

func TestExclusiveJob(t *testing.T) {
	const (
		printed, timed = "Exclusive;", "Timed; Exclusive;"
		first          = "request! c0 19 Task=a Claims; task! c0 20-60 Task=a;"
		slow           = "request! c0 19 Task=a Claims; task! c0 20-60 Task=a Slow; slow! c0 20-60;"
		second         = "request! c1 49 Task=b Claims; task! c1 50-53 Task=b;"

		overlaps, mayOverlap = "overlap violation", "overlap limitation"
	)
	checkTasks(t, map[string]taskCase{
		"in turn":                {printed + "task! c0 20-23 Task=a; task! c1 23-26 Task=b", ""},
		"not declared":           {first + second, ""},
		"overlap":                {printed + first + second, overlaps},
		"in one replica":         {printed + first + "task! c0 50-53 Task=b", overlaps},
		"after a crash":          {printed + "task! c0 20- Task=a; exit! c0 21 info; task! c1 21-24 Task=b", ""},
		"no end is printed":      {printed + "task! c0 20- Task=a;" + second, ""},
		"the call never ends":    {timed + "task! c0 20- Task=a;" + second, overlaps},
		"after a failure":        {timed + "task! c0 20-23 fail Task=a;" + second, ""},
		"slow":                   {timed + slow + second, mayOverlap},
		"as slow as declared":    {timed + "LongestTask=4000000000;" + slow + second, overlaps},
		"slow, without any lock": {timed + slow + "task! c1 22-25 Task=b", overlaps},
		"cut off":                {printed + first + "cut! c0 21-55;" + second, mayOverlap},
		"paused with the lock":   {printed + first + "request! c1 2 Task=b Claims; pause! c1 3-49; task! c1 50-53 Task=b", mayOverlap},
		"a bystander is cut off": {printed + first + "cut! c2 21-55;" + second, overlaps},
		"released at SIGTERM":    {printed + first + "terminate! c0 21-21;" + second, overlaps},
		"a wrong clock":          {printed + first + "skew! c1 5-70;" + second, overlaps},
		"a stall":                {printed + first + "stall c-1 25-49;" + second, "overlap undecided"},
		"a lost write":           {printed + first + "lost-write! c0 15-45;" + second, mayOverlap},
		"a skipped period":       {printed + first + "submit! c0 30 Task=b; drain! c0 100-260;", ""},
		"the same task":          {printed + first + "terminate! c0 21-21; task! c1 50-53 Task=a", overlaps + ", ran-twice limitation"},
	})
}

func TestOverrunSaysHowLongATaskMayTake(t *testing.T) {
	p, h := parseTasks("Timed; task! c0 20-70 Task=a Slow; slow! c0 20-70; task! c1 50-53 Task=a")
	if s := linearizability.Check(t.Context(), p, h).Symptoms; len(s) != 1 || s[0].Overrun != 3*time.Second {
		t.Errorf("got %+v, want an overrun of 3s", s)
	}
}
