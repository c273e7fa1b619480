package linearizability

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// Set sets one field by its name in the header of a history file, as in ttl=10s,
// notice_slack=500ms, promises.tokens=true or promises.requests.acquire=3.
//
// ShortestLease and ShortestBelief follow a change of ttl or max_clock_drift_ppm if they were
// those of LeasePromises, or Forever for a lock that now has a ttl. Other promises are kept.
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
	if err := strictJSON(text, &j); err != nil {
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
	if err := changed.check(); err != nil {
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

// literal returns a number or boolean if text is one, and otherwise the text.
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
