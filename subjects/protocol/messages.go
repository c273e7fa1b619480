package protocol

import "encoding/json"

// RequestType is the type of a Request.
type RequestType string

// The requests. Each is answered, except Cancel.
const (
	// Describe asks what the lock is and what it promises. It comes before Init, or in a
	// process of its own that is not used for anything else.
	Describe RequestType = "describe"
	// Init says who the client is and where the server is. The client must be ready to
	// acquire locks when it answers, or try to be.
	Init RequestType = "init"
	// Acquire acquires a lock. The ID of this request then names the lease.
	Acquire RequestType = "acquire"
	// Cancel gives up the acquire with the same ID. That is answered soon, one way or the
	// other; Cancel itself is not.
	Cancel RequestType = "cancel"
	// Check asks for the state of a lease. The harness uses the resource that the lock protects
	// when the answer arrives, whatever it says, as a holder would that was stopped between
	// looking at its lease and writing.
	Check RequestType = "check"
	// Renew extends a lease, and Release ends it.
	Renew   RequestType = "renew"
	Release RequestType = "release"
	// Close releases all leases and ends the client. Acquires in progress fail.
	Close RequestType = "close"
	// Clock sets the rate and the wall clock's error of a client that can simulate them.
	Clock RequestType = "clock"
)

// Request is a line from the harness to the program. Fields that do not apply are absent.
type Request struct {
	Type RequestType `json:"type"`
	ID   int64       `json:"id"`

	// Of Describe and Init:
	Protocol int       `json:"protocol,omitempty"`
	Settings *Settings `json:"settings,omitempty"`

	// Of Init:
	Client int     `json:"client,omitempty"`
	Owner  string  `json:"owner,omitempty"`
	Server *Server `json:"server,omitempty"`

	// Of Clock:
	Clock *ClockSkew `json:"clock,omitempty"`

	// Of Acquire, as in subjects.Options. WaitLimit is in nanoseconds.
	Lock      string `json:"lock,omitempty"`
	Try       bool   `json:"try,omitempty"`
	Shared    bool   `json:"shared,omitempty"`
	NoRenewal bool   `json:"no_renewal,omitempty"`
	WaitLimit int64  `json:"wait_limit_ns,omitempty"`

	// Lease is the ID of the acquire that granted it. Of Check, Renew and Release.
	Lease int64 `json:"lease,omitempty"`
}

// Settings are the lease settings of a run, in nanoseconds.
type Settings struct {
	TTL              int64 `json:"ttl_ns"`
	RenewEvery       int64 `json:"renew_every_ns"`
	PollEvery        int64 `json:"poll_every_ns"`
	RequestTimeout   int64 `json:"request_timeout_ns"`
	MaxClockDriftPPM int64 `json:"max_clock_drift_ppm"`
}

// Server is a server as one client reaches it: through its own proxy, which injects the network
// faults.
type Server struct {
	// Address is host:port of the proxy.
	Address string `json:"address,omitempty"`
	// Namespace is the name of the bucket, table, collection or namespace of this run, or a
	// unique prefix for keys.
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
	// Roots, Certificate and Key are in PEM. Roots are the authorities that the server's
	// certificate may come from; empty: those of the system.
	Roots       string `json:"roots,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
}

// ClockSkew is how far the clocks of a client are wrong.
type ClockSkew struct {
	// RatePPM is by how many parts per million the clock runs fast, or slow if negative.
	RatePPM int64 `json:"rate_ppm"`
	// Wall is what is added to the wall clock, in nanoseconds.
	Wall int64 `json:"wall_ns"`
}

// ResponseType is the type of an Answer.
type ResponseType string

// The answers.
const (
	// OK: the request was carried out. The Answer to Acquire, Check and Renew says for how long
	// the lease is valid.
	OK ResponseType = "ok"
	// Held: another client holds the lock, and it was certainly not acquired.
	Held ResponseType = "held"
	// Lost: the lease is over without having been released. It answers Check, Renew and Release,
	// and is sent unasked as soon as the holder is told of a loss.
	Lost ResponseType = "lost"
	// Error: the request failed. Unless Definite is set, it may have taken effect, or may do so
	// later.
	Error ResponseType = "error"
	// Renewing and Renewed are sent unasked, before and after each attempt to renew a lease. If it
	// failed, there is a Message; with Definite, the store has shown that the lease is lost.
	Renewing ResponseType = "renewing"
	Renewed  ResponseType = "renewed"
)

// Response is a line from the program to the harness. Fields that do not apply are absent.
type Response struct {
	Type ResponseType `json:"type"`
	// ID is that of the request; 0 if nobody asked.
	ID int64 `json:"id,omitempty"`
	// Lease is the ID of the acquire that granted it. Of what nobody asked for.
	Lease int64 `json:"lease,omitempty"`

	// At is when what the answer says was so, read before looking at it. 0: the program cannot
	// read the clock, and the time of the request counts.
	At int64 `json:"at_ns,omitempty"`
	// Valid is for how long after At the holder may use the lease; negative if it is over. nil:
	// the lease has no end that its holder knows.
	Valid *int64 `json:"valid_ns,omitempty"`
	// Since is the last time at which the lease was certainly not yet reported lost. Of Lost.
	Since int64 `json:"since_ns,omitempty"`

	// Token is the fencing token of the grant, or with Held that of the holder.
	Token uint64 `json:"token,omitempty"`
	// Holder is the owner who holds the lock, and FreeIn the longest time for which it can. Of
	// Held.
	Holder string `json:"holder,omitempty"`
	FreeIn int64  `json:"free_in_ns,omitempty"`

	// Message says what went wrong. Definite: the request certainly had no effect and never will.
	// Refused: the store refused it for good. WaitLimit: the wait limit was reached.
	Message   string `json:"message,omitempty"`
	Definite  bool   `json:"definite,omitempty"`
	Refused   bool   `json:"refused,omitempty"`
	WaitLimit bool   `json:"wait_limit,omitempty"`

	// Of the answer to Describe and Init:
	Protocol int `json:"protocol,omitempty"`
	// Of the answer to Describe. Name should include the version of the library. Promises are
	// written as in the header of a history (docs/histories.md).
	Name     string          `json:"name,omitempty"`
	Promises json.RawMessage `json:"promises,omitempty"`
	Can      []Capability    `json:"can,omitempty"`
}

// Capability is something that not every lock can do.
type Capability string

// The abilities.
const (
	CanShare    Capability = "shared" // acquire in shared mode
	CanRenew    Capability = "renew"  // Renew
	CanClose    Capability = "close"  // Close
	CanSetClock Capability = "clock"  // Clock: the lock reads a clock that can be set
	// NeedsExpiry: the server must remove keys that have not been written for the length of a lease.
	NeedsExpiry Capability = "expiry"
)
