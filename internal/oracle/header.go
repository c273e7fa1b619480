package oracle

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/textfile"
)

// maxCount bounds the counts of [Guarantees], so that their sums cannot overflow.
const maxCount = 1 << 20

// Encode returns g as the value of history.Params.Oracle: a JSON object in which durations are text,
// such as "10s".
func (g Guarantees) Encode() json.RawMessage {
	object := map[string]any{}
	for field, value := range reflect.ValueOf(&g).Elem().Fields() {
		if !value.IsZero() {
			object[field.Tag.Get("json")] = pointerTo(value)
		}
	}
	text, _ := json.Marshal(object) // booleans, integers and durations cannot fail
	return text
}

// Decode reads what [Guarantees.Encode] writes. It returns an error for an unknown key, a value that is
// out of range, and guarantees that contradict each other.
func Decode(text json.RawMessage) (g Guarantees, err error) {
	if len(text) == 0 {
		return g, nil
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(text, &object); err != nil {
		return g, fmt.Errorf("oracle: %w", err)
	}
	for field, value := range reflect.ValueOf(&g).Elem().Fields() {
		key := field.Tag.Get("json")
		if given, ok := object[key]; ok && string(given) != "null" && (textfile.Unmarshal(given, pointerTo(value)) != nil || !inRange(value)) {
			return Guarantees{}, fmt.Errorf("oracle: invalid %s %s", key, given)
		}
		delete(object, key)
	}
	switch {
	case len(object) > 0:
		err = fmt.Errorf("oracle: unknown guarantee %q", slices.Sorted(maps.Keys(object))[0])
	case g.StrictOrder && (g.FairAfter == 0 || g.WaitRoundTrips == 0):
		err = errors.New("oracle: strict_order needs fair_after and wait_round_trips")
	case g.MaxRoundTrip == 0 && max(g.MaxQuietRoundTrip, g.MaxOutage) > 0:
		err = errors.New("oracle: max_quiet_round_trip and max_outage need max_round_trip")
	}
	return g, err
}

// pointerTo returns a pointer to a field of Guarantees, of the type that encodes the field as JSON.
func pointerTo(field reflect.Value) any {
	if d, ok := field.Addr().Interface().(*time.Duration); ok {
		return (*history.Duration)(d)
	}
	return field.Addr().Interface()
}

// inRange reports whether a field of Guarantees is neither negative nor too large to compute with.
func inRange(field reflect.Value) bool {
	switch v := field.Interface().(type) {
	case time.Duration:
		return 0 <= v && v <= history.Forever
	case int:
		return 0 <= v && v <= maxCount
	}
	return true
}
