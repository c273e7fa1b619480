package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A Contract is what the author of a lock declares about it. A declaration can turn a violation
// into a limitation, which does not fail a run: for example, two threads of a client may both hold
// a lock that declares SharedByThreads. Whatever is not declared is checked by the strictest rule.
// The zero value declares nothing.
type Contract struct {
	// Lease says what ends a grant that is not released.
	Lease LeaseKind `json:"lease,omitempty"`
	// SharedByThreads declares that the lock belongs to a client, and does not exclude its threads.
	SharedByThreads bool `json:"shared_by_threads,omitempty"`
	// MaxClockSkew, if positive, declares that the lock needs wall clocks that differ by at most this
	// much. Harm that follows a larger difference is a limitation.
	MaxClockSkew Duration `json:"max_clock_skew,omitzero"`
	// Delivery says what must happen to an interrupted task. It is set only if the clients are
	// replicas that take turns at tasks.
	Delivery Delivery `json:"delivery,omitempty"`
	// Exclusive declares that all tasks are runs of one job, and that no two of them may overlap. Such
	// a job may skip a run.
	Exclusive bool `json:"exclusive,omitempty"`
	// LongestTask, if positive, declares that a task may take this long. Harm that a slow task does
	// within that time is then a violation, and not a limitation.
	LongestTask Duration `json:"longest_task,omitzero"`
}

// LeaseKind says what ends a grant that is not released. The empty kind means that the lock does
// not declare it.
type LeaseKind string

// The kinds of leases.
const (
	// Fixed leases expire after the ttl, unless the caller renews them.
	Fixed LeaseKind = "fixed"
	// Renewed leases are renewed by the library or by its session, and expire one ttl after the
	// renewals stop.
	Renewed LeaseKind = "renewed"
	// Connection leases last as long as the holder's connection or process.
	Connection LeaseKind = "connection"
	// Permanent leases never expire, even if the holder crashes.
	Permanent LeaseKind = "permanent"
)

// Expires reports whether a lease of the kind k ends a ttl after it was taken or renewed.
func (k LeaseKind) Expires() bool { return k == Fixed || k == Renewed }

// Validate returns an error if the kind of lease or of delivery is unknown, or if a duration is
// negative or more than a day.
func (c Contract) Validate() error {
	if !slices.Contains([]LeaseKind{"", Fixed, Renewed, Connection, Permanent}, c.Lease) {
		return fmt.Errorf("unknown kind of lease %q: must be fixed, renewed, connection or permanent", c.Lease)
	}
	return cmp.Or(
		inRange("max_clock_skew", c.MaxClockSkew.D(), 0, 24*time.Hour),
		inRange("longest_task", c.LongestTask.D(), 0, 24*time.Hour),
		c.Delivery.validate(),
	)
}

// String describes c in English, as in "a fixed lease that the threads of a client share".
func (c Contract) String() string {
	text := cmp.Or(map[LeaseKind]string{
		Fixed: "a fixed lease", Renewed: "a renewed lease",
		Connection: "a lease that ends with its connection", Permanent: "a permanent lease",
	}[c.Lease], "a lease of an undeclared kind")
	if c.SharedByThreads {
		text += " that the threads of a client share"
	}
	if c.MaxClockSkew > 0 {
		text += ", with clocks that differ by at most " + c.MaxClockSkew.String()
	}
	return text
}

// Declared returns the parts of p.Contract that the author or the user has declared.
func (p *Params) Declared() Contract {
	c := p.Contract
	if p.Assumed.Lease != "" {
		c.Lease = ""
	}
	if p.Assumed.Delivery != "" {
		c.Delivery = ""
	}
	return c
}
