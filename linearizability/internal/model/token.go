package model

// tokenState has the greatest fencing tokens that a lock has issued.
type tokenState struct {
	greatest, ofWriter uint64
	writer             int // the client that has ofWriter
}

// after returns the state after h is acquired, and whether its token allows that. A writer's token
// must exceed all earlier ones, and a reader's those of earlier writers. An unknown token is taken
// to be the smallest that is legal.
func (t tokenState) after(h *Hold) (next tokenState, legal bool) {
	floor := t.greatest
	if h.Shared {
		floor = t.ofWriter
	}
	token := h.Token
	if token == 0 {
		token = floor + 1
	}
	ofOtherWriter := floor == t.ofWriter && h.Client != t.writer
	kept := h.Reacquired && token == floor && !ofOtherWriter
	t.greatest = max(t.greatest, token)
	if !h.Shared {
		t.ofWriter, t.writer = token, h.Client
	}
	return t, token > floor || kept
}
