package sim

import "time"

// BootOf returns the reading of n's clock at the start of the run.
func BootOf(n *Node) time.Duration { return n.clock.boot }

// Workers returns the number of idle coroutines.
func Workers(w *World) int { return len(w.freeWorkers) }

// Pending returns how many events are queued.
func Pending(w *World) int { return len(w.queue.events) }

// Paused reports whether the process is stopped by a pause or suspend.
func (n *Node) Paused() bool { return n.stopped > 0 }

// StopUnsetAlarm stops the alarm that a crashed process gets.
func StopUnsetAlarm() bool { return alarm{}.stop() }
