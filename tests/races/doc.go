// Package races keeps races as the author of a library would: a small lock on a real NATS server has a switch
// for each of two bugs, and testdata has a race file that fails with the bug and passes without it.
package races
