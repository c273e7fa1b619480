package version

import (
	"encoding/base64"

	"github.com/lockproof/lockproof/backends/internal/watch"
)

var encoding = base64.RawStdEncoding

// Notice returns the message that says that key has changed: the key in base64.
//
// It carries no record. On PostgreSQL and Redis, a user with no access to the records
// can both read and send such messages.
func Notice(key string) string { return encoding.EncodeToString([]byte(key)) }

// Deliver has the waits for the key of a notice read the store, or all waits if the
// notice is malformed. A forged notice therefore costs a read and changes nothing.
func Deliver(session *watch.Session[Version], notice string) {
	key, err := encoding.DecodeString(notice)
	if err != nil {
		session.WakeAll()
		return
	}
	session.Wake(string(key))
}
