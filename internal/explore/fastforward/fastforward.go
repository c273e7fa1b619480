// Package fastforward plays probes on clocks that skip the time in which all programs sleep.
//
// One clock cannot serve several probes, because it skips only when all of them sleep at once. So a [Pool] has a few
// processes, the workers, each of which has a clock of its own and plays one probe at a time. A worker's server, proxies
// and programs all share its clock; see faketime.Skipper. The exploration itself stays in real time, and sees the Pool
// as an explore.Remote. A worker runs [Serve].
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

// A Pool is a set of workers. It is safe for concurrent use.
type Pool struct {
	workers []*workerProcess
	// idle has the workers that have no job.
	idle chan *workerProcess
	// played is the sum of the jobs' durations on the workers' clocks, in nanoseconds.
	played atomic.Int64
}

var _ explore.Remote = (*Pool)(nil)

// Start starts a pool with a worker for each CPU. The command must call [Serve] with its standard
// input and output. The caller must call Close.
func Start(command []string) (*Pool, error) {
	if err := faketime.CanSkip(); err != nil {
		return nil, err
	}
	// A probe whose idle time is skipped keeps about one CPU busy.
	p := &Pool{idle: make(chan *workerProcess, runtime.GOMAXPROCS(0))}
	for range cap(p.idle) {
		one, err := startWorker(command)
		if err != nil {
			p.Close()
			return nil, err
		}
		p.workers = append(p.workers, one)
		p.idle <- one
	}
	return p, nil
}

// Capacity implements explore.Remote.
func (p *Pool) Capacity() int { return len(p.workers) }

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

// Close stops the workers. No Do may be in progress.
func (p *Pool) Close() {
	var all sync.WaitGroup
	for _, one := range p.workers {
		all.Go(one.close)
	}
	all.Wait()
}

// An order is a message to a worker. One without a job cancels the present job, if there is one.
type order struct{ Job []byte }

// An answer is a worker's message at the end of a job. It has the results of a PlayFunc.
type answer struct {
	Result []byte
	Error  string
}

// A workerProcess is a child process that runs Serve.
type workerProcess struct {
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

func startWorker(command []string) (*workerProcess, error) {
	w := &workerProcess{cmd: exec.Command(command[0], command[1:]...), answers: make(chan answer, 1), exited: make(chan struct{})}
	input, err := w.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, theirs, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, input.Close())
	}
	defer theirs.Close() // the child has its own copy
	w.input = input
	w.orders = gob.NewEncoder(input)
	w.cmd.Stdout = theirs
	w.cmd.Stderr = &w.stderr
	w.cmd.WaitDelay = time.Second
	child.OwnGroup(w.cmd) // the terminal's interrupt must not end it before its Pool has noticed
	w.skipper, err = faketime.StartSkipper(w.cmd, func(err error) {
		w.result = err
		close(w.exited)
	})
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	go func() {
		defer output.Close()
		defer close(w.answers)
		for in := gob.NewDecoder(output); ; {
			var a answer
			if in.Decode(&a) != nil {
				return
			}
			w.answers <- a
		}
	}()
	return w, nil
}

// now returns the time of the worker's clock.
func (w *workerProcess) now() time.Time { return time.Now().Add(w.skipper.Skipped()) }

// grace is how long a worker may take to stop its programs and servers, before it is killed.
const grace = 30 * time.Second

// play has p play a job, and meanwhile measures the stalls of all its processes.
func (w *workerProcess) play(ctx context.Context, job []byte) ([]byte, error) {
	stalls := stall.New(time.Now())
	defer stalls.Close()
	stalls.WatchHost() // the tracer is a thread of this process
	stalls.WatchAll(w.skipper.Processes)
	w.skipper.Observe(stalls.Delays)

	// An order fails only if the worker has exited, which the end of its output shows too.
	_ = w.orders.Encode(order{Job: job})
	select {
	case a, ok := <-w.answers:
		return w.results(a, ok)
	case <-ctx.Done():
	}
	_ = w.orders.Encode(order{})
	defer time.AfterFunc(grace, w.kill).Stop()
	<-w.answers
	return nil, context.Cause(ctx)
}

// results returns the results in an answer. ok is false if the worker's output has ended instead.
func (w *workerProcess) results(a answer, ok bool) ([]byte, error) {
	switch {
	case !ok:
		w.close()
		return nil, fmt.Errorf("a process that skips time has ended (%v)%s", cmp.Or(w.result, io.EOF), w.stderr.Quote("process"))
	case a.Error != "":
		return nil, errors.New(a.Error)
	}
	return a.Result, nil
}

// close ends the worker's input, and waits until it has exited.
func (w *workerProcess) close() {
	_ = w.input.Close() // it is closed already if the worker has exited
	defer time.AfterFunc(grace, w.kill).Stop()
	<-w.exited
}

func (w *workerProcess) kill() { _ = w.cmd.Process.Kill() } // it may have exited

// A PlayFunc plays a job within faketime.FastForward, and returns its encoded result.
type PlayFunc func(ctx context.Context, job []byte) ([]byte, error)

// Serve plays the jobs of a Pool, one at a time, until its input or ctx ends.
func Serve(ctx context.Context, play PlayFunc, input io.Reader, output io.Writer) error {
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
			if err := answers.Encode(serveJob(ctx, play, o.Job, orders)); err != nil {
				return err
			}
		}
	}
}

// serveJob plays a job. The next order, which can only be one to cancel it, ends it early.
func serveJob(ctx context.Context, play PlayFunc, job []byte, orders <-chan order) (a answer) {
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
	result, err := play(ctx, job)
	if err != nil {
		return answer{Error: err.Error()}
	}
	return answer{Result: result}
}
