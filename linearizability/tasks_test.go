package linearizability_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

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
		claimed       = "request! c0 19 Task=a Claims;"
		acknowledged  = "request! c0 23 Task=a Acknowledges;"
		redelivered   = "request! c0 30 Task=a Claims;"
		shown         = "request! c2 2 Task=z Claims; task! c2 3-6 Task=z; request! c2 7 Task=z Acknowledges;"
		abandons      = claimed + "task! c0 20- Task=a; terminate! c0 21-21;" + acknowledged
		together      = "task! c0 23-26 Task=a; task! c1 23-26 Task=a;"
		atMostOnce    = "Delivery=at-most-once;"

		twice, mayRepeat = "ran-twice violation", "ran-twice limitation"
		lost, mayBeLost  = "task-lost violation", "task-lost limitation"
		stops            = "takes-no-tasks violation"
		stalls, suspect  = "ran-twice undecided", "ran-twice suspect"
	)
	checkTasks(t, map[string]taskCase{
		"turns":                     {first + "task! c1 21-24 Task=b;" + drain, ""},
		"twice":                     {first + second, twice},
		"twice in one replica":      {first + "task! c0 60-63 Task=a", twice},
		"submitted twice":           {submitted + "submit! c0 59 Task=a;" + first + second, ""},
		"again after a crash":       {crashes + second, mayRepeat},
		"again, at most once":       {atMostOnce + crashes + second, twice},
		"two more after one crash":  {crashes + second + "task! c2 61-64 Task=a", twice + ", " + mayRepeat},
		"cut before the ack":        {first + "cut! c0 33-50;" + second, mayRepeat},
		"cut long after the task":   {first + "cut! c0 124-150; task! c1 160-163 Task=a", twice},
		"crash long after the task": {first + "exit! c0 124 info; task! c1 160-163 Task=a", twice},
		"cut long before the task":  {first + acknowledged + "cut! c0 5-9;" + second, twice},
		"fetched before the cut":    {"submit! c0 4 Task=a;" + first + acknowledged + "cut! c0 5-9;" + second, mayRepeat},
		"cut of a bystander":        {first + "cut! c2 21-50;" + second, twice},
		"cut after the second run":  {first + second + "cut! c1 61-70", twice},
		"paused after the claim":    {first + "pause! c1 5-59;" + second, mayRepeat},
		"works while cut off":       {first + "cut! c1 5-70;" + second, twice},
		"works as the cut ends":     {first + "cut! c1 5-61; request! c1 10 Task=a Claims;" + second, mayRepeat},
		"a brief delay":             {first + "delay! c0 17-19;" + second, twice},
		"a long delay":              {first + "delay! c0 5-19;" + second, mayRepeat},
		"a wrong clock":             {first + "skew! c1 5-70;" + second, twice},
		"a new process steals":      {first + "terminate! c1 55-59; exit! c1 56; start! c1 58;" + second, twice},
		"a job exits":               {first + "exit! c0 24;" + second, twice},
		"a lost write":              {atMostOnce + first + "lost-write! c0 15-50;" + second, mayRepeat},
		"an earlier lost write":     {claimed + first + acknowledged + "lost-write! c0 5-9;" + second, twice},
		"a stall":                   {first + "stall c-1 21-40;" + second, "ran-twice undecided"},
		"no ends":                   {"Ends=0; task! c0 20- Task=a; cut! c0 40-50; task! c1 60- Task=a;" + drain, mayRepeat},

		"crash before an unseen ack":  {first + "exit! c0 34 info;" + second, mayRepeat},
		"crash after the ack":         {first + acknowledged + "exit! c0 25 info;" + second, twice},
		"crash before a late ack":     {"task! c1 5-8 Task=b; request! c1 9 Task=b Acknowledges;" + first + "exit! c0 200 info; task! c1 210-213 Task=a", mayRepeat},
		"cut before the claim":        {"submit! c0 4 Task=a; cut! c0 5-15;" + claimed + first + acknowledged + second, twice},
		"cut after an early claim":    {"request! c0 2 Task=a Claims; cut! c0 3-8;" + first + acknowledged + second, mayRepeat},
		"ack on a broken connection":  {"cut! c0 5-15;" + claimed + first + second, mayRepeat},
		"claims a task that has run":  {first + "request! c1 40 Task=a Claims; pause! c1 41-59;" + second, twice},
		"one reset, two repetitions":  {first + "reset! c0 23-23; task! c0 24-27 Task=a;" + second, twice + ", " + mayRepeat},
		"two faults, two repetitions": {first + "cut! c0 23-23; task! c0 24- Task=a; exit! c0 25 info;" + second, mayRepeat},
		"a crash while requeuing":     {crashes + "request! c2 40 Task=a Claims; exit! c2 40 info;" + second + "task! c1 64-67 Task=a", mayRepeat},
		"a race to requeue":           {crashes + "request! c2 58 Task=a Claims; late! c2 58-60;" + second + "task! c2 61-64 Task=a", twice + ", " + mayRepeat},
		"a long delay in requeuing":   {crashes + "request! c2 40 Task=a Claims; late! c2 40-60;" + second + "task! c2 61-64 Task=a", mayRepeat},
		"an outage hits two replicas": {first + "outage! c0 23-40; task! c1 41-44 Task=a; task! c2 60-63 Task=a", mayRepeat},
		"an earlier stall":            {"stall c-1 5-14;" + first + "task! c1 20-23 Task=a", twice},
		"a stall within one lease":    {first + claimed + "stall c-1 21-30; task! c1 22-25 Task=a", twice},
		"a stall just after a claim":  {claimed + "stall c-1 19-23; request! c1 23 Task=a Claims;" + together, suspect},
		"a stall after the ack":       {first + acknowledged + "stall c-1 25-50;" + second, twice},
		"a stall before the line":     {"stall c-1 2-20;" + first + "task! c1 21-24 Task=a", "ran-twice undecided"},
		"a stall after a prefetch":    {"request! c1 5 Task=a Claims; stall c-1 6-19;" + claimed + first + second, "ran-twice undecided"},
		"a stall explains one":        {first + "stall c-1 21-40;" + second + "task! c2 60-63 Task=a", twice},

		"a stall of half a lease":   {claimed + "task! c0 20-27 Task=a; stall c-1 21-26; task! c1 26-29 Task=a", suspect},
		"a stall, far below --ttl":  {"TTL=120;" + claimed + "task! c0 20-52 Task=a; stall c-1 21-51; task! c1 51-54 Task=a", stalls},
		"shorter than a takeover":   {"TTL=120;" + claimed + "task! c0 20-29 Task=a; stall c-1 20-28; task! c1 28-31 Task=a", suspect},
		"acked soon after a stall":  {claimed + "task! c0 20-26 Task=a; stall c-1 21-25; request! c0 26 Task=a Acknowledges;" + second, suspect},
		"a long and a short stall":  {first + "stall c-1 21-40;" + second + "request! c0 79 Task=b Claims; task! c0 80-87 Task=b; stall c-1 81-86; task! c1 86-89 Task=b", suspect},
		"a stall during the ack":    {claimed + "task! c0 20-21 Task=a; request! c0 21 Task=a Acknowledges; stall c-1 21-59;" + second, stalls},
		"the server stalls at work": {claimed + "task! c0 20-70 Task=a; stall! c0 21-59;" + second, stalls},
		"the server stalls a claim": {"stall! c0 5-19;" + claimed + first + "task! c1 21-24 Task=a", stalls},
		"an earlier server stall":   {"stall! c0 2-15;" + claimed + first + "task! c1 21-24 Task=a", twice},

		"a stall in a long possession": {claimed + "stall c-1 19-26; task! c0 27-30 Task=a; task! c1 32-35 Task=a", suspect},
		"a race on a busy host":        {"stall c-1 2-40; task! c2 9-16 Task=b;" + claimed + together, suspect},
		"a race long after a stop":     {"stall c-1 2-40; task! c2 14-16 Task=b;" + claimed + together, suspect},
		"a stop on a busy host":        {"stall c-1 2-50;" + claimed + "task! c0 20-41 Task=a; task! c1 41-44 Task=a", stalls},
		"a stall moves the claim":      {"cut! c0 5-12; stall c-1 12-19; task! c2 15-17 Task=b;" + claimed + first + acknowledged + second, stalls},

		"reset as a partition heals": {claimed + "task! c0 20-23 Task=a; cut! c0 20-21; task! c1 21-24 Task=a", mayRepeat},
		"claim lost in a partition":  {"cut! c0 5-22; request! c0 20 Task=a Claims; request! c0 22 Task=a Claims; request! c1 22 Task=a Claims; task! c1 22-25 Task=a; task! c0 23-26 Task=a", mayRepeat},
		"session ends in a pause":    {"pause! c0 5-30;" + claimed + "request! c1 20 Task=a Claims; task! c1 20-23 Task=a; task! c0 30-33 Task=a", mayRepeat},
		"a race early in a pause":    {"pause! c0 18-30;" + claimed + "request! c1 20 Task=a Claims; task! c1 20-23 Task=a; task! c0 30-33 Task=a", twice},

		"a race after an outage":   {"outage! c0 10-15;" + claimed + first + "request! c1 19 Task=a Claims; task! c1 20-23 Task=a", twice},
		"a race before a pause":    {claimed + "task! c0 20- Task=a; pause! c0 20-50; task! c1 21-24 Task=a", twice},
		"a race before a cut":      {claimed + "task! c0 20-23 Task=a; cut! c0 20-50; task! c1 21-24 Task=a", twice},
		"a restart frees the task": {claimed + "task! c0 20-23 Task=a; restart! c0 20-21; task! c1 21-24 Task=a", mayRepeat},
		"gives up after an outage": {"outage! c0 10-15;" + claimed + "task! c0 20- Task=a; task! c1 21-24 Task=a", mayRepeat},
		"paused during the ack":    {"request! c0 20 Task=a Claims; task! c0 20-20 Task=a; request! c0 20 Task=a Acknowledges; pause! c0 20-50;" + second, mayRepeat},

		"redelivered in a pause":   {claimed + first + "pause! c0 23-70;" + redelivered + second + "task! c0 71-74 Task=a", mayRepeat},
		"redelivered twice":        {claimed + first + "pause! c0 23-70;" + redelivered + "request! c0 40 Task=a Claims;" + second + "task! c0 71-74 Task=a; task! c0 75-78 Task=a", mayRepeat},
		"one redelivery, two more": {claimed + first + "pause! c0 23-70;" + redelivered + second + "task! c0 71-74 Task=a; task! c2 75-78 Task=a", twice + ", " + mayRepeat},
		"first given in a pause":   {"pause! c0 23-70;" + redelivered + second + "task! c0 71-74 Task=a; task! c2 75-78 Task=a", twice + ", " + mayRepeat},
		"retried during a delay":   {claimed + first + "delay! c0 23-70;" + redelivered + "task! c0 31-34 Task=a;" + second, mayRepeat},

		"ack lost long after a cut":    {shown + "cut! c0 2-3; request! c0 199 Task=a Claims; task! c0 200-203 Task=a; task! c1 260-263 Task=a", mayRepeat},
		"ack late long after a cut":    {"cut! c0 2-3;" + claimed + first + "request! c0 55 Task=a Acknowledges;" + second, mayRepeat},
		"ack lost on two connections":  {shown + "cut! c0 2-3;" + claimed + first + "request! c0 39 Task=a Claims; task! c0 40-43 Task=a;" + second, mayRepeat},
		"ack missing without a fault":  {shown + "cut! c1 2-3;" + claimed + first + second, twice},
		"ack missing after a pause":    {shown + "pause! c0 2-9;" + claimed + first + second, twice},
		"ack missing in a new process": {shown + "cut! c0 2-3; exit! c0 4 fail; start! c0 5;" + claimed + first + second, twice},
		"lease lapses after a cut":     {shown + "cut! c0 2-3;" + claimed + "task! c0 20-70 Task=a;" + second, twice},
		"ran first while cut off":      {"cut! c0 2-50;" + first + second, twice},
		"a large pool recovers":        {shown + "cut! c0 2-3;" + repeated(30, 10) + "task! c0 320-323 Task=b; request! c0 323 Task=b Acknowledges", mayRepeat},
		"never acknowledges again":     {shown + "cut! c0 2-3;" + repeated(30, 10), twice},
		"may yet acknowledge":          {shown + "cut! c0 2-3;" + repeated(30, 4), mayRepeat},
		"seldom has a task":            {shown + "cut! c0 2-3;" + repeated(4, 100), mayRepeat},

		"fails at a redelivered task": {"terminate! c0 21-21;" + crashes + "task! c1 40-43 Task=a; exit! c1 43 fail; task! c2 60-63 Task=a", twice + ", " + mayRepeat},
		"exits after a fault":         {"pause! c0 2-9;" + claimed + "task! c0 20- Task=a; exit! c0 21 fail;" + second, mayRepeat},
		"fails, at most once":         {atMostOnce + "cut! c1 2-3; task! c0 20- Task=a; exit! c0 21 fail;" + drain, lost},

		"only the end is missing":    {shown + claimed + "task! c0 20- Task=a;" + acknowledged + drain, ""},
		"acknowledges, then works":   {shown + claimed + "request! c0 19 Task=a Acknowledges;" + submitted + crashes + drain, lost},
		"acknowledges as it begins":  {shown + submitted + "task! c0 20- Task=a; request! c0 20 Task=a Acknowledges; exit! c0 21 info;" + drain, lost},
		"gives up on SIGTERM":        {shown + abandons + "exit! c0 24;" + drain, lost},
		"finishes after SIGTERM":     {shown + claimed + first + "terminate! c0 23-23;" + acknowledged + "exit! c0 24;" + drain, ""},
		"is silent after SIGTERM":    {shown + abandons + "exit! c0 24 info;" + drain, ""},
		"fails to acknowledge":       {shown + "task! c0 20- Task=a; request! c0 23 Task=a Acknowledges NotApplied;" + drain, lost},
		"another acknowledges":       {shown + crashes + "request! c1 30 Task=a Claims; request! c1 40 Task=a Acknowledges; exit! c1 41 info;" + drain, lost},
		"an orphan works in silence": {shown + "kill-main! c0 10-10;" + submitted + claimed + acknowledged + drain, ""},
		"acknowledges unrun":         {shown + "terminate! c0 20-20;" + submitted + claimed + acknowledged + "exit! c0 24;" + drain, lost},
		"skips one, and is killed":   {shown + submitted + claimed + acknowledged + "task! c0 30-33 Task=b; exit! c0 40 info;" + drain, lost},
		"lost in the last drain":     {"drain! c0 5-6;" + submitted + drain, lost},
		"lost after the drain":       {"drain! c0 5-6;" + submitted + "submit! c0 199 Task=b; task! c1 200-203 Task=b", lost},
		"still due after the drain":  {"drain! c0 5-6;" + submitted + "submit! c0 99 Task=b; task! c1 100-103 Task=b", ""},
		"unclaimed in a pause":       {atMostOnce + shown + submitted + "pause! c1 20-40;" + drain, lost},
		"unclaimed in a cut":         {atMostOnce + shown + submitted + "cut! c1 19-40;" + drain, mayBeLost},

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
		"gone long before a pause":   {atMostOnce + submitted + "pause! c1 60-70;" + drain, lost},
		"paused at its turn":         {atMostOnce + "submit! c0 18 Task=b;" + submitted + "task! c0 58-59 Task=b; pause! c1 60-70;" + drain, mayBeLost},
		"dropped by its holder":      {atMostOnce + submitted + claimed + "exit! c0 90 info;" + drain, mayBeLost},
		"a bystander crashes":        {atMostOnce + submitted + claimed + "exit! c1 20 info;" + drain, lost},
		"submitted to no server":     {submitted + "restart! c0 10-30;" + drain, ""},
		"submitted before a restart": {submitted + "restart! c0 20-30;" + drain, lost},
		"lost by the server":         {submitted + "lost-write! c0 10-30;" + drain, mayBeLost},

		"stops, half-open":           {first + "half-open! c0 30-30; submit! c0 201 Task=b", "takes-no-tasks warning"},
		"stops in a new process":     {first + "half-open! c0 30-30; exit! c0 35 fail; start! c0 36; task! c0 40-43 Task=b; submit! c0 201 Task=c", stops},
		"held up, half-open":         {submitted + "half-open! c0 19-19;" + drain, "task-lost warning"},
		"late ack, half-open":        {"half-open! c0 2-2;" + claimed + first + second, mayRepeat},
		"two half-open connections":  {"half-open! c0 2-2;" + first + "task! c0 40-43 Task=a;" + second, mayRepeat},
		"half-open in a bystander":   {"half-open! c2 2-2;" + first + second, twice},
		"half-open before a restart": {"start! c0 1; half-open! c0 2-2; exit! c0 3 fail; start! c0 4;" + first + second, twice},

		"a race, half-open":          {"half-open! c0 2-2;" + claimed + first + "task! c1 21-24 Task=a", twice},
		"acknowledged, half-open":    {"half-open! c0 2-2; request! c0 20 Task=a Claims; task! c0 20-20 Task=a; request! c0 20 Task=a Acknowledges;" + second, twice},
		"every dead connection":      {"half-open! c0 2-2;" + repeated(8, 30), mayRepeat},
		"never recovers, half-open":  {shown + "half-open! c0 2-2;" + repeated(30, 10), twice},
		"hangs in a task, half-open": {"half-open! c0 2-2; task! c0 20- Task=a; task! c1 30-33 Task=b;" + drain, "task-lost warning"},
		"lost after the recovery":    {"half-open! c0 2-2; task! c0 20- Task=a; task! c0 30-33 Task=b;" + drain, lost},
		"dropped on each connection": {atMostOnce + "half-open! c0 2-2;" + dropped(6) + drain, mayBeLost},
		"lost by a bystander":        {"half-open! c2 2-2; task! c0 20- Task=a;" + drain, lost},

		"stops":           {first + "cut! c0 30-50; submit! c0 201 Task=b", stops},
		"never finishes":  {first + "cut! c0 30-50; submit! c0 59 Task=b; task! c0 60- Task=b; submit! c0 201 Task=c", stops},
		"never says so":   {"Ends=0; cut! c0 30-50; submit! c0 59 Task=b; task! c0 60- Task=b; submit! c0 201 Task=c", ""},
		"may yet go on":   {first + "cut! c0 30-50; submit! c0 200 Task=b", ""},
		"a schedule ends": {"Submits=;" + first + "skip! c0 171", stops},
		"the load ends":   {first + "skip! c0 171", "unknown"},
		"fails":           {first + "exit! c1 30 fail", "replica-fails violation"},
	})
}

