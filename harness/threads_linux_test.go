package harness

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"
)

// With more threads than CPUs, some must wait.
func TestThreadWaitsAreMeasured(t *testing.T) {
	takesRealTime(t)
	all := threadsOf(0)
	if _, err := os.Stat(all.directory + "/" + strconv.Itoa(os.Getpid()) + "/schedstat"); err != nil {
		t.Skip("no schedstat on this system:", err)
	}
	defer all.close()
	all.waited()
	spinners := 4 * runtime.NumCPU()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(spinners))
	var spinning sync.WaitGroup
	for range spinners {
		spinning.Go(func() {
			runtime.LockOSThread()
			for from := time.Now(); time.Since(from) < 500*time.Millisecond; {
			}
		})
	}
	spinning.Wait()
	if longest := all.waited(); longest < time.Millisecond {
		t.Errorf("the longest wait is %s", longest)
	}
	if longest := threadsOf(0).waited(); longest != 0 {
		t.Errorf("the first sample reports a wait of %s, want 0", longest)
	}
}
