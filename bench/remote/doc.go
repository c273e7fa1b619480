// Package remote benchmarks a lock across machines. An agent on each machine runs some of
// the clients against a shared store. A coordinator drives the agents with NATS requests,
// so no state is left on the server if either side dies.
//
// Agents timestamp events with their own clocks, which the coordinator samples
// continuously. It converts each timestamp to an interval on its own clock, and omits a
// measurement if that uncertainty dominates it or if a clock jumped.
package remote