// The run that measures the takeover waits for over a minute only for what the user has not declared.
func TestDeclaredTTLLimitsTheWaitForAnInterruptedTask(t *testing.T) {
	const (
		interrupted = "task! c0 20- Task=a; terminate! c0 21-21; exit! c0 21 info;"
		waiting     = "submit! c0 19 Task=a; task! c1 20-23 Task=b;"
	)
	for name, c := range map[string]struct {
		script   string
		declared bool
		lost     int
	}{
		"overdue":         {interrupted + "drain! c0 100-260", true, 1},
		"not yet overdue": {interrupted + "drain! c0 100-240", true, 0},
		"no ttl":          {interrupted + "drain! c0 100-700", false, 0},
		"never begun":     {waiting + "terminate! c0 30-30; exit! c0 30 info; drain! c0 100-700", true, 0},
		"without a fault": {waiting + "drain! c0 100-260", true, 1},
	} {
		p, h := parseTasks(c.script)
		p.Profile.Takeover = 0
		if !c.declared {
			p.Contract.Lease = ""
		}
		if v := linearizability.Check(t.Context(), p, h); len(v.Symptoms) != c.lost || v.Malformed != "" {
			t.Errorf("%s: got %v %s, want %d lost tasks", name, v.Symptoms, v.Malformed, c.lost)
		}
	}
}

