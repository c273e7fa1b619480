// Package safefile reads and writes the files that a user names, without losing work or data.
//
// A [Set] opens a command's result files before the work, so that a long run does not end in
// "permission denied", and keeps them from overwriting its inputs or each other. [ReadFile] reads an
// input within bounds. [Update] changes a small file that several processes may share.
package safefile
