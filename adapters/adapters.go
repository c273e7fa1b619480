// Package adapters embeds the source files of the adapter kits, with a small working adapter for
// each. An adapter is a program through which Lockproof calls a lock library. README.md describes
// the kits, and "locksim init" copies one to your project with [Kit.Write].
package adapters

import "embed"

// Files has a directory for each language: go, java, node and python.
//
//go:embed python/*.py node/*js java/*.java go/mylock/main.go go/lockproof/lockproof.go
var Files embed.FS