// A taskCase is a script for parseTasks, and the kinds and grades of its symptoms.
type taskCase struct{ script, want string }

func checkTasks(t *testing.T, cases map[string]taskCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			p, h := parseTasks(c.script)
			v := linearizability.Check(t.Context(), p, h)
			var got []string
			for _, s := range v.Symptoms {
				grade := s.Grade.String()
				if s.Undecided {
					grade = "undecided"
				}
				if s.Suspect {
					grade = "suspect"
				}
				got = append(got, string(s.Kind)+" "+grade)
			}
			if v.Vacuous != "" && v.Vacuous != "no replica ever worked" { // some cases have only a submission
				got = append(got, "unknown")
			}
			if strings.Join(got, ", ") != c.want || v.Malformed != "" {
				t.Errorf("got %q %s, want %q", got, v.Malformed, c.want)
			}
		})
	}
}

// A repetition that no stall can explain counts at first sight, so it must not be marked as a matter
// of timing.
func TestTaskRepeatedWithinOneLeaseIsCertain(t *testing.T) {
	const crashed = "task! c0 20- Task=a; exit! c0 21 info;"
	for script, timing := range map[string]bool{
		"stall c-1 5-14; task! c0 20-23 Task=a; task! c1 20-23 Task=a":               false,
		"request! c0 19 Task=a Claims; task! c0 20-23 Task=a; task! c1 22-25 Task=a": false,
		"task! c0 20-23 Task=a; task! c1 21-24 Task=a":                               false,
		crashed + "task! c1 40-43 Task=a; task! c2 40-43 Task=a":                     false,
		"request! c0 19 Task=a Claims; task! c0 20-43 Task=a; task! c1 30-53 Task=a": true,
	} {
		p, h := parseTasks(script)
		symptoms := linearizability.Check(t.Context(), p, h).Symptoms
		if len(symptoms) == 0 || !symptoms[0].Violates() || symptoms[0].Timing != timing {
			t.Errorf("%s: got %+v, want a violation with Timing=%v", script, symptoms, timing)
		}
	}
}

