package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// AllClients is the Client of an Interval that applies to every client.
const AllClients = -1

// Params are the inputs of a verdict other than the events. With the zero value, leases never
// expire, and properties that need an unset field are n/a.
type Params struct {
	// TTL is the lease duration. 0 means that grants never expire.
	TTL time.Duration
	// MaxClockDriftPPM is the largest clock rate error that the lock must tolerate, in parts per
	// million.
	MaxClockDriftPPM int64
	// Contract says what kind of lock it is.
	Contract Contract
	// Promises are the guarantees that the lock is checked against.
	Promises Promises
	// HealAt and End are true times since the start of the run. No fault is active from HealAt
	// on, and recording stopped at End. End 0 means the time of the last event.
	HealAt time.Duration
	End    time.Duration
	// LivenessTTLs is how long a requested lock may go without a grant after HealAt, in multiples
	// of TTL. If 0, the bound is derived from RoundTrip and PollEvery, if set.
	LivenessTTLs int
	// RoundTrip is the longest round trip to the store without faults, and PollEvery the longest
	// interval between two reads by a waiter.
	RoundTrip time.Duration
	PollEvery time.Duration
	// NoticeSlack is how late a running holder may be notified that its lease has ended.
	NoticeSlack time.Duration
	// Clients is the number of clients, or 0 if unknown.
	Clients int
	// Faulty lists the intervals in which a client was paused or suspended.
	Faulty []Interval
	// Disturbed lists the intervals in which a fault or its aftermath may have cut a client off
	// from the store; Client may be AllClients. If empty, every client counts as disturbed until
	// HealAt.
	Disturbed []Interval
	// RoundTrips has, for each client, its longest round trip to the store without faults. Outages
	// then lists every interval in which a request may have failed or taken longer, including the
	// time to reconnect; Client may be AllClients. Unlike Disturbed, both describe only the network
	// and the store, and allow nothing for the lock's own timeouts.
	RoundTrips []time.Duration
	Outages    []Interval
	// Reconnect is how much longer a request takes that has to open a connection.
	Reconnect time.Duration
	// Stalls lists the intervals in which the host stalled, and with it every client and timer.
	// Lateness is the longest scheduling delay of a timer or goroutine outside those intervals.
	// Both extend every deadline.
	Stalls   []Stall
	Lateness time.Duration
	// StoreContractBroken means that faults made the store violate its own guarantees, so any
	// lock may violate any property other than Promises.Recovery.
	StoreContractBroken bool
	// LostWrites lists the true times at which the store may have forgotten writes that it had
	// acknowledged, of any lock. They start the time for Promises.Recovery, and excuse nothing
	// else. If a time is not known exactly, give the latest possible one.
	LostWrites []time.Duration
	// Profile is set if the history is that of a probe. It is then also checked for what every lock
	// owes, whatever it promises. RequestTimeout is the timeout that the clients were given, and
	// Strict makes every limitation a violation.
	Profile        *Profile
	RequestTimeout time.Duration
	Strict         bool
}

// Interval is the half-open interval [From, To) of one client, in true time since the start of
// the run.
type Interval struct {
	Client   int
	From, To time.Duration
}

// Stall is a half-open interval [From, To) in which the host stalled, in true time since the
// start of the run.
type Stall struct {
	From, To time.Duration
}

// MaxDrift returns the largest clock error that can accumulate during one TTL, rounded up.
func (p *Params) MaxDrift() time.Duration {
	return time.Duration(scalePPM(int64(p.TTL), p.MaxClockDriftPPM))
}

// scalePPM returns d x ppm / 1e6, rounded up, without overflow for realistic values.
func scalePPM(d, ppm int64) int64 {
	return d/1e6*ppm + (d%1e6*ppm+1e6-1)/1e6
}

// maxTime bounds every time and duration in a history (about 36 years), so that sums of a few
// cannot overflow.
const maxTime = int64(1) << 60

