package remote

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/bench/result"
)

const (
	// The hand-off benchmark has at least minRounds rounds. maxRoundLength keeps a round's
	// grants within one NATS message.
	minRounds      = 10
	maxRoundLength = time.Second
	// parallel is the number of concurrent failover trials.
	parallel = 20
)

func (r *coordinator) measure() error {
	settings := r.Candidate.Settings
	rounds := max(minRounds, int((r.Duration+maxRoundLength-1)/maxRoundLength))
	batch := settings.TTL + 2*settings.RenewEvery
	r.total = r.Duration + time.Duration((r.Trials+parallel-1)/parallel)*batch
	for _, m := range r.members {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf("agent %d: %s, %s/%s, %d cores %s", m.number, m.Name, m.Machine.OS, m.Machine.Arch, m.Machine.Cores, m.Machine.CPU))
	}
	if err := r.withSentinel(r.prepare); err != nil {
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

// add adds c to the result unless there was an error. A *withheldError becomes a note.
func (r *coordinator) add(c result.Cell, err error) error {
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

// prepare distributes the clients over the agents.
func (r *coordinator) prepare() error {
	s := &spec{
		Backend: r.Candidate.Backend, Namespace: r.Namespace, Lock: r.Candidate.Name, Settings: r.Candidate.Settings, Think: r.Think, Hold: r.Hold,
	}
	_, err := r.broadcast(func(m *member) command {
		o := command{Do: doPrepare, Spec: s}
		for n := m.number - 1; n < r.Clients; n += len(r.members) {
			o.Clients = append(o.Clients, n)
		}
		return o
	})
	return err
}

func (r *coordinator) advance(d time.Duration) {
	r.done = min(r.done+d, r.total)
	if r.Progress != nil {
		r.Progress(r.done, r.total)
	}
}

// handOffs passes a lock among all clients.
func (r *coordinator) handOffs(rounds int) (*handOffs, error) {
	all := make([][][]grant, rounds) // per round and agent
	length := r.Duration / time.Duration(rounds)
	clocks, err := r.withClockSync(func() error {
		for n := range all {
			responses, err := r.broadcast(func(*member) command {
				return command{Do: doRound, Lock: "hand-off-" + strconv.Itoa(n), Length: length}
			})
			if err != nil {
				return err
			}
			for _, a := range responses {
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

// failovers crashes holders whose locks have a waiter on another machine.
func (r *coordinator) failovers(batch time.Duration) (*failovers, error) {
	f := &failovers{wanted: r.Trials}
	for first := 0; first < r.Trials; first += parallel {
		var responses []response
		clocks, err := r.withClockSync(func() error {
			hold, wait := r.roles(first, min(first+parallel, r.Trials))
			steps := []func(m *member) command{
				func(m *member) command { return command{Do: doHold, Hold: hold[m.number-1], Wait: wait[m.number-1]} },
				func(*member) command { return command{Do: doWait} },
				func(*member) command { return command{Do: doFail} },
			}
			for _, step := range steps {
				var err error
				if responses, err = r.broadcast(step); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return f, err
		}
		f.add(responses, clocks)
		r.advance(batch)
	}
	return f, nil
}

// roles assigns the holder and the waiter of each trial to different agents, round-robin.
func (r *coordinator) roles(from, to int) (hold, wait [][]int) {
	agents := len(r.members)
	hold, wait = make([][]int, agents), make([][]int, agents)
	for n := from; n < to; n++ {
		holder := n % agents
		waiter := (holder + 1 + n/agents%(agents-1)) % agents
		hold[holder], wait[waiter] = append(hold[holder], n), append(wait[waiter], n)
	}
	return hold, wait
}
