package figures_test

import (
	"path/filepath"
	"strings"
	"testing"
)

// A figure is a number in a guide, and the line of Go from which it comes. The guides give no measurements:
// those are in results/, with their commits.
type figure struct{ guide, phrase, dir, source string }

var figures = []figure{
	{"benchmark", "tries each kind 30 times", "internal/workload/bench", "finalOutages = 30"},
	{"benchmark", "A median needs 6 samples", "internal/workload/bench/result", "MinSamples = 6"},
	{"benchmark", "answers within 4ms", "sim", "defaultMaxLatency = 2 * time.Millisecond"},
	{"benchmark", "stalled for a tenth of the time", "internal/workload/bench", "maxStalledShare = 0.1"},
	{"benchmark", "A p99 needs 368 samples", "internal/stats", "TailProbability = 0.025"},
	{"fast-forward", "in three tries", "internal/workload", "Attempts = 3"},
	{"lockrun", "that ttl is at most 30 seconds", "lock", "maxPace = 30 * time.Second"},
	{"lockrun", "lockrun exits with 125", "cmd/lockrun", "exitInternal = 125"},
	{"lockrun", "The default ttl is 30 seconds", "cmd/lockrun", "defaultTTL = 30 * time.Second"},
	{"lockrun", "at most a sixth of the ttl later", "cmd/lockrun", "overtimeDivisor = 6"},
	{"lockrun", "and at most 5 seconds", "cmd/lockrun", "maxOvertime = 5 * time.Second"},
	{"lockrun", "A short wait may still last 3 seconds", "cmd/lockrun", "minSilence = 3 * time.Second"},
	{"operate", "a format version, now 3", "lock", "formatVersion = 3"},
	{"probe", "a lease of one second", "internal/explore", "defaultTTL = time.Second"},
	{"probe", "usually for 70 seconds", "linearizability/limits", "unmeasuredTakeover = 70 * time.Second"},
	{"probe", "every script of up to three calls", "internal/executor/script", "Depth = 3"},
	{"probe", "and some of four", "internal/executor/script", "Reach = 4"},
	{"probe", "up to two further calls after a fault", "internal/executor/script", "Continued = 2"},
	{"probe", "at least 25 times the ttl", "internal/workload/timing", "return 25 *"},
	{"servers", "with Java 25 and Maven", "internal/servers/local", "dynamoDBJava = 25"},
	{"servers", "ttlMonitorSleepSecs=1", "internal/servers/local", "ttlMonitorSleepSecs=1"},
	{"servers", "--election-timeout 500", "internal/servers/local", `etcdElectionTimeout = "500"`},
	{"servers", "tickTime=100", "internal/servers/local", "tickTime=100"},
	{"servers", "three independent Redis servers", "internal/servers/setup", "ClusterSize = 3"},
	{"servers", "sigs.k8s.io/kind@v0.30.0", "internal/servers/container", "sigs.k8s.io/kind@v0.30.0"},
	{"singleton", "within about three seconds", "internal/workload/leader", "leastWatch = 3 * time.Second"},
	{"sweeps", "takes over its work after 15 seconds", "cmd/internal/locksim", "sweepDefaultWorkerTimeout = 15 * time.Second"},
	{"sweeps", "at most 2,048 probes in progress", "cmd/internal/fleet", "maxOutstanding = 2048"},
	{"use-the-lock", "`Config.TTL`, 30 s by default", "lock", "cmp.Or(cfg.TTL, 30*time.Second)"},
	{"use-the-lock", "that ttl is at most 30 s", "lock", "maxPace = 30 * time.Second"},
	{"use-the-lock", "at most 250 ms after a suspend", "lock", "checkEvery = 250 * time.Millisecond"},
	{"use-the-lock", "a round trip of up to a tenth of the ttl", "internal/subjects/reference", "p.MaxRoundTrip = s.TTL / 10"},
	{"use-the-lock", "0.4 ttl if nobody else wants the lock", "internal/subjects/reference", "p.MaxQuietRoundTrip = s.TTL * 2 / 5"},
}

func TestFiguresOfTheGuides(t *testing.T) {
	for _, f := range figures {
		if !strings.Contains(words(read(t, "docs/guides/"+f.guide+".md")), f.phrase) {
			t.Errorf("%s.md no longer says %q; change this list too", f.guide, f.phrase)
		}
		files, _ := filepath.Glob(filepath.Join(root, f.dir, "*.go")) // the pattern is valid
		found := false
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") {
				code := words(read(t, filepath.Join(f.dir, filepath.Base(file))))
				found = found || hasWhole(code, f.source)
			}
		}
		if !found {
			t.Errorf("%s no longer has %q, so %s.md may be wrong to say %q", f.dir, f.source, f.guide, f.phrase)
		}
	}
}

// hasWhole reports whether code has the text, and not merely a longer number that begins like it.
func hasWhole(code, text string) bool {
	for _, rest := range strings.Split(code, text)[1:] {
		if rest == "" || !strings.ContainsAny(rest[:1], "0123456789_.") {
			return true
		}
	}
	return false
}