func TestTaskFindingSaysWhatItAssumed(t *testing.T) {
	const (
		repeated = "task! c0 20-23 Task=a; exit! c0 40 info; task! c1 60-63 Task=a;"
		requests = "request! c0 19 Task=a Claims; request! c1 59 Task=a Claims; request! c1 64 Task=a Acknowledges"
	)
	for script, want := range map[string]int{repeated: 2, repeated + requests: 0} {
		p, h := parseTasks(script)
		detail := linearizability.Check(t.Context(), p, h).Symptoms[0].Detail
		if strings.Count(detail, "assumed") != want {
			t.Errorf("%s: got %q, want %d assumptions", script, detail, want)
		}
	}
}

func TestRepeatedTaskCitesItsAcknowledgment(t *testing.T) {
	for flags, want := range map[string]string{"Acknowledges": "had acknowledged", "Acknowledges NotApplied": "failed to acknowledge"} {
		p, h := parseTasks("task! c0 20-23 Task=a; request! c0 23 Task=a " + flags + "; task! c1 60-63 Task=a")
		s := linearizability.Check(t.Context(), p, h).Symptoms[0]
		if !strings.Contains(s.Detail, want) || !slices.ContainsFunc(s.Events, func(i int) bool { return h[i].Acknowledges }) {
			t.Errorf("%s: got %q with the events %v", flags, s.Detail, s.Events)
		}
	}
}

