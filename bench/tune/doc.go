// Package tune recommends lease settings for the reference lock.
//
// A short TTL gives a fast failover, but costs more requests and more false failovers, in
// which a healthy holder loses its lease. Run calibrates the simulator with the latency of a
// real store, predicts all three for a grid of settings under a Profile of faults, and picks
// the fastest setting whose false failovers stay within a budget.
package tune