// Validate returns an error if a parameter or promise is out of range.
func (p *Params) Validate() error {
	for _, d := range []struct {
		name string
		d    time.Duration
	}{
		{"ttl", p.TTL}, {"heal_at", p.HealAt}, {"end", p.End}, {"round_trip", p.RoundTrip},
		{"poll_every", p.PollEvery}, {"notice_slack", p.NoticeSlack}, {"lateness", p.Lateness},
		{"request_timeout", p.RequestTimeout},
	} {
		if d.d < 0 || int64(d.d) > maxTime {
			return fmt.Errorf("%s %v is out of range", d.name, d.d)
		}
	}
	switch {
	case p.MaxClockDriftPPM < 0 || p.MaxClockDriftPPM >= 1e6:
		return fmt.Errorf("max_clock_drift_ppm %d must be between 0 and 999999", p.MaxClockDriftPPM)
	case p.LivenessTTLs < 0 || p.LivenessTTLs > 1e6:
		return fmt.Errorf("liveness_ttls %d is out of range", p.LivenessTTLs)
	case p.LivenessTTLs > 0 && int64(p.TTL) > maxTime/int64(p.LivenessTTLs):
		return fmt.Errorf("liveness_ttls %d x ttl %v is out of range", p.LivenessTTLs, p.TTL)
	case p.Clients < 0 || p.Clients > MaxClients:
		return fmt.Errorf("clients %d is out of range", p.Clients)
	}
	for _, f := range p.Faulty {
		if f.Client < 0 || f.Client >= MaxClients || f.From < 0 || f.To < f.From || int64(f.To) > maxTime {
			return fmt.Errorf("invalid faulty interval of client %d: %v to %v", f.Client, f.From, f.To)
		}
	}
	for _, f := range slices.Concat(p.Disturbed, p.Outages) {
		if f.Client < AllClients || f.Client >= MaxClients || f.From < 0 || f.To < f.From || int64(f.To) > maxTime {
			return fmt.Errorf("invalid disturbed interval or outage of client %d: %v to %v", f.Client, f.From, f.To)
		}
	}
	for _, s := range p.Stalls {
		if s.From < 0 || s.To < s.From || int64(s.To) > maxTime {
			return fmt.Errorf("invalid stall: %v to %v", s.From, s.To)
		}
	}
	for _, at := range p.LostWrites {
		if at < 0 || int64(at) > maxTime {
			return fmt.Errorf("lost_writes %v is out of range", at)
		}
	}
	for _, d := range append([]time.Duration{p.Reconnect}, p.RoundTrips...) {
		if d < 0 || int64(d) > maxTime {
			return fmt.Errorf("round_trips or reconnect %v is out of range", d)
		}
	}
	if p.Profile != nil {
		return errors.Join(p.Profile.Validate(), p.Contract.Validate(), p.Promises.Validate())
	}
	return errors.Join(p.Contract.Validate(), p.Promises.Validate())
}

// Duration is a time.Duration that is encoded as a JSON string, such as "10s". It also reads "forever".
type Duration time.Duration

// D returns s as a time.Duration.
func (s Duration) D() time.Duration { return time.Duration(s) }

func (s Duration) String() string { return s.D().String() }

// MarshalText implements encoding.TextMarshaler.
func (s Duration) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Duration) UnmarshalText(b []byte) error {
	if string(b) == "forever" {
		*s = Duration(Forever)
		return nil
	}
	d, err := time.ParseDuration(string(b))
	*s = Duration(d)
	return err
}

type intervalJSON struct {
	Client int      `json:"client"`
	From   Duration `json:"from"`
	To     Duration `json:"to"`
}

func intervalsToJSON(all []Interval) (j []intervalJSON) {
	for _, i := range all {
		j = append(j, intervalJSON{i.Client, Duration(i.From), Duration(i.To)})
	}
	return j
}

func intervals(j []intervalJSON) (all []Interval) {
	for _, i := range j {
		all = append(all, Interval{i.Client, time.Duration(i.From), time.Duration(i.To)})
	}
	return all
}

