package history

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/textfile"
)

// AllClients is the Client of an Interval that applies to every client.
const AllClients = -1

// Params are the inputs of a verdict other than the events. With the zero value, leases never
// expire. A property that needs a field which is not set is reported as not applicable.
type Params struct {
	// Kind says which workload produced the history. If it is empty, it follows from the other
	// fields; see InferKind.
	Kind Kind `json:"kind,omitzero"`
	// TTL is the lease duration. 0 means that grants never expire.
	TTL time.Duration `json:"ttl,omitzero"`
	// TTLs has the lease duration of each client, if the clients differ. TTL is then an upper bound.
	TTLs []time.Duration `json:"ttls,omitzero"`
	// MaxClockDriftPPM is the largest clock rate error that the lock must tolerate, in parts per
	// million.
	MaxClockDriftPPM int64 `json:"max_clock_drift_ppm,omitzero"`
	// Contract says what kind of lock it is.
	Contract Contract `json:"contract,omitzero"`
	// Assumed has the parts of Contract that nobody has declared. For example, an application's lease is
	// checked as a renewed one by default. See Declared.
	Assumed Contract `json:"assumed,omitzero"`
	// Promises are what the lock is checked against, besides the five rules.
	Promises Promises `json:"promises"`
	// Oracle is set only in Lockproof's tests of its own reference lock, and holds the further limits
	// that those tests apply. Its content may change in any version.
	Oracle json.RawMessage `json:"oracle,omitzero"`
	// HealAt is the true time from which on no fault is active.
	HealAt time.Duration `json:"heal_at,omitzero"`
	// End is the true time at which recording stopped. 0 means the time of the last event.
	End time.Duration `json:"end,omitzero"`
	// LivenessTTLs is how long a requested lock may go without a grant after HealAt, in multiples
	// of TTL. If 0, the bound is derived from RoundTrip and PollEvery, if set.
	LivenessTTLs int `json:"liveness_ttls,omitzero"`
	// RoundTrip is the longest round trip to the store without faults.
	RoundTrip time.Duration `json:"round_trip,omitzero"`
	// PollEvery is the longest interval between two reads by a waiter.
	PollEvery time.Duration `json:"poll_every,omitzero"`
	// NoticeSlack is how late a running holder may be notified that its lease has ended.
	NoticeSlack time.Duration `json:"notice_slack,omitzero"`
	// Clients is the number of clients, or 0 if unknown.
	Clients int `json:"clients,omitzero"`
	// Paused lists the intervals in which a client was paused or suspended.
	Paused []Interval `json:"paused,omitzero"`
	// Disturbed lists the intervals in which a fault or the recovery from it may have cut a client off
	// from the store; Client may be AllClients. If empty, every client counts as disturbed until
	// HealAt.
	Disturbed []Interval `json:"disturbed,omitzero"`
	// Network describes the network and the store. Unlike Params.Disturbed, its intervals do not
	// include the time that the lock's own timeouts add to a fault.
	Network
	// Unanswered lists the requests for whose reply a client of a real server waited for more than half of
	// RequestTimeout, or was still waiting when its call failed. Each interval is that wait.
	Unanswered []Interval `json:"unanswered,omitzero"`
	// Stalls lists the intervals in which the host stalled, and with it every client and timer.
	// Stalls extend the deadlines that the checker applies.
	Stalls []Stall `json:"stalls,omitzero"`
	// Lateness is the longest scheduling delay of a timer or goroutine outside the Stalls. It also
	// extends those deadlines.
	Lateness time.Duration `json:"lateness,omitzero"`
	// StoreContractBroken means that faults made the store violate its own guarantees, so even a
	// correct lock may fail.
	StoreContractBroken bool `json:"store_contract_broken,omitzero"`
	// LostWrites lists the true times at which the store may have forgotten writes that it had
	// acknowledged, of any lock. They excuse nothing unless a lost-write fault came before them.
	// If a time is not known exactly, give the latest possible one.
	LostWrites []time.Duration `json:"lost_writes,omitzero"`
	// Profile is what was measured of the lock before a probe. It must be set if Kind is a probe. In
	// a random run it is optional, and the checker reads only its fields Deadline,
	// OtherLacksDeadline, LossSignal and Session.
	Profile *Profile `json:"profile,omitzero"`
	// UnrecordedFaults means that calls and leases may have failed for reasons that the history does not
	// show, for example because the subject itself cancels some calls. Such failures are then not blamed
	// on the lock, unless they break a promise. A history without a Profile is treated in the same way.
	UnrecordedFaults bool `json:"unrecorded_faults,omitzero"`
	// Simulated means that the history is of a random run in simulated time, so that no stall can have
	// gone unrecorded.
	Simulated bool `json:"simulated,omitzero"`
	// RequestTimeout is the timeout for one request that the clients were given. The default is TTL/6.
	RequestTimeout time.Duration `json:"request_timeout,omitzero"`
	// Strict makes every warning and every limitation a violation; see Contract.
	Strict bool `json:"strict,omitzero"`
	// InterruptedAt is the true time at which the run was canceled, or 0 if it ran to its end. Such a run never passes.
	InterruptedAt time.Duration `json:"interrupted_at,omitzero"`
	// Hung is set if a simulated run ended because the subject looped forever, or blocked outside of the
	// simulator's control. It says where, as in "in example.com/mylock.(*Lock).Acquire".
	Hung string `json:"hung,omitzero"`
	// Assertions is set if the subject of a simulated run checks the results of its own calls.
	Assertions *Assertions `json:"assertions,omitzero"`
	// ThreadsExclude means that the threads of a client were seen to exclude each other in another run. If two
	// of them hold the lock in this one, the checker does not suggest declaring Contract.SharedByThreads.
	ThreadsExclude bool `json:"threads_exclude,omitzero"`
	// LaterTakeover means that another replica took over when this probe was played again. So the standby may
	// not have been ready in this run, and it is only a warning that nobody worked.
	LaterTakeover bool `json:"later_takeover,omitzero"`
	// Unreadable is set if an application's work is seen in its requests, and some of those could not be read. It
	// says why, as in "a connection of c0 is encrypted with TLS". Such a probe never passes, and missing work is no finding.
	Unreadable string `json:"unreadable,omitzero"`
	// FastForward is set if the run skipped the time in which all its programs slept. All times are then those of the
	// programs. The checker does not use the field.
	FastForward bool `json:"fast_forward,omitzero"`
}

