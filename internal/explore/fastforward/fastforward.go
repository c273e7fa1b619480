// Package fastforward plays probes on clocks that skip the time in which all programs sleep.
//
// One clock cannot serve several probes, because it skips only when all of them sleep at once. So a [Pool] has a few
// processes, the players, each of which has a clock of its own and plays one probe at a time. A player's server, proxies
// and programs all share its clock; see faketime.Skipper. The exploration itself stays in real time, and sees the Pool
// as an explore.Remote. A player runs [Serve].
package fastforward

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/live/stall"
)

// A Pool is a set of players. It is safe for concurrent use.
type Pool struct {
	players []*player
	// idle has the players that have no job.
	idle chan *player
	// played is the sum of the jobs' durations on the players' clocks, in nanoseconds.
	played atomic.Int64
}

var _ explore.Remote = (*Pool)(nil)

// Start starts a pool with a player for each CPU. The command must call [Serve] with its standard input and output.
// The caller must call Close.
func Start(command []string) (*Pool, error) {
	if err := faketime.CanSkip(); err != nil {
		return nil, err
	}
	// A probe whose idle time is skipped keeps about one CPU busy.
	p := &Pool{idle: make(chan *player, runtime.GOMAXPROCS(0))}
	for range cap(p.idle) {
		one, err := startPlayer(command)
		if err != nil {
			p.Close()
			return nil, err
		}
		p.players = append(p.players, one)
		p.idle <- one
	}
	return p, nil
}

// Capacity implements explore.Remote.
func (p *Pool) Capacity() int { return len(p.players) }

// Do implements explore.Remote.
func (p *Pool) Do(ctx context.Context, _ string, job []byte) ([]byte, error) {
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case one := <-p.idle:
		defer func() { p.idle <- one }()
		began := one.now()
		defer func() { p.played.Add(int64(one.now().Sub(began))) }()
		return one.play(ctx, job)
	}
}

// Played returns how long the jobs so far have lasted for the programs, all added up.
func (p *Pool) Played() time.Duration { return time.Duration(p.played.Load()) }

// Close stops the players. No Do may be in progress.
func (p *Pool) Close() {
	var all sync.WaitGroup
	for _, one := range p.players {
		all.Go(one.close)
	}
	all.Wait()
}

// An order is a message to a player. One without a job cancels the present job, if there is one.
type order struct{ Job []byte }

// An answer is a player's message at the end of a job. It has the results of explore.Worker.PlayFastForward.
type answer struct {
	Result []byte
	Error  string
}

// A player is a process that runs Serve.
type player struct {
	cmd     *exec.Cmd
	skipper *faketime.Skipper
	input   io.Closer
	orders  *gob.Encoder
	answers chan answer // closed when the output has ended
	stderr  child.Tail
	// exited is closed when the process has exited, and result is then how.
	exited chan struct{}
	result error
}

func startPlayer(command []string) (*player, error) {
	p := &player{cmd: exec.Command(command[0], command[1:]...), answers: make(chan answer, 1), exited: make(chan struct{})}
	input, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, theirs, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, input.Close())
	}
	defer theirs.Close() // the child has its own copy
	p.input = input
	p.orders = gob.NewEncoder(input)
	p.cmd.Stdout = theirs
	p.cmd.Stderr = &p.stderr
	p.cmd.WaitDelay = time.Second
	child.OwnGroup(p.cmd) // the terminal's interrupt must not end it before its Pool has noticed
	p.skipper, err = faketime.StartSkipper(p.cmd, func(err error) {
		p.result = err
		close(p.exited)
	})
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	go func() {
		defer output.Close()
		defer close(p.answers)
		for in := gob.NewDecoder(output); ; {
			var a answer
			if in.Decode(&a) != nil {
				return
			}
			p.answers <- a
		}
	}()
	return p, nil
}

// now returns the time of the player's clock.
func (p *player) now() time.Time { return time.Now().Add(p.skipper.Skipped()) }

// grace is how long a player may take to stop its programs and servers, before it is killed.
const grace = 30 * time.Second

// play has p play a job, and meanwhile measures the stalls of all its processes.
func (p *player) play(ctx context.Context, job []byte) ([]byte, error) {
	stalls := stall.New(time.Now())
	defer stalls.Close()
	stalls.WatchHost() // the tracer is a thread of this process
	stalls.WatchAll(p.skipper.Processes)
	p.skipper.Observe(stalls.Delays)

	// An order fails only if the player has exited, which the end of its output shows too.
	_ = p.orders.Encode(order{Job: job})
	select {
	case a, ok := <-p.answers:
		return p.results(a, ok)
	case <-ctx.Done():
	}
	_ = p.orders.Encode(order{})
	defer time.AfterFunc(grace, p.kill).Stop()
	<-p.answers
	return nil, context.Cause(ctx)
}

// results returns the results in an answer. ok is false if the player's output has ended instead.
func (p *player) results(a answer, ok bool) ([]byte, error) {
	switch {
	case !ok:
		p.close()
		return nil, fmt.Errorf("a process that plays the probes has ended (%v)%s", cmp.Or(p.result, io.EOF), p.stderr.Quote("process"))
	case a.Error != "":
		return nil, errors.New(a.Error)
	}
	return a.Result, nil
}

// close ends the player's input, and waits until it has exited.
func (p *player) close() {
	_ = p.input.Close() // it is closed already if the player has exited
	defer time.AfterFunc(grace, p.kill).Stop()
	<-p.exited
}

func (p *player) kill() { _ = p.cmd.Process.Kill() } // it may have exited

// Serve plays the jobs of a Pool with w, one at a time, until its input or ctx ends.
func Serve(ctx context.Context, w *explore.Worker, input io.Reader, output io.Writer) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	orders := make(chan order)
	go func() {
		defer stop()
		for in := gob.NewDecoder(input); ; {
			var o order
			if in.Decode(&o) != nil {
				return
			}
			orders <- o
		}
	}()
	for answers := gob.NewEncoder(output); ; {
		select {
		case <-ctx.Done():
			return nil
		case o := <-orders:
			if o.Job == nil { // the job that it cancels has ended already
				continue
			}
			if err := answers.Encode(serveJob(ctx, w, o.Job, orders)); err != nil {
				return err
			}
		}
	}
}

// serveJob plays a job. The next order, which can only be one to cancel it, ends it early.
func serveJob(ctx context.Context, w *explore.Worker, job []byte, orders <-chan order) (a answer) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		select {
		case <-orders:
			cancel()
		case <-ctx.Done():
		}
	})
	result, err := w.PlayFastForward(ctx, job)
	if err != nil {
		return answer{Error: err.Error()}
	}
	return answer{Result: result}
}
