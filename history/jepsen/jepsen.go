// Package jepsen reads the history of a Jepsen mutex workload, in EDN or JSON, so that
// package linearizability can check it.
//
// A history is a sequence of maps, or one vector of them, with
//
//	:type     :invoke, :ok, :fail or :info
//	:f        :acquire or :lock, :release or :unlock
//	:process  a number; a named process, such as :nemesis, is ignored, and must not
//	          use the lock
//	:time     nanoseconds since the start, on all operations or on none
//	:value    of an :ok acquire, its fencing token if it is an integer; [k v] is the
//	          value v of the lock k, as jepsen.independent writes it
//
// In JSON, keywords are strings.
//
// As in Jepsen, the order of the operations in the file is their real-time order. Workers
// read the clock before they append to the history, so times can be slightly out of order.
// Such an operation is moved to 1 ns after the previous one.
//
// Each process is a client, and can release only its own grant. A release that ends with
// :fail did not take effect: the grant still holds the lock, and may be released again. A
// release by a process that holds nothing is ignored, or is an error if it ends with :ok.
//
// Jepsen's mutex models have no leases. For a lock whose grants expire, set the lease in
// [history.Params].
package jepsen

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
)

// defaultLock is the lock name used if the history has no keys.
const defaultLock = "mutex"

// maxTime bounds a timestamp in nanoseconds (about 36 years).
const maxTime = int64(1) << 60

var (
	ednStart  = regexp.MustCompile(`^[\s,]*([\[(;#]|\{[\s,]*:)`)
	jsonStart = regexp.MustCompile(`^\s*\[?\s*\{\s*"`)
	jsonKeyF  = regexp.MustCompile(`"f"\s*:`)
)

// Detect reports whether a file that begins with prefix is a Jepsen history rather than one
// in Lockproof's format. The prefix should contain the first operation.
func Detect(prefix []byte) bool {
	first, _, _ := bytes.Cut(prefix, []byte("\n"))
	return ednStart.Match(prefix) || jsonKeyF.Match(prefix) && !bytes.Contains(first, []byte(history.Schema))
}

// Read reads a history and returns it with the parameters of a lock without leases: a grant lasts
// until it is released, and tokens are promised if any grant has one. Errors and the Detail of
// each event include the 1-based line number.
func Read(in io.Reader) (history.Params, history.Events, error) {
	h, err := read(in)
	if err != nil {
		return history.Params{}, nil, err
	}
	p := history.Params{Promises: history.LeasePromises(0, 0)}
	p.Promises.ShortestLease, p.Promises.ShortestBelief = history.Forever, history.Forever
	for i := range h {
		p.Promises.Tokens = p.Promises.Tokens || h[i].Token > 0
	}
	// End just after the last event, so that an overlap starting there has a nonzero length.
	p.End = time.Duration(h[len(h)-1].At + 1)
	return p, h, nil
}

func read(in io.Reader) (history.Events, error) {
	text, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}
	parse := parseEDN
	if jsonStart.Match(text) {
		parse = parseJSON
	}
	c := &converter{clients: map[int64]*client{}, locks: map[string]bool{}, fenced: map[string]bool{}, last: -1}
	if err := parse(text, c.add); err != nil {
		return nil, err
	}
	h := c.events()
	if len(h) == 0 {
		return nil, errors.New("no mutex operations found")
	}
	return h, nil
}

// object is an EDN map or a JSON object, with the line on which it starts.
type object struct {
	line   int
	fields map[string]any
}

// String omits the line, so that equal maps name the same lock.
func (t object) String() string { return fmt.Sprint(t.fields) }

// converter turns operations into events.
type converter struct {
	h         history.Events
	calls     []*call           // of each event
	clients   map[int64]*client // by Jepsen's process number
	locks     map[string]bool   // names that were validated
	fenced    map[string]bool   // locks that have granted a positive token
	processes int
	grants    int64
	last      int64 // time of the previous operation, -1 before the first
	timed     bool
}

// client is the state of one Jepsen process.
type client struct {
	index, process int
	open           *call
	held           map[string]int64 // grants by lock
}

// call is an invoked operation.
type call struct {
	op     history.Op
	lock   string
	grant  int64 // that it releases, or 0
	failed bool
}

var phases = map[string]history.Phase{
	"invoke": history.Invoke, "ok": history.OK, "fail": history.Fail, "info": history.Info,
}

var functions = map[string]history.Op{
	"acquire": history.OpAcquire, "lock": history.OpAcquire,
	"release": history.OpRelease, "unlock": history.OpRelease,
}

// keyword returns a keyword or string without the leading colon, which some JSON exports keep.
func keyword(v any) string {
	s, _ := v.(string)
	return strings.TrimPrefix(s, ":")
}

// add converts one operation.
func (c *converter) add(t object) error {
	if err := c.convert(t); err != nil {
		return fmt.Errorf("line %d: %w", t.line, err)
	}
	return nil
}

