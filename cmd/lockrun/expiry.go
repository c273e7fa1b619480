package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// schedule computes when to signal a job so that it is gone when its lease expires.
// All times are on the clock of lock.SystemRuntime.
//
//	renewed          terminateAt               killAt    watcher   end
//	   ├──────────────────┼─────── grace ─────────┼─ margin/2 ─┼────┤
//	                   SIGTERM                 SIGKILL      SIGKILL
//
// The watcher sends the second SIGKILL, in case lockrun itself is paused.
type schedule struct{ ttl, grace time.Duration }

// margin allows for late timers and for the time that a process takes to die.
func (s schedule) margin() time.Duration { return s.ttl / 10 }

func (s schedule) killAt(end time.Duration) time.Duration { return end - s.margin() }

func (s schedule) terminateAt(end time.Duration) time.Duration { return s.killAt(end) - s.grace }

func (s schedule) watcherAt(end time.Duration) time.Duration { return end - s.margin()/2 }

// expiryFile tells the job when its lease expires. If a write fails or the job reads
// late, the job sees an earlier time than the true one, which is safe.
type expiryFile struct{ dir *tempdir.Dir }

// newExpiryFile returns nil if the file cannot be created; the job then runs without it.
func newExpiryFile(end time.Duration) *expiryFile {
	dir, err := tempdir.New("lease")
	if err != nil {
		return nil
	}
	n := &expiryFile{dir}
	if n.write(end) != nil {
		n.remove()
		return nil
	}
	return n
}

func (n *expiryFile) path() string { return filepath.Join(n.dir.Path(), "end") }

// write replaces the file atomically.
func (n *expiryFile) write(end time.Duration) error {
	next := n.path() + ".next"
	if err := os.WriteFile(next, []byte(seconds(end)+"\n"), 0o644); err != nil {
		return err
	}
	return os.Rename(next, n.path())
}

func (n *expiryFile) remove() { _ = n.dir.Remove() } // on failure the next lockrun removes it

// seconds formats d in seconds, like /proc/uptime.
func seconds(d time.Duration) string {
	return fmt.Sprintf("%d.%09d", d/time.Second, d%time.Second)
}
