// Package figures has the tests that keep what the documents quote equal to its source: the table in
// the README, the page of benchmarks, and the code in the guide to backends.
package figures
