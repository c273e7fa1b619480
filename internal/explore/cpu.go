package explore

import (
	"fmt"
	"os"
	"time"
)

// loadInterval is the least time over which the load is measured. A much shorter one would be
// imprecise, because the kernel counts in ticks of 10 ms.
const loadInterval = 500 * time.Millisecond

// A cpuMeter measures the load of the host. It is not safe for concurrent use.
type cpuMeter struct {
	// read is the time of the last reading.
	read time.Time
	// busy and idle are the ticks that all CPUs had spent working and idling by then.
	busy, idle float64
	// share is the load between the last two readings, from 0 to 1.
	share float64
}

// load returns the share of all CPU time that was in use in the last interval, from 0 to 1. It
// returns 0 on a host without Linux's /proc/stat.
func (m *cpuMeter) load() float64 {
	if time.Since(m.read) >= loadInterval {
		stat, _ := os.ReadFile("/proc/stat")
		m.read = time.Now()
		m.update(string(stat))
	}
	return m.share
}

// update takes a new reading, in the format of proc_stat(5).
func (m *cpuMeter) update(stat string) {
	var user, nice, system, idle, iowait, irq, softirq, steal float64
	_, err := fmt.Sscanf(stat, "cpu %f %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal)
	busy := user + nice + system + irq + softirq + steal
	idle += iowait
	if err == nil && m.busy > 0 && busy+idle > m.busy+m.idle {
		m.share = (busy - m.busy) / (busy - m.busy + idle - m.idle)
	}
	m.busy, m.idle = busy, idle
}

// BusyHost returns a function that reports whether the host's CPUs have no time to spare. The
// function is not safe for concurrent use.
func BusyHost() func() bool {
	meter := new(cpuMeter)
	return func() bool { return meter.load() > maxLoad }
}
