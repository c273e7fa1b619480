// Package remote measures a lock between machines: each runs some of the clients of one measurement, on a store
// that all of them reach. A coordinator tells them what to do over a NATS server, by requests alone, so that
// nothing is left there whoever dies.
//
//	agent        joins, and answers what its clock shows, again and again
//	coordinator  says what to do next ─► all agents do it ─► events, by the clock of each agent
//
// The events are translated into the time of the coordinator, each with the error that the comparison of the
// clocks leaves. A figure that this error would decide is withheld, and so is one for which a clock has jumped.
package remote
