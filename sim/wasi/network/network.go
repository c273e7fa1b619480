// Package network dials and listens both in the simulator and natively.
//
// Under WASI, package net cannot reach other hosts. The simulator (sim/wasi) provides connections
// as special files, which this package wraps as a net.Conn or net.Listener. On other platforms it
// calls package net.
package network
