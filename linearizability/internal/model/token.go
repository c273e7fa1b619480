package model

// tokenState is what the model Lease remembers about the fencing tokens that a lock has
// issued. The zero value means that the lock has issued no token.
type tokenState struct {
	greatest uint64 // the greatest token of any hold
	ofWriter uint64 // the token of the latest writer (exclusive hold)
	writer   int    // the client of the latest writer
}

// afterAcquire returns the state after h is acquired, and whether the token of h is allowed.
//
// A writer's token must be greater than all earlier tokens. A reader's token need only be greater
// than the tokens of earlier writers, because readers do not exclude each other.
func (t tokenState) afterAcquire(h *Hold) (next tokenState, legal bool) {
	// floor is the token that h must exceed.
	floor := t.greatest
	if h.Shared {
		floor = t.ofWriter
	}
	token := h.Token
	if token == 0 {
		// The token is unknown. Assume the smallest legal token, because it leaves the most room
		// for later holds.
		token = floor + 1
	}
	// ofOtherWriter is true if the floor is the token of a writer of another client.
	ofOtherWriter := floor == t.ofWriter && h.Client != t.writer
	// As an exception, a client that acquires its own lease again may get the same token again. That
	// token then equals the floor. It must not be the token of another client's writer, because that
	// lease is not the client's own.
	kept := h.Reacquired && token == floor && !ofOtherWriter
	t.greatest = max(t.greatest, token)
	if !h.Shared {
		t.ofWriter = token
		t.writer = h.Client
	}
	return t, token > floor || kept
}
