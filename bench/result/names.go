package result

// Names of the distributions that more than one package refers to. Like all names in a
// result they are part of the file format: Diff matches by name.
const (
	// HandOffName is the time from a release with waiters to the grant to another client.
	HandOffName = "hand-off"
	// FailoverName is the time from a holder's failure to the next grant.
	FailoverName = "failover"
	// DetectName and AcquireName are the two phases of a failover, and ResumeName is the
	// time from the grant to the new holder's first protected write.
	DetectName  = "detect"
	AcquireName = "acquire"
	ResumeName  = "resume"
	// OutageName is the time from the old holder's last protected write to the new one's first.
	OutageName = "outage"
	// OverheadName is a failover minus what remained of the lease.
	OverheadName = "beyond the lease"
	// ReacquiredName is the time from a release with waiters to a grant to the releaser.
	ReacquiredName = "taken again"
)

// Names of the metrics that count the samples of HandOffName and ReacquiredName.
const (
	HandOffCountName    = "handed to another"
	ReacquiredCountName = "taken again by its releaser"
)

// Names of the metrics of a Tune result.
const (
	// FailoverP99Name is the 99th percentile of FailoverName.
	FailoverP99Name = "failover p99"
	// FalseFailoversName is the rate at which a healthy holder loses its lease.
	FalseFailoversName = "false failovers/h"
	// TwiceAsOftenName and TwiceAsLongName are that rate with the profile's episodes doubled
	// in frequency or in length.
	TwiceAsOftenName = FalseFailoversName + ", episodes twice as often"
	TwiceAsLongName  = FalseFailoversName + ", episodes twice as long"
	// RequestsName is the rate of store requests for one lock.
	RequestsName = "requests/lock-hour"
	// OnFrontName is 1 for a setting on the Pareto front and 0 otherwise.
	OnFrontName = "on front"
	// ReadUnitsName, WriteUnitsName and CostName are what the requests cost on DynamoDB.
	ReadUnitsName  = "read units/lock-hour"
	WriteUnitsName = "write units/lock-hour"
	CostName       = "cost/month"
)

// SourceLabel is the label that tells simulated cells of a Tune result from live ones.
const (
	SourceLabel     = "source"
	SourcePredicted = "predicted"
	SourceMeasured  = "measured"
)
