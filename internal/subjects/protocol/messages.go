package protocol

import (
	"encoding/json"
	"time"

	"github.com/lockproof/lockproof/history"
)

// RequestType is the type of a Request.
type RequestType string

// The request types. Every request except Cancel and Drop gets a response.
const (
	// Describe asks for the lock's name, promises and capabilities. It comes before Init, or is the
	// only request to its process.
	Describe RequestType = "describe"
	// Init gives the client its identity and the server's address. By the time it responds, the
	// client must be ready to acquire locks, or be connecting.
	Init RequestType = "init"
	// Acquire acquires a lock. The ID of this request identifies the lease.
	Acquire RequestType = "acquire"
	// Reenter acquires the lock of a lease again, as the same owner; with Request.Shared, in shared mode
	// inside an exclusive lease. Downgrade ends an exclusive lease and grants a shared one, with no other
	// writer in between. The ID of either request identifies the new lease.
	Reenter   RequestType = "reenter"
	Downgrade RequestType = "downgrade"
	// Cancel cancels the request with the same ID. An Acquire, Reenter or Downgrade must then get a prompt
	// response; a Release or Renew may go on. Cancel itself gets no response.
	Cancel RequestType = "cancel"
	// Check asks for the state of a lease. The harness accesses the protected resource when the
	// response arrives, whatever it says, like a holder that was paused between checking its lease
	// and writing.
	Check RequestType = "check"
	// Renew extends a lease, and Release ends it.
	Renew   RequestType = "renew"
	Release RequestType = "release"
	// Close releases all leases and ends the client. Acquires in progress fail.
	Close RequestType = "close"
	// Clock sets the clock skew of a client that can simulate it.
	Clock RequestType = "clock"
	// Drop ends the client of a channel. Its connections are already cut, and its further messages
	// are ignored.
	Drop RequestType = "drop"
)

// Grants reports whether a request of this type grants a lease if it succeeds.
func (t RequestType) Grants() bool { return t == Acquire || t == Reenter || t == Downgrade }

// Request is a line from the harness to the program. Fields that do not apply are absent.
type Request struct {
	Type RequestType `json:"type"`
	ID   int64       `json:"id"`
	// Channel, if not 0, selects one of the clients of a program with CanHostMany.
	Channel int64 `json:"channel,omitempty"`

	// Describe and Init:
	Protocol int       `json:"protocol,omitempty"`
	Settings *Settings `json:"settings,omitempty"`

	// Init:
	Client int     `json:"client,omitempty"`
	Owner  string  `json:"owner,omitempty"`
	Server *Server `json:"server,omitempty"`

	// Clock:
	Clock *ClockSkew `json:"clock,omitempty"`

	// Acquire, as in subject.Options. WaitLimit is in nanoseconds. Shared also applies to Reenter.
	Lock      string `json:"lock,omitempty"`
	Try       bool   `json:"try,omitempty"`
	Shared    bool   `json:"shared,omitempty"`
	NoRenewal bool   `json:"no_renewal,omitempty"`
	WaitLimit int64  `json:"wait_limit_ns,omitempty"`

	// Check, Renew, Release, Reenter and Downgrade: the ID of the request that granted the lease.
	Lease int64 `json:"lease,omitempty"`
}

// Settings are the lease settings of a run, in nanoseconds.
type Settings struct {
	TTL              time.Duration `json:"ttl_ns"`
	RenewEvery       time.Duration `json:"renew_every_ns"`
	PollEvery        time.Duration `json:"poll_every_ns"`
	RequestTimeout   time.Duration `json:"request_timeout_ns"`
	MaxClockDriftPPM int64         `json:"max_clock_drift_ppm"`
}

// Server describes how one client reaches the server: through its own proxy, which injects network
// faults.
type Server struct {
	// Address is host:port of the proxy.
	Address string `json:"address,omitempty"`
	// Addresses has one proxy for each server. The first is Address.
	Addresses []string `json:"addresses,omitempty"`
	// Directory is set instead of the addresses if there is no server. All clients of a run share it.
	Directory string `json:"directory,omitempty"`
	// Namespace is the run's bucket, table, collection or Kubernetes namespace, or a unique prefix
	// for keys.
	Namespace string `json:"container,omitempty"`
	User      string `json:"user,omitempty"`
	Password  string `json:"password,omitempty"`
	Token     string `json:"token,omitempty"`
	TLS       *TLS   `json:"tls,omitempty"`
}