func convert[To, From ~int64](from []From) (to []To) {
	for _, d := range from {
		to = append(to, To(d))
	}
	return to
}

type stallJSON struct {
	From Duration `json:"from"`
	To   Duration `json:"to"`
}

// paramsJSON is Params as written in a header line.
type paramsJSON struct {
	TTL                 Duration       `json:"ttl,omitzero"`
	MaxClockDriftPPM    int64          `json:"max_clock_drift_ppm,omitempty"`
	HealAt              Duration       `json:"heal_at,omitzero"`
	End                 Duration       `json:"end,omitzero"`
	LivenessTTLs        int            `json:"liveness_ttls,omitempty"`
	RoundTrip           Duration       `json:"round_trip,omitzero"`
	PollEvery           Duration       `json:"poll_every,omitzero"`
	NoticeSlack         Duration       `json:"notice_slack,omitzero"`
	Clients             int            `json:"clients,omitempty"`
	Faulty              []intervalJSON `json:"faulty,omitempty"`
	Disturbed           []intervalJSON `json:"disturbed,omitempty"`
	RoundTrips          []Duration     `json:"round_trips,omitempty"`
	Outages             []intervalJSON `json:"outages,omitempty"`
	Reconnect           Duration       `json:"reconnect,omitzero"`
	Stalls              []stallJSON    `json:"stalls,omitempty"`
	Lateness            Duration       `json:"lateness,omitzero"`
	StoreContractBroken bool           `json:"store_contract_broken,omitempty"`
	LostWrites          []Duration     `json:"lost_writes,omitempty"`
	Contract            Contract       `json:"contract,omitzero"`
	Promises            *promisesJSON  `json:"promises,omitempty"`
	Profile             *Profile       `json:"profile,omitempty"`
	RequestTimeout      Duration       `json:"request_timeout,omitzero"`
	Strict              bool           `json:"strict,omitempty"`
	// Legacy fields of headers without promises. They are read but never written.
	PromisesNotice bool `json:"promises_notice,omitempty"`
	Tokens         bool `json:"tokens,omitempty"`
}

func (p Params) toJSON() paramsJSON {
	j := paramsJSON{
		TTL: Duration(p.TTL), MaxClockDriftPPM: p.MaxClockDriftPPM, HealAt: Duration(p.HealAt), End: Duration(p.End),
		LivenessTTLs: p.LivenessTTLs, RoundTrip: Duration(p.RoundTrip), PollEvery: Duration(p.PollEvery),
		NoticeSlack: Duration(p.NoticeSlack), Lateness: Duration(p.Lateness), Clients: p.Clients,
		StoreContractBroken: p.StoreContractBroken, Contract: p.Contract, Promises: p.Promises.toJSON(),
		Faulty: intervalsToJSON(p.Faulty), Disturbed: intervalsToJSON(p.Disturbed), Outages: intervalsToJSON(p.Outages),
		LostWrites: convert[Duration](p.LostWrites), RoundTrips: convert[Duration](p.RoundTrips),
		Reconnect: Duration(p.Reconnect), Profile: p.Profile, RequestTimeout: Duration(p.RequestTimeout), Strict: p.Strict,
	}
	for _, s := range p.Stalls {
		j.Stalls = append(j.Stalls, stallJSON{Duration(s.From), Duration(s.To)})
	}
	return j
}

// check rejects a header that has both promises and the legacy fields.
func (j *paramsJSON) check() error {
	if j.Promises != nil && (j.PromisesNotice || j.Tokens) {
		return errors.New("promises_notice and tokens belong inside promises")
	}
	return nil
}