func TestEarlierStallChangesNoVerdictOnTask(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		// The task is submitted at 100. The stall ends before any claim can have been under way, which
		// for an unseen claim is a third of a lease before the run.
		script := "Delivery=" + rapid.SampledFrom([]string{"at-least-once", "at-most-once"}).Draw(r, "delivery") + "; submit! c0 100 Task=a;"
		for client := range rapid.SampledFrom([]int{2, 3, 1, 0}).Draw(r, "runs") {
			claim := rapid.IntRange(100, 140).Draw(r, "claim")
			begin := claim + rapid.IntRange(0, 12).Draw(r, "wait")
			end := begin + rapid.IntRange(0, 12).Draw(r, "length")
			script += fmt.Sprintf("task! c%d %d-%d Task=a;", client, begin, end)
			if rapid.Bool().Draw(r, "requests") {
				script += fmt.Sprintf("request! c%d %d Task=a Claims; request! c%[1]d %[3]d Task=a Acknowledges;", client, claim, end+1)
			}
		}
		for _, name := range rapid.SliceOfN(rapid.SampledFrom([]string{"cut! c0", "pause! c1", "delay! c2", "stall c-1"}), 0, 1).Draw(r, "later") {
			from := rapid.IntRange(101, 150).Draw(r, "from")
			script += fmt.Sprintf("%s %d-%d;", name, from, from+rapid.IntRange(1, 20).Draw(r, "duration"))
		}
		script += "drain! c0 200-400;"
		end := 96 - rapid.IntRange(0, 20).Draw(r, "gap after the stall")
		stall := fmt.Sprintf("stall c-1 %d-%d;", end-rapid.IntRange(3, 25).Draw(r, "length of the stall"), end)
		judge := func(script string) (grades []string) {
			p, h := parseTasks(script)
			v := linearizability.Check(t.Context(), p, h)
			if v.Malformed != "" {
				r.Fatal(v.Malformed)
			}
			for _, s := range v.Symptoms {
				grades = append(grades, fmt.Sprint(s.Kind, s.Grade, s.Undecided, s.Timing))
			}
			return grades
		}
		if with, without := judge(stall+script), judge(script); !slices.Equal(with, without) {
			r.Fatalf("%s: got %q after %s and %q without it", script, with, stall, without)
		}
	})
}

