package history

import (
	"encoding/json"

	"github.com/lockproof/lockproof/internal/textfile"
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
	if textfile.Unmarshal(line, &head) != nil || json.Unmarshal(head["promises"], &promises) != nil {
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
