package version

import (
	"encoding/base64"

	"github.com/lockproof/lockproof/backends/internal/watch"
)

var encoding = base64.RawStdEncoding

// Notice returns the change notification for key, which is the key in base64.
//
// It carries no record. On PostgreSQL and Redis, a user with no access to the records
// can both read and send such messages.
func Notice(key string) string { return encoding.EncodeToString([]byte(key)) }

// Deliver wakes the waiters of the notice's key, or all waiters if the notice is
// malformed. They then read the store, so a forged notice costs only a read.
func Deliver(session *watch.Session[Version], notice string) {
	key, err := encoding.DecodeString(notice)
	if err != nil {
		session.WakeAll()
		return
	}
	session.Wake(string(key))
}
