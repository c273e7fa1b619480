// Package slow is the switch for tests that take long or need more than Go.
//
// "go test ./..." skips them; "LOCKPROOF_FULL=1 go test ./..." runs them too.
package slow

import (
	"flag"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// Variable is the name of the environment variable that enables slow tests.
const Variable = "LOCKPROOF_FULL"

// Timeout is how long a test waits for another process before it concludes that the process hangs.
// It is no measure of speed: beside other tests, a command may get a tenth of a CPU.
const Timeout = 10 * time.Minute

// Enabled reports whether slow tests run: LOCKPROOF_FULL is neither empty nor 0.
func Enabled() bool {
	v := os.Getenv(Variable)
	return v != "" && v != "0"
}

// Test skips the calling test unless slow tests are enabled. It also keeps the test off the store of the user's lockrun.
func Test(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("slow, or needs more than Go; set " + Variable + "=1 to run it")
	}
	forgetStores()
}

// forgetStores unsets the variables that select a server for tests, but may have been exported for lockrun.
var forgetStores = sync.OnceFunc(func() {
	for _, name := range []string{"LOCKPROOF_DYNAMODB_ENDPOINT", "LOCKPROOF_POSTGRES_URL", "LOCKPROOF_REDIS_URL"} {
		_ = os.Unsetenv(name) // it fails only for an invalid name
	}
})

// Simulation is Test for a long simulation, which is also skipped under the race
// detector: it runs one goroutine at a time, and would take many times as long.
func Simulation(t testing.TB) {
	t.Helper()
	Test(t)
	if Race {
		t.Skip("a long simulation; run it without -race")
	}
}

// Size returns full if slow tests are enabled, and quick otherwise. It scales a
// number of seeds or iterations.
func Size[T any](quick, full T) T {
	if Enabled() {
		return full
	}
	return quick
}

// Overlap lets more parallel tests run at once than there are CPUs. It is for the TestMain of a
// package whose tests mostly wait. It does nothing with slow tests or the race detector, which would
// then overload a small host. The flag -parallel takes precedence.
func Overlap() {
	if !Enabled() && !Race && runtime.GOMAXPROCS(0) < 8 {
		_ = flag.Set("test.parallel", "8") // package testing has defined the flag, and parses it later
	}
}

// ballast is the block of CollectRarely.
var ballast []byte

// CollectRarely is for the TestMain of a package that simulates or checks many runs. Such
// tests have a small heap and allocate quickly, so CollectRarely keeps an unused block on the heap,
// which makes garbage collection less frequent. Unlike a higher GOGC, the block adds little
// to a large heap.
func CollectRarely() {
	if ballast == nil {
		ballast = make([]byte, 64<<20)
	}
}

// Main calls CollectRarely, runs the tests, and exits.
func Main(m *testing.M) {
	CollectRarely()
	os.Exit(m.Run())
}