// TLS is set if the connection is encrypted.
type TLS struct {
	// ServerName is the name in the server's certificate, which is not that of the proxy.
	ServerName string `json:"server_name,omitempty"`
	// Roots, Certificate and Key are PEM-encoded. Roots are the trusted certificate authorities; if
	// empty, the system's are used.
	Roots       string `json:"roots,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
}

// ClockSkew is the error of a client's clocks.
type ClockSkew struct {
	// RatePPM is the drift in parts per million: positive is fast, negative is slow.
	RatePPM int64 `json:"rate_ppm"`
	// Wall is the offset of the wall clock, in nanoseconds.
	Wall int64 `json:"wall_ns"`
}

// ResponseType is the type of a Response.
type ResponseType string

// The response types.
const (
	// OK means that the request succeeded. For Acquire, Check and Renew, the response says how long
	// the lease is valid.
	OK ResponseType = "ok"
	// Held means that another client holds the lock and it was definitely not acquired.
	Held ResponseType = "held"
	// Lost means that the lease ended without a release. It is a response to Check, Renew and
	// Release, and is sent unsolicited as soon as the holder is told of a loss, even after its release.
	Lost ResponseType = "lost"
	// Error means that the request failed. Unless Definite is set, it may have taken effect or may
	// do so later.
	Error ResponseType = "error"
	// Renewing and Renewed are sent unsolicited before and after each renewal attempt. A failed
	// attempt has a Message, and Definite if the store showed that the lease is lost.
	Renewing ResponseType = "renewing"
	Renewed  ResponseType = "renewed"
)

// Response is a line from the program to the harness. Fields that do not apply are absent.
type Response struct {
	Type ResponseType `json:"type"`
	// ID is the request's ID, or 0 in an unsolicited message.
	ID int64 `json:"id,omitempty"`
	// Channel is that of the client's requests.
	Channel int64 `json:"channel,omitempty"`
	// Lease, in an unsolicited message, is the ID of the acquire that granted the lease.
	Lease int64 `json:"lease,omitempty"`

	// At is the clock reading taken just before the reported state was read. If it is 0, the
	// program cannot read the clock and the time of the request is used.
	At int64 `json:"at_ns,omitempty"`
	// Valid is how long after At the holder may use the lease: nil if it knows no deadline, negative
	// if the lease expired that long ago, and 0 if it is over and the holder does not say since when.
	Valid *int64 `json:"valid_ns,omitempty"`
	// Confirmed, in an OK to Check, means that the lock itself was asked after At, and called the lease valid.
	// Otherwise OK means only that no loss is known.
	Confirmed bool `json:"confirmed,omitempty"`
	// Since, in Lost, is the last time at which the lease had certainly not been reported lost.
	Since int64 `json:"since_ns,omitempty"`
	// Started and Ended, in a response to Acquire or Release, are optional clock readings taken just
	// before the first call to the lock library and just after the last.
	Started int64 `json:"started_ns,omitempty"`
	Ended   int64 `json:"ended_ns,omitempty"`

	// Token is the fencing token of the grant, or with Held that of the holder.
	Token uint64 `json:"token,omitempty"`
	// Holder and FreeIn, in Held, are the current owner and an upper bound on its remaining lease.
	Holder string `json:"holder,omitempty"`
	FreeIn int64  `json:"free_in_ns,omitempty"`

	// Message is the error message. Definite means that the request had no effect and never will,
	// Refused that the store rejected it permanently, WaitLimit that the wait limit was reached,
	// and Unsupported that this lease cannot be renewed manually.
	Message     string `json:"message,omitempty"`
	Definite    bool   `json:"definite,omitempty"`
	Refused     bool   `json:"refused,omitempty"`
	WaitLimit   bool   `json:"wait_limit,omitempty"`
	Unsupported bool   `json:"unsupported,omitempty"`

	// Describe and Init:
	Protocol int `json:"protocol,omitempty"`
	Description
	// Wall is the program's wall clock, in nanoseconds since 1970. It is optional, and lets the harness
	// see that clock faults reach the program.
	Wall int64 `json:"wall_ns,omitempty"`
}

// A Description is what a program says about its lock in the response to Describe.
type Description struct {
	// Name should include the version of the library. Promises are written as in the
	// header of a history (docs/reference/histories.md).
	Name     string          `json:"name,omitempty"`
	Promises json.RawMessage `json:"promises,omitempty"`
	Can      []Capability    `json:"can,omitempty"`
	// LeaseKind, SharedByThreads and MaxClockSkew declare the lock's history.Contract.
	LeaseKind       history.LeaseKind `json:"lease_kind,omitempty"`
	SharedByThreads bool              `json:"shared_by_threads,omitempty"`
	MaxClockSkew    history.Duration  `json:"max_clock_skew,omitzero"`
	// Permits is the number of permits of a semaphore. It is short for the promise "holders".
	Permits int `json:"permits,omitempty"`
}

// Capability is an optional feature of a program.
type Capability string

// The capabilities.
const (
	CanShare     Capability = "shared"    // acquire in shared mode
	CanRenew     Capability = "renew"     // Renew
	CanClose     Capability = "close"     // Close
	CanSetClock  Capability = "clock"     // Clock: the lock reads a clock that can be set
	CanReenter   Capability = "reentrant" // Reenter
	CanDowngrade Capability = "downgrade" // Downgrade; needs CanShare
	// CanReadInWrite is Reenter with Request.Shared, on an exclusive lease. It needs CanShare.
	CanReadInWrite Capability = "read_in_write"
	// CanSetWallClock is the part of CanSetClock that offsets the wall clock. ClockSkew.RatePPM is ignored.
	CanSetWallClock Capability = "wall_clock"
	// CanSignalLoss means that the lock has some way to tell a holder of a loss.
	CanSignalLoss Capability = "loss"
	// NeedsExpiry requires the server to remove keys that have not been written for one ttl.
	NeedsExpiry Capability = "expiry"
	// CanHostMany means that one process can be many independent clients, each on its own channel.
	CanHostMany Capability = "many_clients"
)
