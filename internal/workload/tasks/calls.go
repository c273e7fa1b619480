package tasks

// This file serves the URL that a timed task calls. The task begins when its call arrives, and ends when
// the call is answered or the replica hangs up. So a script can decide how long a task takes, and whether it fails.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// usualCall is how long a timed task takes unless a fault hits it. That is long enough for a fault to
// hit a replica during a task; see TooShort.
const usualCall = 300 * time.Millisecond

// A call is one run of a timed task.
type call struct {
	// slow is set if the script is going to make the task take long.
	slow bool
	// replica and task say whose call it is. They may be read once begun is true.
	replica *replica.Replica
	task    string
	// begun and ended report that the history has the beginning and the end of the task.
	begun, ended atomic.Bool
	// answers takes the outcome of the task, which is history.OK or history.Fail. It has room for one.
	answers chan history.Phase
}

func newCall(slow bool) *call { return &call{slow: slow, answers: make(chan history.Phase, 1)} }

// serveCalls serves the calls of tasks on the loopback interface, until stop is called. A command calls
// the returned URL, followed by a slash and its own name.
func (g *group) serveCalls() (url string, stop func(), err error) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "", nil, err
	}
	server := &http.Server{
		Handler:           http.HandlerFunc(g.serveCall),
		ReadHeaderTimeout: 24 * time.Hour, // a replica may be paused in the middle of a call
		ErrorLog:          log.New(io.Discard, "", 0),
	}
	go func() { _ = server.Serve(l) }() // it fails only once it is closed
	return "http://" + l.Addr().String(), func() { _ = server.Close() }, nil
}

// errTimed ends a first run in which a task has made a call although the user gave --task.
var errTimed = errors.New("the tasks are timed")

// serveCall runs one task.
func (g *group) serveCall(w http.ResponseWriter, q *http.Request) {
	const maxBody = 1 << 16
	if !strings.HasPrefix(q.URL.Path, "/replica-") && !strings.HasPrefix(q.URL.Path, "/load") {
		http.NotFound(w, q) // another program has found the port
		return
	}
	body, err := io.ReadAll(io.LimitReader(q.Body, maxBody))
	if err != nil {
		return // the caller was killed before it had sent the ID
	}
	r, id, err := g.readCall(q, string(body))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		g.Driver().World().Fail(err)
		return
	}
	c := g.wanted.Swap(nil)
	if c == nil {
		c = newCall(false)
		time.AfterFunc(usualCall, func() { c.answers <- history.OK })
	}
	g.noteBeginning(c, r, g.showable(id))
	outcome := history.Info
	select {
	case outcome = <-c.answers:
	case <-q.Context().Done():
	}
	// The end is recorded before the answer is sent, and so before anything that the replica does next.
	if g.Driver().Err() == nil {
		r.Note(history.Event{Op: history.OpTask, Phase: outcome, Task: c.task})
	}
	c.ended.Store(true)
	g.Driver().Notify()
	if outcome == history.Fail {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// noteBeginning records that r has begun a task with the call c.
func (g *group) noteBeginning(c *call, r *replica.Replica, id string) {
	c.replica, c.task = r, id
	g.Lock()
	g.tasks.beginnings[id] = append(g.tasks.beginnings[id], http.MethodPost)
	g.Unlock()
	r.Note(history.Event{Op: history.OpTask, Phase: history.Invoke, Task: id, Slow: c.slow})
	c.begun.Store(true)
	g.Driver().Notify()
}

// encodedID matches a body that is more than an ID: JSON, a form, or several lines.
var encodedID = regexp.MustCompile(`^["{[]|^\w+=[^=]|\n`)

// readCall returns the replica that has sent q, and the ID of its task. The ID is the body of q, unless it
// has been added to the URL's path. The error for a malformed call is a misprintError.
func (g *group) readCall(q *http.Request, body string) (r *replica.Replica, id string, err error) {
	name, inPath, _ := strings.Cut(strings.TrimPrefix(q.URL.Path, "/"), "/")
	id = cmp.Or(inPath, strings.TrimSpace(body))
	i := slices.IndexFunc(g.Replicas(), func(r *replica.Replica) bool { return r.Name() == name })
	r = g.Replicas()[max(0, i)]
	var mistake string
	switch {
	case i < 0:
		mistake = "did not come from a replica, or the replica has changed the URL"
	case q.Method != http.MethodPost:
		mistake = "has the method " + q.Method + ", which a client may repeat by itself"
	case id == "":
		mistake = "has no ID"
	case encodedID.MatchString(id):
		mistake = fmt.Sprintf("has %.40q in place of a bare ID", g.Secrets().String(id))
	case !g.app.Timed && g.Measures():
		return nil, "", errTimed
	case !g.app.Timed:
		mistake = "came from a task, although the first tasks made none"
	default:
		return r, id, nil
	}
	return nil, "", misprintError{g.Failure(r, "a call to %s %s; each task must send one POST, with its ID as the body",
		subjects.WorkVariable, mistake)}
}