func (j paramsJSON) params() Params {
	p := Params{
		TTL: time.Duration(j.TTL), MaxClockDriftPPM: j.MaxClockDriftPPM, HealAt: time.Duration(j.HealAt),
		End: time.Duration(j.End), LivenessTTLs: j.LivenessTTLs, RoundTrip: time.Duration(j.RoundTrip),
		PollEvery: time.Duration(j.PollEvery), NoticeSlack: time.Duration(j.NoticeSlack),
		Lateness: time.Duration(j.Lateness), Clients: j.Clients, StoreContractBroken: j.StoreContractBroken,
		Contract: j.Contract, Faulty: intervals(j.Faulty), Disturbed: intervals(j.Disturbed), Outages: intervals(j.Outages),
		LostWrites: convert[time.Duration](j.LostWrites), RoundTrips: convert[time.Duration](j.RoundTrips),
		Reconnect: time.Duration(j.Reconnect), Profile: j.Profile, RequestTimeout: j.RequestTimeout.D(), Strict: j.Strict,
	}
	if j.Promises != nil {
		p.Promises = j.Promises.promises()
	} else if j.TTL >= 0 && j.MaxClockDriftPPM >= 0 && j.MaxClockDriftPPM < 1e6 {
		p.Promises = LeasePromises(p.TTL, p.MaxClockDriftPPM)
		p.Promises.LossNotice, p.Promises.Tokens = j.PromisesNotice, j.Tokens
	}
	for _, s := range j.Stalls {
		p.Stalls = append(p.Stalls, Stall{time.Duration(s.From), time.Duration(s.To)})
	}
	return p
}

// MarshalJSON writes durations as text ("10s") and omits zero fields.
func (p Params) MarshalJSON() ([]byte, error) { return json.Marshal(p.toJSON()) }

// UnmarshalJSON reads what MarshalJSON writes.
func (p *Params) UnmarshalJSON(b []byte) error {
	var j paramsJSON
	if err := json.Unmarshal(b, &j); err != nil {
		return err
	}
	if err := j.check(); err != nil {
		return err
	}
	*p = j.params()
	return nil
}

// Set sets a field by its name in the file header, as in ttl=10s, notice_slack=500ms or
// promises.tokens=true.
//
// Setting ttl or max_clock_drift_ppm also updates ShortestLease and ShortestBelief if they had
// the values of LeasePromises, or were Forever and the lock now has a ttl. Other promises are
// unchanged.
func (p *Params) Set(name, value string) error {
	fields, err := toMap(p.toJSON())
	if err != nil {
		return err
	}
	into, path := fields, strings.Split(name, ".")
	for _, part := range path[:len(path)-1] {
		inner, ok := into[part].(map[string]any)
		if !ok {
			inner = map[string]any{}
			into[part] = inner
		}
		into = inner
	}
	into[path[len(path)-1]] = literal(value)
	text, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	var j paramsJSON
	if err := unmarshalStrict(text, &j); err != nil {
		return fmt.Errorf("%s=%s: %w", name, value, err)
	}
	changed := j.params()
	if name == "ttl" || name == "max_clock_drift_ppm" {
		was, now := LeasePromises(p.TTL, p.MaxClockDriftPPM), LeasePromises(changed.TTL, changed.MaxClockDriftPPM)
		follow := func(promise *time.Duration, was, now time.Duration) {
			if *promise == was || *promise == Forever && changed.TTL > 0 {
				*promise = now
			}
		}
		follow(&changed.Promises.ShortestLease, was.ShortestLease, now.ShortestLease)
		follow(&changed.Promises.ShortestBelief, was.ShortestBelief, now.ShortestBelief)
	}
	if err := changed.Validate(); err != nil {
		return fmt.Errorf("%s=%s: %w", name, value, err)
	}
	*p = changed
	return nil
}

func toMap(v any) (map[string]any, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	var m map[string]any
	return m, json.Unmarshal(text, &m)
}

// literal parses text as a JSON number or boolean, and otherwise returns it as a string.
func literal(text string) any {
	var v any
	if json.Unmarshal([]byte(text), &v) == nil {
		switch v.(type) {
		case float64:
			return json.Number(text)
		case bool:
			return v
		}
	}
	return text
}
