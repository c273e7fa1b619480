package main

import "time"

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
