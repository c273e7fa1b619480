package history

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
)

// formerPromises are the keys that earlier versions wrote under "promises" for the reference lock, and
// that are now under "oracle". The list is closed.
var formerPromises = []string{
	"keeps_trying", "grants_free", "call_limit", "try_round_trips", "renew_every", "hand_off",
	"hand_off_round_trips", "exact", "recovery", "max_round_trip", "max_quiet_round_trip", "max_outage",
	"wait_grants", "wait_round_trips", "fair_after", "strict_order", "reserves", "withdraws", "dead_waiters",
	"revives_readers", "revives_writers",
}

// upgradeHeader returns the header line with its formerPromises moved, so that a saved history keeps its
// verdict. It returns the line itself if it has none of them, or is invalid.
func upgradeHeader(line []byte) []byte {
	var head, promises map[string]json.RawMessage
	if _, err := unmarshalStrict(line, &head); err != nil || json.Unmarshal(head["promises"], &promises) != nil {
		return line
	}
	oracle := map[string]json.RawMessage{}
	for _, key := range formerPromises {
		if value, ok := promises[key]; ok {
			oracle[key] = value
			delete(promises, key)
		}
	}
	if len(oracle) == 0 || head["oracle"] != nil {
		return line
	}
	// What has just been decoded can be encoded.
	head["promises"], _ = json.Marshal(promises)
	head["oracle"], _ = json.Marshal(oracle)
	line, _ = json.Marshal(head)
	return line
}

// oracleKey returns the key in Params.Oracle that a name for Params.Set stands for, if any. Such a name is
// "oracle.KEY" or, as in earlier versions, "promises.KEY".
func oracleKey(name string) (key string, ok bool) {
	section, key, ok := strings.Cut(name, ".")
	return key, ok && (section == "oracle" || section == "promises" && slices.Contains(formerPromises, key))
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