// repeated returns a script in which c0 runs n tasks at the given interval, and c1 repeats each of them
// two seconds later.
func repeated(n, interval int) (script string) {
	for i := range n {
		at := 20 + i*interval
		script += fmt.Sprintf("task! c0 %d-%d Task=t%d; task! c1 %d-%d Task=t%[3]d;", at, at+3, i, at+20, at+23)
	}
	return script
}

// dropped returns a script in which c0 leaves n tasks unfinished, and finishes another task after each.
func dropped(n int) (script string) {
	for i := range n {
		at := 20 + i*10
		script += fmt.Sprintf("task! c0 %d- Task=t%d; task! c0 %d-%d Task=u%[2]d;", at, i, at+4, at+7)
	}
	return script
}

// parseTasks returns the history of three replicas. The script may begin with a field of history.TaskProfile.
func parseTasks(script string) (history.Params, history.Events) {
	const unit = 100 * time.Millisecond
	tasks := history.TaskProfile{Ends: true, Loaded: true, Submits: "(.+)"}
	if field, rest, _ := strings.Cut(script, ";"); field == "Ends=0" || field == "Submits=" || field == "Timed" || strings.HasPrefix(field, "Total=") {
		historytest.SetField(field, &tasks)
		script = rest
	}
	if tasks.Timed {
		tasks.Length = history.Duration(3 * unit)
	}
	p, h := historytest.Parse("Clients=3 Lease=renewed Delivery=at-least-once; start! c0 1; start! c1 1; start! c2 1;" + script)
	p.TTL = cmp.Or(p.TTL, 10) * unit
	p.Profile = &history.Profile{Takeover: history.Duration(10 * unit), Work: history.Work{Every: history.Duration(5 * unit), Tasks: tasks}}
	for i := range h {
		h[i].At *= int64(unit)
	}
	for i, s := range p.Stalls {
		p.Stalls[i] = history.Stall{From: s.From * unit, To: s.To * unit}
	}
	return p, h
}
