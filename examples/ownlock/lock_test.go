package ownlock

import (
	"testing"

	"github.com/lockproof/lockproof/locktest"
)

// The build tag "bug" selects a Release that deletes another holder's record, which
// "go test -tags bug" finds.
//
// Clock faults are left out, because a lock that trusts the wall clock cannot survive them.
func TestOwnLock(t *testing.T) {
	locktest.Run(t, Spec(), locktest.Faults("none", "network"))
}
