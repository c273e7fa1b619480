package remote

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/bench"
)

const (
	// leastRounds is how many rounds of hand-offs there are at least, and longestRound keeps the grants of one in
	// one message.
	leastRounds  = 10
	longestRound = time.Second
	// parallel is how many holders fail side by side.
	parallel = 20
)

func (r *run) measure() error {
	settings := r.Candidate.Settings
	rounds := max(leastRounds, int((r.Duration+longestRound-1)/longestRound))
	batch := settings.TTL + 2*settings.RenewEvery
	r.total = r.Duration + time.Duration((r.Trials+parallel-1)/parallel)*batch
	for _, m := range r.members {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf("agent %d: %s, %s/%s, %d cores %s", m.number, m.Name, m.Machine.OS, m.Machine.Arch, m.Machine.Cores, m.Machine.CPU))
	}
	if err := r.rollCalled(r.prepare); err != nil {
		return err
	}
	passed, err := r.handOffs(rounds)
	for i, clock := range passed.clocks {
		if clock != nil {
			r.result.Cells = append(r.result.Cells, r.clockCell(r.members[i], clock))
		}
	}
	if err := r.add(r.handOffCell(passed), err); err != nil {
		return err
	}
	failed, err := r.failovers(batch)
	return r.add(r.failoverCell(failed), err)
}

// add keeps a cell. If its figures are withheld, that is said and no error.
func (r *run) add(c bench.Cell, err error) error {
	var withheld *withheldError
	if errors.As(err, &withheld) {
		c.Notes = append(c.Notes, "withheld: "+withheld.Error())
		r.result.Incomplete = true
		err = nil
	}
	if err == nil {
		r.result.Cells = append(r.result.Cells, c)
	}
	return err
}

// prepare gives each agent its share of the clients.
func (r *run) prepare() error {
	s := &spec{
		Backend: r.Candidate.Backend, Container: r.Container, Lock: r.Candidate.Name, Settings: r.Candidate.Settings, Think: r.Think, Hold: r.Hold,
	}
	_, err := r.together(func(m *member) order {
		o := order{Do: doPrepare, Spec: s}
		for n := m.number - 1; n < r.Clients; n += len(r.members) {
			o.Clients = append(o.Clients, n)
		}
		return o
	})
	return err
}

func (r *run) advance(d time.Duration) {
	r.done = min(r.done+d, r.total)
	if r.Progress != nil {
		r.Progress(r.done, r.total)
	}
}

// handOffs lets all clients pass a lock around.
func (r *run) handOffs(rounds int) (*handOffs, error) {
	all := make([][][]grant, rounds) // by round and agent
	length := r.Duration / time.Duration(rounds)
	clocks, err := r.compared(func() error {
		for n := range all {
			answers, err := r.together(func(*member) order { return order{Do: doRound, Lock: "hand-off-" + strconv.Itoa(n), Length: length} })
			if err != nil {
				return err
			}
			for _, a := range answers {
				all[n] = append(all[n], a.Grants)
			}
			r.advance(length)
		}
		return nil
	})
	h := &handOffs{clocks: clocks, withheld: err != nil}
	if err != nil {
		return h, err
	}
	for _, round := range all {
		h.add(round)
	}
	return h, nil
}

// failovers crashes holders on all machines, whose locks clients on others wait for.
func (r *run) failovers(batch time.Duration) (*failovers, error) {
	f := &failovers{wanted: r.Trials}
	for first := 0; first < r.Trials; first += parallel {
		var answers []answer
		clocks, err := r.compared(func() error {
			hold, wait := r.roles(first, min(first+parallel, r.Trials))
			steps := []func(m *member) order{
				func(m *member) order { return order{Do: doHold, Hold: hold[m.number-1], Wait: wait[m.number-1]} },
				func(*member) order { return order{Do: doWait} },
				func(*member) order { return order{Do: doFail} },
			}
			for _, step := range steps {
				var err error
				if answers, err = r.together(step); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return f, err
		}
		f.add(answers, clocks)
		r.advance(batch)
	}
	return f, nil
}

// roles says which agent has the holder of each trial, and which the client that waits: each of the others in turn.
func (r *run) roles(from, to int) (hold, wait [][]int) {
	agents := len(r.members)
	hold, wait = make([][]int, agents), make([][]int, agents)
	for n := from; n < to; n++ {
		holder := n % agents
		waiter := (holder + 1 + n/agents%(agents-1)) % agents
		hold[holder], wait[waiter] = append(hold[holder], n), append(wait[waiter], n)
	}
	return hold, wait
}
