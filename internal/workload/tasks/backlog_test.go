package tasks

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
)

func TestOnlyTasksFromBeforeTheQueueExistedDoNotCount(t *testing.T) {
	// Tasks 1 and 2 are submitted before the replica starts, and 3, 4 and 5 afterwards.
	for begun, want := range map[string]string{"1": "1 2 3 4 5", "2": "1 2 3 4 5", "3": "3 4 5", "4": "4 5"} {
		h := history.Events{
			{At: 1, Op: history.OpSubmit, Task: "1"},
			{At: 2, Op: history.OpSubmit, Task: "2"},
			{At: 3, Op: history.OpStart},
			{At: 4, Op: history.OpSubmit, Task: "3"},
			{At: 5, Op: history.OpSubmit, Task: "4"},
			{At: 6, Op: history.OpSubmit, Task: "5"},
			{At: 7, Op: history.OpTask, Phase: history.Invoke, Task: begun},
		}
		var submitted []string
		for _, e := range withoutUnqueued(h) {
			if e.Op == history.OpSubmit {
				submitted = append(submitted, e.Task)
			}
		}
		if got := strings.Join(submitted, " "); got != want {
			t.Errorf("task %s begins: got the submissions %s, want %s", begun, got, want)
		}
	}
}
