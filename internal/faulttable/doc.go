// Package faulttable is the table of what each effect of a fault needs and means: its group, its
// impact on a lock, the unit and the bounds of its amount, and the words for it in reports. Begin
// with [Info], and look an effect up with [Describe].
//
// Package fault needs the table to parse and validate faults, so this package cannot import it, and
// knows effects and moments by their names. Package faultinfo applies the table to a whole fault.
//
// To add an effect, give it a constant in fault/effects.go, a row in table.go, and an implementation
// in the effects.go of a world: package sim or package live.
package faulttable
