package scenario

const (
	MinInterval = minInterval
	MinTTL      = minTTL
	MaxDuration = maxDuration
)

var CommonPromises = commonPromises

// Permille returns the value of a setting that is a probability.
func (s WorkloadSetting) Permille(w *Workload) uint64 { return *s.chanceField(w) }
