package linearizability_test

import "testing"

// Times are in tenths of a second. The lease is 20, so a delay of 5 can end it.
func TestJobs(t *testing.T) {
	const (
		job           = "Total=1; TTL=20;"
		first, second = "request! c0 18; task! c0 20-23 Task=a;", "request! c1 24; task! c1 25-28 Task=a;"
		late          = "request! c1 44; task! c1 45-48 Task=a;"
		long          = "request! c0 18; task! c0 20-50 Task=a;"
		crashes       = "task! c0 20- Task=a; exit! c0 21 info;"
		succeeds      = "exit! c2 59 info; start! c2 60; exit! c2 61;"
		ends          = "start! c2 400"
		twice, may    = "ran-twice violation", "ran-twice limitation"
	)
	checkTasks(t, map[string]taskCase{
		"once":                                   {job + first + succeeds + ends, ""},
		"twice":                                  {job + first + second, twice},
		"resumed after a crash":                  {job + crashes + second, ""},
		"resumed, at most once":                  {job + "Delivery=at-most-once;" + crashes + second, twice},
		"resumed by two":                         {job + crashes + second + "task! c2 26-29 Task=a", twice},
		"a crash before the record":              {job + first + "exit! c0 24 info;" + second, may},
		"a brief delay of the record":            {job + first + "late! c0 24-26; request! c0 26;" + second, twice},
		"a delay that can end the lease":         {job + first + "late! c0 24-46;" + late, may},
		"a stall makes the delay long":           {job + first + "late! c0 24-31; stall c-1 25-29; task! c1 30-33 Task=a", "ran-twice undecided"},
		"no delay ends a permanent lease":        {job + "Lease=permanent;" + first + "late! c0 24-46;" + late, twice},
		"it gives up on the record":              {job + first + "late! c0 23-26; request! c0 24;" + second, may},
		"the record is lost":                     {job + first + "reset! c0 24-24;" + second, may},
		"a fault of a bystander":                 {job + first + "cut! c2 21-40;" + second, twice},
		"an error after the job was done":        {job + first + "reset! c1 24-24;" + second, twice},
		"it has read before a brief delay":       {job + "late! c1 19-24;" + first + second, twice},
		"it may have had the lock before":        {job + "pause! c1 5-24;" + first + second, may},
		"it works while cut off from the start":  {job + "cut! c1 0-40;" + first + second, twice},
		"it works on after SIGTERM":              {job + long + "terminate! c0 21-21;" + second, twice},
		"it stops after SIGTERM":                 {job + first + "terminate! c0 21-21;" + second, may},
		"it outlasts its lease":                  {job + long + late, twice},
		"it outlasts a fixed lease":              {job + "Lease=fixed;" + long + late, may},
		"a fixed lease was given up in time":     {job + "Lease=fixed;" + first + "exit! c0 24;" + late, twice},
		"a fixed lease is taken early":           {job + "Lease=fixed;" + long + second, twice},
		"a stall outlasts the lease":             {job + long + "stall c-1 21-44;" + late, "ran-twice undecided"},
		"no stall ends a permanent lease":        {job + "Lease=permanent;" + long + "stall c-1 21-44;" + late, twice},
		"a stall within the lease":               {job + first + "stall c-1 20-24;" + second, twice},
		"a wrong clock":                          {job + first + "skew! c1 5-40;" + second, twice},
		"a lost write":                           {job + first + "lost-write! c0 15-24;" + second, may},
		"a late write sets the cursor back":      {job + long + "pause! c0 21-49; request! c0 51;" + late + "task! c2 55-58 Task=a", may},
		"a former holder frees another's lock":   {job + first + "pause! c0 21-45; request! c0 46;" + late + "task! c2 46-49 Task=a", twice + ", " + may},
		"nobody gets through":                    {job + crashes + ends, "stuck violation"},
		"nobody gets past a permanent lease":     {job + "Lease=permanent; terminate! c0 20-21;" + crashes + ends, "stuck limitation"},
		"an unfinished task counts as done":      {job + crashes + succeeds + ends, "task-lost violation"},
		"its end may have been due after record": {job + "task! c0 20- Task=a; request! c0 23; exit! c0 24 info;" + succeeds + ends, ""},
		"a task is skipped":                      {"Total=2; TTL=20;" + first + succeeds + ends, "task-lost violation"},
	})
}
