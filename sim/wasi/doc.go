// Package wasi runs unmodified programs on the nodes of a simulated world.
//
// A program is a WebAssembly file that uses the system interface WASI preview 1. The go command
// makes one of any Go program:
//
//	GOOS=wasip1 GOARCH=wasm go build -o mylock.wasm ./mylock
//
// Such a program has one thread and learns everything from its host, which here is the simulator:
//
//	time           the node's clocks, with all that faults do to them
//	random numbers a stream of the world's Chooser
//	sleeping       the node waits, and time passes
//	connections    sim.Conn, through the client's link: /dev/tcp/HOST/PORT and /dev/listen/PORT
//	files          a Disk in memory
//
// So it runs deterministically with everything that it links: goroutines, tickers, a client
// library, or a whole server. Pauses, suspends, crashes and clock faults affect it like any process
// of a node.
//
// # What is different from a native program
//
// There is one thread, and a goroutine runs until it blocks: a data race is not seen, and of the
// ways in which goroutines can interleave only those that differ in the order of messages and
// timers are tried. Computing takes no time, but every look at the clock takes a little.
//
// # What ends a program
//
// Besides its own end: an allocation beyond the limit, a system call with an address outside of its
// memory, and work without end (SpinError). Error says which it was, with what the program last
// wrote to standard error.
package wasi
