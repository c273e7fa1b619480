// Package network lets a program connect to others and accept connections, in the simulator as
// well as outside.
//
// A Go program that was built for WASI has a package net that reaches nobody but itself. In the
// simulator (sim/wasi) it has connections by opening files with special names, and this package
// makes a net.Conn or net.Listener of them. On every other platform it calls package net.
package network
