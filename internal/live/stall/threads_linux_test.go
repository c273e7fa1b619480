package stall

import (
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/program"
)

func needSchedstat(t *testing.T) {
	t.Helper()
	if _, err := os.Stat("/proc/self/schedstat"); err != nil {
		t.Skip("no schedstat on this system:", err)
	}
}

func longestWait(all *threads) (longest time.Duration) {
	all.sample(true, func(_ time.Time, wait time.Duration) { longest = max(longest, wait) })
	return longest
}

// With more threads than CPUs, some must wait.
func TestThreadWaitsAreMeasured(t *testing.T) {
	slow.Test(t)
	needSchedstat(t)
	all := threadsOf(os.Getpid())
	defer all.close()
	spinners := 4 * runtime.NumCPU()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(spinners))
	var spinning sync.WaitGroup
	for range spinners {
		spinning.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			for from := time.Now(); time.Since(from) < 500*time.Millisecond; {
			}
		})
	}
	spinning.Wait()
	if longest := longestWait(all); longest < time.Millisecond {
		t.Errorf("the longest wait is %s", longest)
	}
}

// startEcho starts cat as the child of a shell.
func startEcho(t *testing.T) *live.Process {
	t.Helper()
	p, err := live.StartProcess([]string{"sh", "-c", "cat; exit"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

func echo(t *testing.T, p program.Transport) {
	t.Helper()
	if err := p.Send([]byte(`{"type":"ok"}` + "\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Receive(); err != nil {
		t.Fatal(err)
	}
}

// A thread that has been idle is skipped only as long as it stays so.
func TestWaitOfIdleThreadIsMeasured(t *testing.T) {
	needSchedstat(t)
	p := startEcho(t)
	echo(t, p)
	group := p.Group()
	cat := group[0]
	if cat == p.PID() {
		cat = group[1]
	}
	all := threadsOf(cat)
	defer all.close()
	for _, one := range all.known {
		one.active, one.waited = time.Time{}, -time.Hour // its next reading shows a long wait
	}
	echo(t, p)
	for began := time.Now(); longestWait(all) < time.Hour; time.Sleep(time.Millisecond) { // until its CPU time is booked
		if time.Since(began) > time.Minute {
			t.Fatal("the thread was not read")
		}
	}
}

func TestProgramBehindWrapperIsWatched(t *testing.T) {
	began := time.Now()
	w := New(began)
	defer w.Close()
	p := w.Watch(startEcho(t))
	echo(t, p)
	for watched := 0; watched != 2; time.Sleep(time.Millisecond) {
		if w.Now() > time.Minute {
			t.Fatalf("%d processes are watched, want the shell and its child", watched)
		}
		p.mu.Lock()
		watched = len(p.members)
		p.mu.Unlock()
	}
}
