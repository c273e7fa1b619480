package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// maxTime bounds every time and duration in a history (about 36 years), so that sums of a few
// cannot overflow.
const maxTime = int64(1) << 60

// Forever is the ShortestLease of a lock whose grants never expire.
const Forever = time.Duration(maxTime)

// Duration is a time.Duration that is encoded as a JSON string, such as "10s". It also reads "forever".
type Duration time.Duration

// D returns s as a time.Duration.
func (s Duration) D() time.Duration { return time.Duration(s) }

// String formats s like a time.Duration.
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

// textual returns a view of *p for encoding/json, in which each time.Duration is a [Duration], and
// so is written as "10s" instead of as a number. The view shares the memory of *p, which is safe
// because both types have the same layout. The view has no methods, so a MarshalJSON method can
// encode it without calling itself.
func textual[T any](p *T) any {
	return reflect.NewAt(textualType(reflect.TypeFor[T]()), reflect.ValueOf(p).UnsafePointer()).Interface()
}

// textualType returns t with each time.Duration in its fields and elements replaced by [Duration].
func textualType(t reflect.Type) reflect.Type {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		return reflect.TypeFor[Duration]()
	case t.Kind() == reflect.Slice && t != reflect.TypeFor[json.RawMessage]():
		return reflect.SliceOf(textualType(t.Elem()))
	case t.Kind() == reflect.Struct:
		fields := slices.Collect(t.Fields())
		for i := range fields {
			fields[i].Type = textualType(fields[i].Type)
		}
		return reflect.StructOf(fields)
	}
	return t
}

// checkDurations returns an error if a duration anywhere in v is negative or greater than limit.
// The error refers to the duration by name, followed by the JSON names of the fields that lead to
// it.
func checkDurations(name string, v reflect.Value, limit time.Duration) (err error) {
	switch {
	case v.Type() == reflect.TypeFor[time.Duration](), v.Type() == reflect.TypeFor[Duration]():
		return inRange(strings.TrimSpace(name), time.Duration(v.Int()), 0, limit)
	case v.Kind() == reflect.Slice:
		for _, element := range v.Seq2() {
			err = cmp.Or(err, checkDurations(name, element, limit))
		}
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			err = cmp.Or(err, checkDurations(strings.TrimSpace(name)+" "+key, value, limit))
		}
	}
	return err
}

// inRange returns an error that mentions name unless v is between lowest and highest, inclusive.
func inRange[T cmp.Ordered](name string, v, lowest, highest T) error {
	if v < lowest || v > highest {
		return fmt.Errorf("%s %v is out of range", name, v)
	}
	return nil
}
