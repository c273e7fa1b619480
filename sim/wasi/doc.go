// Package wasi runs unmodified programs on the nodes of a simulated world.
//
// A program is a WebAssembly module that uses WASI preview 1. Any Go program can be built as one:
//
//	GOOS=wasip1 GOARCH=wasm go build -o mylock.wasm ./mylock
//
// Such a program has one thread and gets all its input from its host, which here is the simulator:
//
//	time           the node's clocks, subject to clock faults
//	random numbers a stream of the world's Chooser
//	sleeping       the node waits, and time passes
//	connections    sim.Conn, through the client's link: /dev/tcp/HOST/PORT and /dev/listen/PORT
//	files          a Disk in memory
//
// So it runs deterministically with everything that it links: goroutines, tickers, a client
// library, or a whole server. Pauses, suspends, crashes and clock faults affect it like any process
// of a node.
//
// # Differences from a native program
//
// There is one thread, and a goroutine runs until it blocks. Data races are not detected, and
// goroutine interleavings vary only with the order of messages and timers. Computation takes no
// virtual time, but each clock reading takes a little.
//
// # Termination
//
// A program is killed if it exceeds its memory limit, passes an invalid address to a system call,
// or spins without blocking. [Process.Err] reports the reason and the tail of standard error.
package wasi
