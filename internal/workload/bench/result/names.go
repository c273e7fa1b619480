package result

import "github.com/lockproof/lockproof/fault"

// This file has the names that appear in a result. They are part of the file format and must not
// change, because tools such as benchstat match the figures of two results by name.

// Values of Distribution.Name, which says what was timed.
const (
	// AcquireName is the time from the call of an acquire to its grant.
	AcquireName = "acquire"
	// ReleaseName is the time from the call of a release to its return.
	ReleaseName = "release"
	// HandOffName is the time from the call of a release to the grant to a client that was waiting.
	HandOffName = "hand-off"
	// FailoverName is the time from a holder's failure to the grant to a client that was waiting.
	// For an application, it is how long the failure interrupted the work or a task.
	FailoverName = "failover"
	// StoreOutageName is the time from the death of the store's leader until the store grants a free lock again.
	StoreOutageName = "outage"
)

// Values of Metric.Name in an Acquire, Failover or Peers result.
const (
	// MedianName is the median of the cell's distribution. To show how steady that median is, the
	// measured times are split into consecutive groups. Metric.Samples has each group's median.
	MedianName = "p50"
	// RequestsName is the number of requests that one uncontended acquire sends to the server.
	RequestsName = "requests"
	// RoundTripsName is found in a Peers result. It is the number of replies that the acquire of a
	// free lock waits for, one after another. Requests that are in flight together count as one.
	RoundTripsName = "round trips"
	// RequestsPerGrantName is found in a Peers result. It is the number of requests that all clients
	// sent, including polls, renewals and releases, divided by the number of grants in that time.
	RequestsPerGrantName = "requests/grant"
	// BaselineRatioName is the median time of an acquire divided by the median time of a bare
	// conditional write (compare-and-swap, or CAS) to the same server, made without any lock library.
	BaselineRatioName = "acquire/CAS"
	// ReferenceRatioName is found in a Peers result, which compares several locks with the first of
	// them. It is the Change of the metric MedianName, unless the host was overloaded.
	ReferenceRatioName = "p50/reference"
	// FalseFailoversName is how often a healthy holder loses a lock in an hour, if it takes a new one after each loss.
	FalseFailoversName = "false failovers/h"
	// StoreFailoversName is the number of times that the store's leader was stopped. A Tune result may have it too.
	StoreFailoversName = "store failovers"
	// StoreLossesName is how many of those cost a healthy holder a lock.
	StoreLossesName = "store failovers with a loss"
)

// Values of Metric.Name in a Tune result, which has a cell for each lease setting. A setting is a
// ttl and a renewal interval. The advice is the text in which Tune recommends a setting and states
// its figures. An outage is a limited time in which a holder cannot reach the server.
const (
	// FailsOverName is the failover time that the advice states: the slowest measured failover plus
	// a safety margin.
	FailsOverName = "fails over within"
	// SurvivesName is the length of outage that the advice says a holder survives. It is the least
	// of the metrics that OutageName names, minus a safety margin. It is shorter still if the
	// advice covers a way to run the lock that survives less, such as a leader election.
	SurvivesName = "survives"
	// SlowestName is the time of the slowest measured failover, without a margin.
	SlowestName = "slowest failover"
	// SkewBreaksName is the least clock skew that broke the lock, which means that one client took
	// the lock while another still held it. Clock skew is the difference between the two clients'
	// wall clocks.
	SkewBreaksName = "skew that breaks"
	// SkewToleratedName is the greatest clock skew that was tried. If no skew broke the lock, a
	// cell has this metric instead of SkewBreaksName.
	SkewToleratedName = "skew tolerated"
	// RequestRateName is the number of requests per hour that a holder and one waiter send for one
	// lock. A Failover result has it in the cells that have FalseFailoversName.
	RequestRateName = "requests/h"
)

// OutageName returns the name of a metric in a Tune result, such as "survives partition". The
// metric is the longest outage of the kind e through which a holder kept its locks.
func OutageName(e fault.Effect) string { return SurvivesName + " " + string(e) }

// Values of Label.Key.
const (
	CaseLabel    = "case"    // the situation that was measured, such as "hand-off"
	FailureLabel = "failure" // how the holder was made to fail, such as "crash"
	SubjectLabel = "subject" // the lock, in a Peers result
	TTLLabel     = "ttl"     // the length of the lease
	RenewLabel   = "renew"   // the renewal interval that the lock was asked to use, or that an application showed
)

// NoFailure is the value of FailureLabel in a cell whose holders were only watched.
const NoFailure = "none"

// Values of Cell.Remark in any result.
const (
	// Partial ends the remark on a cell whose measurement was cut short.
	Partial = "partial"
	// Unchecked marks a cell in whose measurement mutual exclusion could not be checked.
	Unchecked = "exclusion not checked"
	// NoHolder marks a cell whose background faults kept a holder from acquiring a free lock.
	NoHolder = "no holder gets the lock"
)

// Values of Cell.Remark in a Tune result.
const (
	// Advised marks the setting that meets the user's Needs and is recommended.
	Advised = "advised"
	// Nearest marks the setting that comes nearest to the Needs, if no setting meets them.
	Nearest = "nearest"
	// Refuted marks a setting that seemed to meet the Needs, but did worse than its stated figures
	// when it was tested again.
	Refuted = "refuted"
)

// Values of Cell.Remark in a Peers result, which compares several locks with the first of them.
// They say how the cell's lock compares with that first lock.
const (
	Faster = "faster"
	Slower = "slower"
	Alike  = "about the same"
	// Noisy means that the samples vary too much, or are too few, to tell whether the locks differ.
	Noisy = "too noisy to compare"
	// NotCompared means that one of the two locks was measured on an overloaded host, or lacks a figure.
	NotCompared = "not compared"
	// Worse means that a time or a number of requests exceeds the limit that the user has set for regressions.
	Worse = "worse"
	// Within means that none of them exceeds that limit.
	Within = "ok"
)
