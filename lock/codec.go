package lock

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"
)

// wireRecord is the record as it is stored.
type wireRecord struct {
	V          *int              `json:"v"`
	Token      uint64            `json:"token"`
	Mode       Mode              `json:"mode,omitempty"`
	Holders    []wireHolder      `json:"holders,omitempty"`
	Queue      []wireWaiter      `json:"queue,omitempty"`
	Data       []byte            `json:"data,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
}

type wireHolder struct {
	ID            string `json:"id"`
	Owner         string `json:"owner"`
	TTLMillis     int64  `json:"ttl_ms"`
	Seq           uint64 `json:"beat"`
	ExpiresMillis int64  `json:"expires_ms,omitempty"`
	DelayMillis   int64  `json:"delay_ms,omitempty"`
	RTTMicros     uint32 `json:"rtt_us,omitempty"`
	Credit        uint64 `json:"credit,omitempty"`
	Excused       uint64 `json:"excused,omitempty"`
}

type wireWaiter struct {
	wireHolder
	Mode Mode `json:"mode,omitempty"`
}

// encode returns the record as one line of JSON.
func (s state) encode() []byte {
	w := wireRecord{V: new(formatVersion), Token: s.token, Data: s.data, Attributes: s.attributes}
	for i, e := range s.entries {
		rtt := uint32(min(e.roundTrip.Microseconds(), math.MaxUint32))
		h := wireHolder{e.id, e.owner, e.ttl.Milliseconds(), e.seq, e.expiresMillis, e.delay.Milliseconds(), rtt, e.credit, e.excused}
		switch {
		case i < s.held:
			w.Mode, w.Holders = s.entries[0].mode, append(w.Holders, h)
		case e.mode == Shared:
			w.Queue = append(w.Queue, wireWaiter{h, Shared})
		default:
			w.Queue = append(w.Queue, wireWaiter{wireHolder: h})
		}
	}
	value, _ := json.Marshal(&w) // these types always marshal
	return value
}

// maxExpiresMillis is the end of the year 9999.
const maxExpiresMillis = 253402300799999

// decodeState decodes a record. It refuses anything it does not fully understand: a
// client that guesses could take over from a live holder.
func decodeState(value []byte) (state, error) {
	var w wireRecord
	dec := json.NewDecoder(bytes.NewReader(value))
	dec.DisallowUnknownFields()
	switch err := dec.Decode(&w); { // it goes on after an unknown field, so w.V is set
	case w.V != nil && *w.V != formatVersion:
		return state{}, fmt.Errorf("it has format version %d", *w.V)
	case len(bytes.TrimSpace(value[dec.InputOffset():])) > 0, len(value) == 0:
		return state{}, errors.New("not JSON")
	case w.V == nil:
		return state{}, errors.New(`it has no "v"`)
	case err != nil:
		return state{}, err
	}
	if len(w.Holders) == 0 && w.Mode != "" {
		return state{}, fmt.Errorf("mode %q without holders", w.Mode)
	}
	s := state{token: w.Token, held: len(w.Holders), content: content{attributes: w.Attributes}}
	if len(w.Data) > 0 {
		s.data = w.Data
	}
	var err error
	add := func(h wireHolder, mode Mode) {
		e, invalid := h.entry(mode)
		s.entries, err = append(s.entries, e), cmp.Or(err, invalid)
	}
	for _, h := range w.Holders {
		add(h, w.Mode)
	}
	for _, waiter := range w.Queue {
		add(waiter.wireHolder, cmp.Or(waiter.Mode, Exclusive))
	}
	return s, cmp.Or(err, s.validate())
}

func (w *wireHolder) entry(mode Mode) (entry, error) {
	switch {
	case w.TTLMillis <= 0 || w.TTLMillis > maxTTL.Milliseconds():
		return entry{}, fmt.Errorf("ttl_ms %d is not between 1 and %d", w.TTLMillis, maxTTL.Milliseconds())
	case w.ExpiresMillis < 0 || w.ExpiresMillis > maxExpiresMillis:
		return entry{}, fmt.Errorf("expires_ms %d is out of range", w.ExpiresMillis)
	case w.DelayMillis < 0 || w.DelayMillis >= w.TTLMillis:
		return entry{}, fmt.Errorf("delay_ms %d is not a part of ttl_ms %d", w.DelayMillis, w.TTLMillis)
	}
	return entry{
		id: w.ID, owner: w.Owner, mode: mode, seq: w.Seq, expiresMillis: w.ExpiresMillis, credit: w.Credit,
		ttl: time.Duration(w.TTLMillis) * time.Millisecond, delay: time.Duration(w.DelayMillis) * time.Millisecond,
		roundTrip: time.Duration(w.RTTMicros) * time.Microsecond, excused: w.Excused,
	}, nil
}
