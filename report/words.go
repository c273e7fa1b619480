package report

import (
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// byPhase returns the argument that corresponds to p.
func byPhase(p history.Phase, invoke, ok, fail, info string) string {
	switch p {
	case history.Invoke:
		return invoke
	case history.OK:
		return ok
	case history.Fail:
		return fail
	}
	return info
}

// describeUntil describes until when an in-doubt operation may take effect.
func describeUntil(until int64) string {
	switch {
	case until < 0:
		return "; it was never applied"
	case until == 0:
		return "; it may yet be applied"
	}
	return "; it may be applied until " + formatTime(until, false) + " s"
}

func grantName(g int64) string { return "grant " + strconv.FormatInt(g, 10) }

// describeHold returns the tooltip of a hold.
func describeHold(h *hold) string {
	text := clientName(h.client) + " holds " + grantName(h.grant)
	if h.token != 0 {
		text += ", token " + strconv.FormatUint(h.token, 10)
	}
	if h.mode == history.Shared {
		text += ", shared"
	}
	text += formatSpan(h.from, h.to)
	switch h.ended {
	case history.OpRelease:
		return text + ", until it releases it"
	case history.OpExpire:
		return text + ", until its lease expires by its own clock"
	case history.OpLost:
		return text + ", until it is notified of the loss"
	case history.OpCrash:
		return text + ", until it crashes"
	}
	return text + ", to the end of the run"
}

func describeWait(w *wait) string {
	text := clientName(w.client) + " waits for the lock"
	if w.mode == history.Shared {
		text += ", shared"
	}
	text += formatSpan(w.from, w.to)
	switch {
	case w.crashed:
		return text + ", until it crashes"
	case w.end == history.OK:
		return text + ", and gets it"
	case w.end == history.Fail && w.holder > 0:
		return text + ", and is refused: " + clientName(w.holder-1) + " holds it"
	case w.end == history.Fail:
		return text + ", and does not get it"
	case w.end == history.Info:
		return text + ", with an unknown outcome" + describeUntil(w.until)
	}
	return text + ", to the end of the run"
}

func formatSpan(from, to int64) string {
	return fmt.Sprintf(" from %s s to %s s (%s)", formatTime(from, false), formatTime(to, false),
		humanize.Duration(time.Duration(to-from)))
}