// Network describes the network and the store. Unlike Params.Disturbed, it allows nothing for the lock's own timeouts.
type Network struct {
	// RoundTrips has, for each client, its longest round trip to the store without faults.
	RoundTrips []time.Duration `json:"round_trips,omitzero"`
	// Outages lists every interval in which a request may have failed or taken longer, including the
	// time to reconnect; Client may be AllClients.
	Outages []Interval `json:"outages,omitzero"`
	// Denials lists the intervals in which the store may have refused a client's requests with a
	// non-retryable error. The client may then have been unable to undo a write.
	Denials []Interval `json:"denials,omitzero"`
	// Hits is for the faults that pick requests by chance. It lists the requests that they hit, each
	// from when it was sent until its reply or its timeout. In a random run, such a fault excuses the
	// expiry of a lease only if it hit the holder. A renewal with an unknown outcome counts as a hit
	// even if it is not listed.
	Hits []Interval `json:"hits,omitzero"`
	// Reconnect is how much longer a request takes that has to open a connection.
	Reconnect time.Duration `json:"reconnect,omitzero"`
}

// Assertions sums up what a subject has asserted about the results of its own calls, which the events do not show.
type Assertions struct {
	// Checked is the number of assertions, and Failed the number of those that did not hold.
	Checked int `json:"checked"`
	Failed  int `json:"failed,omitzero"`
	// At, Client and Detail are the true time, the client and the message of the first that did not hold.
	At     Duration `json:"at,omitzero"`
	Client int      `json:"client,omitzero"`
	Detail string   `json:"detail,omitzero"`
}

// Interval is the half-open interval [From, To) of one client, in true time since the start of
// the run.
type Interval struct {
	// Client is the index of a client, or AllClients where that is allowed.
	Client int           `json:"client" null:"refused"`
	From   time.Duration `json:"from" null:"refused"`
	To     time.Duration `json:"to" null:"refused"`
}

// Stall is a half-open interval [From, To) in which the host stalled, in true time since the
// start of the run.
type Stall struct {
	From time.Duration `json:"from" null:"refused"`
	To   time.Duration `json:"to" null:"refused"`
}

// MaxDrift returns the largest clock error that can accumulate during one TTL, rounded up.
func (p *Params) MaxDrift() time.Duration {
	return time.Duration(scalePPM(int64(p.TTL), p.MaxClockDriftPPM))
}

// Stalled returns for how long the host stalled between two true times.
func (p *Params) Stalled(from, to time.Duration) (sum time.Duration) {
	for _, s := range p.Stalls {
		sum += max(0, min(s.To, to)-max(s.From, from))
	}
	return sum
}

// scalePPM returns d x ppm / 1e6, rounded up, without overflow for realistic values.
func scalePPM(d, ppm int64) int64 {
	return d/1e6*ppm + (d%1e6*ppm+1e6-1)/1e6
}

