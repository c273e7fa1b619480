package index

import (
	"slices"

	"github.com/lockproof/lockproof/history"
)

// openCalls has the calls that are in progress, each list in the order of their invokes. A client may have
// very many, because a recording need not end a call whose outcome is unknown.
type openCalls struct {
	// byProcess has the calls that belong to a process. ofProbe has all others, by client.
	byProcess, ofProbe map[int][]*Call
	// byGrant has the calls on a grant once more.
	byGrant map[int64][]*Call
	// byClient has all calls, including some that have ended.
	byClient map[int][]*Call
	// closing counts the closes, by client.
	closing map[int]int
}

func newOpenCalls() openCalls {
	return openCalls{map[int][]*Call{}, map[int][]*Call{}, map[int64][]*Call{}, map[int][]*Call{}, map[int]int{}}
}

func (o *openCalls) add(k *Call) {
	if k.Op.OfProbe() {
		o.ofProbe[k.Client] = append(o.ofProbe[k.Client], k)
	} else {
		o.byProcess[k.process] = append(o.byProcess[k.process], k)
	}
	if k.Grant != 0 {
		o.byGrant[k.Grant] = append(o.byGrant[k.Grant], k)
	}
	if k.Op == history.OpClose {
		o.closing[k.Client]++
	}
	o.byClient[k.Client] = append(o.byClient[k.Client], k)
}

// remove removes k, which has ended.
func (o *openCalls) remove(k *Call) {
	is := func(other *Call) bool { return other == k }
	if k.Op.OfProbe() {
		o.ofProbe[k.Client] = slices.DeleteFunc(o.ofProbe[k.Client], is)
	} else {
		o.byProcess[k.process] = slices.DeleteFunc(o.byProcess[k.process], is)
	}
	if rest := slices.DeleteFunc(o.byGrant[k.Grant], is); len(rest) > 0 {
		o.byGrant[k.Grant] = rest
	} else {
		delete(o.byGrant, k.Grant)
	}
	if k.Op == history.OpClose {
		o.closing[k.Client]--
	}
}

// ofClient returns the calls of a client.
func (o *openCalls) ofClient(client int) []*Call {
	o.byClient[client] = slices.DeleteFunc(o.byClient[client], func(k *Call) bool { return k.Ended >= 0 })
	return o.byClient[client]
}

// find returns the call that the event e belongs to, or nil. A call on a grant is identified by its operation
// and grant, and any other call by its operation, process and lock.
func (o *openCalls) find(e *history.Event) *Call {
	calls := o.byProcess[e.Process]
	if e.Op == history.OpRenew || e.Op == history.OpRelease {
		calls = o.byGrant[e.Grant]
	}
	for _, k := range calls {
		if k.Op == e.Op && k.Lock == e.Lock {
			return k
		}
	}
	return nil
}
