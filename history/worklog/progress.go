package worklog

import "github.com/lockproof/lockproof/history"

// Progress returns a function that must be called with each event of a history in turn. The function
// reports whether the event shows that the application, which w describes, is making progress.
//
// A unit of work and the beginning of a task are progress. So is the successful exit of a job that
// has nothing left to do. A job may have finished once a process that has worked exits successfully,
// or exits after working for at least half of the job's usual length.
func Progress(w history.Work) func(history.Event) bool {
	began := map[int]int64{} // by client, the time of the first unit of work of its process
	done := false            // whether the job may have finished
	return func(e history.Event) bool {
		switch first, works := began[e.Client]; {
		case e.Op == history.OpStart:
			delete(began, e.Client)
		case e.Op == history.OpWork && !works:
			began[e.Client] = e.At
		case e.Op == history.OpExit && works:
			done = done || e.Phase == history.OK || e.At-first >= int64(w.Once)/2
		}
		finished := w.Once > 0 && done && e.Op == history.OpExit && e.Phase == history.OK
		return e.Op == history.OpWork || e.Op == history.OpTask && e.Phase == history.Invoke || finished
	}
}
