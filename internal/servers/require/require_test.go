package require

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

type missing bool

func (m missing) Error() string { return "start it like this" }
func (m missing) Missing() bool { return bool(m) }

func TestMissingServerSkipsUnlessRequired(t *testing.T) {
	for _, c := range []struct {
		name     string
		variable string
		err      error
		skip     bool
		want     string
	}{
		{"missing", "", missing(true), true, "start it like this"},
		{"missing, wrapped", "", fmt.Errorf("open: %w", missing(true)), true, "start it like this"},
		{"missing, another is required", "nats,docstore-dynamodb,", missing(true), true, "start it like this"},
		{"missing and misspelled", "nats,dynamdb", missing(true), false, `LOCKPROOF_REQUIRE: unknown server "dynamdb"`},
		{"missing and required", "nats, dynamodb", missing(true), false, "LOCKPROOF_REQUIRE contains dynamodb: start it like this"},
		{"broken", "", errors.New("port in use"), false, "port in use"},
		{"Missing is false", "", missing(false), false, "start it like this"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(variable, c.variable)
			skip, text := decide("dynamodb", c.err)
			if skip != c.skip || !strings.Contains(text, c.want) {
				t.Fatalf("skip %v, %q; want skip %v, %q", skip, text, c.skip, c.want)
			}
		})
	}
}

func TestAvailableServerContinues(t *testing.T) {
	Available(t, "dynamodb", nil)
}
