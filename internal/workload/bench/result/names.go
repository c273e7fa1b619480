package result

import "github.com/lockproof/lockproof/fault"

// The names in a result are part of the file format: benchstat compares results by name.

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
	// FailsOverName and SurvivesName are the figures of the advice, which include its margin.
	FailsOverName = "fails over within"
	SurvivesName  = "survives"
	// SlowestName is the longest failover.
	SlowestName = "slowest failover"
	// SkewBreaksName is the least clock skew that broke mutual exclusion. If none did, SkewToleratedName is
	// the greatest that was tried.
	SkewBreaksName    = "skew that breaks"
	SkewToleratedName = "skew tolerated"
	// RequestRateName is the rate of requests for one lock, of its holder and one waiter.
	RequestRateName = "requests/h"
)

// OutageName returns the name of the metric for the longest outage with an effect that cost a holder no lock.
func OutageName(e fault.Effect) string { return SurvivesName + " " + string(e) }

// Keys of labels.
const (
	CaseLabel    = "case"
	FailureLabel = "failure"
	SubjectLabel = "subject"
	TTLLabel     = "ttl"
	RenewLabel   = "renew"
)

// Values of Cell.Remark in a Tune result.
const (
	Advised = "advised"
	Nearest = "nearest" // no setting meets the needs
	Refuted = "refuted" // it met the needs, but not in the final trial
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
