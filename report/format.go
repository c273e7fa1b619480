package report

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// formatTime formats a time since the start of the run in seconds, to the millisecond.
func formatTime[T int64 | time.Duration](t T) string { return formatSeconds(int64(t), 3) }

// formatSeconds formats nanoseconds as seconds, rounded to at most nine decimals.
func formatSeconds(ns int64, decimals int) string {
	if ns < 0 {
		return "-" + formatSeconds(-max(ns, -math.MaxInt64), decimals)
	}
	perSecond := int64(math.Pow10(decimals))
	unit := int64(time.Second) / perSecond
	n := ns / unit
	if 2*(ns%unit) >= unit {
		n++
	}
	if decimals == 0 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%d.%0*d", n/perSecond, decimals, n%perSecond)
}

// maxTime, about nine years, bounds the times on a timeline, so that sums and small
// multiples of untrusted values cannot overflow.
const maxTime = int64(1) << 58

func clampTime(t int64) int64 { return min(max(t, 0), maxTime) }

func clientName(client int) string { return "c" + strconv.Itoa(client) }

func targetName(target int) string {
	if target == fault.Store {
		return "store"
	}
	return clientName(target)
}

// hexHash formats a trace hash as sixteen hex digits. It returns "" for 0, which means that there is none.
func hexHash(h uint64) string {
	if h == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", h)
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

func joinKinds(kinds []fault.Effect) string {
	words := make([]string, len(kinds))
	for i, k := range kinds {
		words[i] = string(k)
	}
	return strings.Join(words, ", ")
}
