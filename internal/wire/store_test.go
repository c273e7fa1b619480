package wire_test

import (
	"testing"

	"github.com/lockproof/lockproof/internal/wire"
)

// A story can tell whose ticket a key is only if its id reads as it does in a record.
func TestKeysOfTicketsAreShortened(t *testing.T) {
	const id = "0123456789abcdef0123456789abcdef"
	const ninth, tenth = "q/00000000000000000009-" + id + "-shared", "q/00000000000000000010-" + id + "-shared"
	got := wire.StoreCall(0, "Put", tenth, "", []byte(id)).Text
	if want := "Put q/10-01234567...-shared: 01234567..."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	got = wire.ScanReply([]string{tenth, ninth})
	if want := "keys: 9-01234567...-shared 10-01234567...-shared"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