func (c *converter) convert(t object) error {
	process, ok := t.fields["process"].(int64)
	if !ok {
		// A process that uses the lock, or a quoted number, is not the nemesis. Ignoring it could
		// hide a violation.
		_, isMutexOp := functions[keyword(t.fields["f"])]
		usesLock := isMutexOp && keyword(t.fields["type"]) != "info"
		if !usesLock && strings.Trim(keyword(t.fields["process"]), "0123456789") != "" {
			return nil
		}
		return errors.New("an operation without a :process number")
	}
	at, err := c.time(t)
	if err != nil {
		return err
	}
	phase, ok := phases[keyword(t.fields["type"])]
	if !ok {
		return fmt.Errorf("unknown :type %v: want :invoke, :ok, :fail or :info", t.fields["type"])
	}
	op, ok := functions[keyword(t.fields["f"])]
	if !ok {
		return fmt.Errorf("unknown :f %v: want :acquire or :release", t.fields["f"])
	}
	lock, value := defaultLock, t.fields["value"]
	if pair, ok := value.([]any); ok && len(pair) == 2 {
		lock, value = fmt.Sprint(pair[0]), pair[1]
	}
	cl := c.client(process)
	e := history.Event{At: at, Client: cl.index, Process: cl.process, Lock: lock, Op: op, Phase: phase,
		Detail: fmt.Sprintf("line %d", t.line)}
	if cause := t.fields["error"]; cause != nil {
		e.Detail += fmt.Sprintf(", %v", cause)
	}
	if phase == history.Invoke {
		err = c.invoke(cl, e)
	} else {
		err = c.complete(cl, e, value)
	}
	if err != nil {
		return fmt.Errorf("process %d %w", process, err)
	}
	return nil
}

// time returns the time of an operation, which is later than that of the previous one.
func (c *converter) time(t object) (int64, error) {
	at, timed := t.fields["time"].(int64)
	if v := t.fields["time"]; v != nil && !timed {
		return 0, fmt.Errorf("the :time %v is not an integer", v)
	}
	if c.last >= 0 && timed != c.timed {
		return 0, errors.New("either all operations must have a :time or none")
	}
	c.last, c.timed = max(at, c.last+1), timed
	if at < 0 || c.last >= maxTime {
		return 0, fmt.Errorf("the time %d is out of range", at)
	}
	return c.last, nil
}

// client returns the client of a Jepsen process. Clients are numbered in order of appearance.
func (c *converter) client(process int64) *client {
	if c.clients[process] == nil {
		c.clients[process] = &client{index: len(c.clients), process: c.newProcess(), held: map[string]int64{}}
	}
	return c.clients[process]
}

func (c *converter) newProcess() int {
	c.processes++
	return c.processes - 1
}

func (c *converter) invoke(cl *client, e history.Event) error {
	if cl.open != nil {
		return errors.New("already has an open operation")
	}
	if !c.locks[e.Lock] {
		if probe := (history.Event{Op: history.OpAcquire, Phase: e.Phase, Lock: e.Lock}); probe.Validate() != nil {
			return errors.New("uses a key that is empty, too long or not UTF-8")
		}
		c.locks[e.Lock] = true
	}
	if e.Op == history.OpRelease {
		e.Grant = cl.held[e.Lock]
	}
	cl.open = &call{op: e.Op, lock: e.Lock, grant: e.Grant}
	c.h, c.calls = append(c.h, e), append(c.calls, cl.open)
	return nil
}

func (c *converter) complete(cl *client, e history.Event, value any) error {
	k := cl.open
	release := e.Op == history.OpRelease
	switch {
	case k == nil:
		return errors.New("completes an operation that it did not invoke")
	case k.op != e.Op:
		return fmt.Errorf("invoked %v but completes %v", k.op, e.Op)
	case e.Lock != k.lock && e.Lock != defaultLock && e.Phase == history.OK && !release:
		return fmt.Errorf("names the key %s only when its acquire completes", e.Lock)
	case release && k.grant == 0 && e.Phase == history.OK:
		return errors.New("released a lock that it was never granted")
	}
	cl.open, e.Lock, e.Grant = nil, k.lock, k.grant
	switch {
	case release && e.Phase == history.Fail:
		// In Lockproof's format a failed release means that the grant is gone. A release that did
		// not take effect is an info that is never applied.
		k.failed, e.Phase, e.Until = true, history.Info, -1
	case release:
		delete(cl.held, e.Lock)
	case e.Phase == history.OK:
		c.grants++
		e.Grant, cl.held[e.Lock] = c.grants, c.grants
		if err := c.setToken(&e, value); err != nil {
			return err
		}
	}
	if e.Phase == history.Info {
		cl.process = c.newProcess()
	}
	c.h, c.calls = append(c.h, e), append(c.calls, k)
	return nil
}

// setToken sets the fencing token of a grant if value is a number. It rejects a number that an
// Event cannot represent, because dropping it would hide a reset, an overflow or a decrease.
func (c *converter) setToken(e *history.Event, value any) error {
	switch token := value.(type) {
	case float64, json.Number:
		return fmt.Errorf("got the fencing token %v, which is not a 64-bit integer", token)
	case int64:
		if token > 0 {
			e.Token, c.fenced[e.Lock] = uint64(token), true
		} else if c.fenced[e.Lock] {
			return fmt.Errorf("got the fencing token %d after a positive one", token)
		}
	}
	return nil
}

// events returns the events, with at most one release per grant: the one that may have taken
// effect or, if all failed, the first.
func (c *converter) events() history.Events {
	releases := map[int64]*call{}
	for _, k := range c.calls {
		if k.grant != 0 && (releases[k.grant] == nil || !k.failed) {
			releases[k.grant] = k
		}
	}
	h := c.h[:0]
	for i, k := range c.calls {
		if k.op == history.OpAcquire || releases[k.grant] == k {
			h = append(h, c.h[i])
		}
	}
	return h
}
