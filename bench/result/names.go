package result

// The names in a result are part of the file format: Diff matches by name.

// Names of distributions.
const (
	// AcquireName is the time from the call of an acquire to its grant.
	AcquireName = "acquire"
	// HandOffName is the time from the call of a release to the grant to a client that was waiting.
	HandOffName = "hand-off"
	// FailoverName is the time from a holder's failure to the grant to a client that was waiting.
	FailoverName = "failover"
)

// Names of the metrics of an Acquire, Failover or Peers result.
const (
	// MedianName is the median of the cell's distribution, with a sample for each round.
	MedianName = "p50"
	// RequestsName is the number of requests of one acquire.
	RequestsName = "requests"
	// BaselineRatioName is the median acquire over the median raw conditional write.
	BaselineRatioName = "acquire/CAS"
	// ReferenceRatioName is a peer's median over that of the reference lock.
	ReferenceRatioName = "p50/reference"
	// FalseFailoversName is how often a healthy holder loses its lock.
	FalseFailoversName = "false failovers/h"
)

// Names of the metrics of a Tune result.
const (
	// SlowestName is the longest failover.
	SlowestName = "slowest failover"
	// PartitionName and PauseName are the longest partition and pause that cost a holder no lock.
	PartitionName = "survives partition"
	PauseName     = "survives pause"
	// SkewBreaksName is the least clock skew that broke mutual exclusion. If none did, SkewToleratedName is
	// the greatest that was tried.
	SkewBreaksName    = "skew that breaks"
	SkewToleratedName = "skew tolerated"
	// RequestRateName is the rate of requests for one lock, of its holder and one waiter.
	RequestRateName = "requests/h"
)

// Keys of labels.
const (
	CaseLabel    = "case"
	FailureLabel = "failure"
	SubjectLabel = "subject"
	TTLLabel     = "ttl"
	RenewLabel   = "renew"
	// SourceLabel is Measured or Predicted, in a Tune result.
	SourceLabel = "source"
)

// Values of SourceLabel.
const (
	Measured  = "measured"
	Predicted = "predicted"
)

// Values of Cell.Remark in a Tune result: the setting that meets the needs, or that comes closest.
const (
	Advised = "advised"
	Nearest = "nearest"
)

// Values of Cell.Remark in a Peers result: how a peer compares with the reference.
const (
	Faster = "faster"
	Slower = "slower"
	Alike  = "about the same"
	// Noisy means that the samples show neither a difference nor its absence.
	Noisy = "too noisy to compare"
	// NotCompared means that one of the two was measured on an overloaded host.
	NotCompared = "not compared"
)
