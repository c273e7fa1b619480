package report

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// formatTime formats a time since the start of the run in seconds, to the millisecond or,
// if micro is set, the microsecond.
func formatTime(ns int64, micro bool) string {
	sign := ""
	if ns < 0 {
		sign, ns = "-", -max(ns, -math.MaxInt64)
	}
	unit, digits := int64(time.Millisecond), 3
	if micro {
		unit, digits = int64(time.Microsecond), 6
	}
	perSecond := int64(time.Second) / unit
	n := ns / unit
	if ns%unit >= unit/2 {
		n++
	}
	fraction := strconv.FormatInt(n%perSecond+perSecond, 10)[1:]
	return sign + strconv.FormatInt(n/perSecond, 10) + "." + fraction[:digits]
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

// hexHash formats a trace hash as sixteen hex digits.
func hexHash(h uint64) string {
	digits := strconv.FormatUint(h, 16)
	return strings.Repeat("0", 16-len(digits)) + digits
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

func joinKinds(kinds []fault.Kind) string {
	words := make([]string, len(kinds))
	for i, k := range kinds {
		words[i] = string(k)
	}
	return strings.Join(words, ", ")
}