// Validate returns an error if a parameter or promise is out of range.
func (p *Params) Validate() error {
	err := cmp.Or(
		p.validateKind(),
		p.Contract.Validate(),
		p.Assumed.Validate(),
		p.Promises.Validate(),
		cmp.Or(p.Profile, new(Profile)).Validate(),
		checkDurations("", reflect.ValueOf(*p), Forever),
		inRange("max_clock_drift_ppm", p.MaxClockDriftPPM, 0, 999_999),
		inRange("liveness_ttls", int64(p.LivenessTTLs), 0, min(1e6, maxTime/max(1, int64(p.TTL)))),
		inRange("clients", p.Clients, 0, maxClients),
	)
	if cmp.Or(p.Kind, p.impliedKind()).IsProbe() {
		// The time limits of a probe are multiples of its ttl.
		if p.TTL == 0 {
			err = cmp.Or(err, errors.New("a probe needs a ttl"))
		}
		err = cmp.Or(err, inRange("ttl", p.TTL, 0, maxProfileTime), inRange("request_timeout", p.RequestTimeout, 0, maxProfileTime))
	}
	if len(p.Oracle) > 0 && !json.Valid(p.Oracle) {
		err = cmp.Or(err, errors.New("oracle is not JSON"))
	}
	for _, ttl := range p.TTLs {
		err = cmp.Or(err, inRange("ttls", ttl, 1, Forever))
	}
	lastClient := cmp.Or(p.Clients, maxClients) - 1
	for _, i := range p.Paused {
		err = cmp.Or(err, inRange("paused client", i.Client, 0, lastClient))
	}
	for _, i := range slices.Concat(p.Paused, p.Disturbed, p.Outages, p.Denials, p.Hits, p.Unanswered) {
		err = cmp.Or(err, inRange("client", i.Client, AllClients, lastClient), checkOrder("interval", i.From, i.To))
	}
	if a := p.Assertions; a != nil {
		err = cmp.Or(err, inRange("assertions failed", a.Failed, 0, a.Checked), inRange("assertions client", a.Client, 0, lastClient),
			inRange("assertions at", a.At.D(), 0, Forever))
	}
	for _, s := range p.Stalls {
		err = cmp.Or(err, checkOrder("stall", s.From, s.To))
	}
	return err
}

// checkOrder returns an error that mentions what if an interval ends before it begins.
func checkOrder(what string, from, to time.Duration) error {
	if to < from {
		return fmt.Errorf("invalid %s: %v to %v", what, from, to)
	}
	return nil
}

// MarshalJSON writes durations as text ("10s") and omits zero fields.
func (p Params) MarshalJSON() ([]byte, error) { return json.Marshal(textual(&p)) }

// UnmarshalJSON sets the fields that b has, in the form of MarshalJSON, and validates the result.
func (p *Params) UnmarshalJSON(b []byte) error {
	err := textfile.Unmarshal(b, textual(p))
	return cmp.Or(err, p.Validate())
}

// Set sets a field by its name in the file header, as in ttl=10s, notice_slack=500ms or
// promises.tokens=true.
//
// Setting ttl or max_clock_drift_ppm also updates ShortestLease and ShortestHold if they had
// the values of LeasePromises, or were Forever and the lock now has a ttl. Other promises are
// unchanged. Likewise, Kind follows a change of the fields that imply it.
func (p *Params) Set(name, value string) error {
	// Build a JSON object that has only this field, and decode it into a copy of p.
	text := value
	if !json.Valid([]byte(value)) || strings.ContainsAny(value, "[{n") { // neither a number nor a boolean
		text = strconv.Quote(value)
	}
	if key, ok := strings.CutPrefix(name, "oracle."); ok {
		return p.setOracle(key, json.RawMessage(text))
	}
	for _, key := range slices.Backward(strings.Split(name, ".")) {
		text = fmt.Sprintf("{%q:%s}", key, text)
	}
	changed := *p
	changed.Oracle = slices.Clone(p.Oracle)
	if p.Profile != nil {
		changed.Profile = new(*p.Profile)
	}
	kindFollows := p.Kind == p.impliedKind()
	if kindFollows {
		changed.Kind = ""
	}
	if err := changed.UnmarshalJSON([]byte(text)); err != nil {
		return fmt.Errorf("%s=%s: %w", name, value, err)
	}
	if kindFollows {
		changed.InferKind()
	}
	// Let the promises that were derived from the old lease follow the new lease.
	if name == "ttl" || name == "max_clock_drift_ppm" {
		was := LeasePromises(p.TTL, p.MaxClockDriftPPM)
		now := LeasePromises(changed.TTL, changed.MaxClockDriftPPM)
		follow := func(promise *time.Duration, was, now time.Duration) {
			if *promise == was || *promise == Forever && changed.TTL > 0 {
				*promise = now
			}
		}
		follow(&changed.Promises.ShortestLease, was.ShortestLease, now.ShortestLease)
		follow(&changed.Promises.ShortestHold, was.ShortestHold, now.ShortestHold)
	}
	if err := changed.Validate(); err != nil {
		return fmt.Errorf("%s=%s: %w", name, value, err)
	}
	*p = changed
	return nil
}

// setOracle sets one key in p.Oracle, and keeps the others. The checker validates the result.
func (p *Params) setOracle(key string, value json.RawMessage) error {
	var oracle map[string]json.RawMessage
	if len(p.Oracle) > 0 && json.Unmarshal(p.Oracle, &oracle) != nil {
		return errors.New("oracle is not a JSON object")
	}
	changed := map[string]json.RawMessage{}
	maps.Copy(changed, oracle)
	changed[key] = value
	text, err := json.Marshal(changed)
	if err == nil {
		p.Oracle = text
	}
	return err
}
