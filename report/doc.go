// Package report renders results as terminal text ([Terminal]), JSON ([JSON]), JUnit XML
// ([JUnit]), an HTML page with a timeline ([HTML]) and a run folder ([WriteFolder]).
//
// # Guarantees
//
// A report only presents verdicts; it checks nothing. The same result renders to the same
// bytes on every machine. A page is a single self-contained file that is readable without
// JavaScript, in print, and in light and dark mode. Text from a history, a server or a
// scenario is untrusted: it is escaped in HTML and XML, and control characters never
// reach a terminal. Any history can be drawn, even a malformed one. For a long history
// only the events around the violation are drawn, and the page says so.
//
// A run folder is created atomically and never replaces another run. If the disk is full,
// it has the files that fit, in this order: scenario, history, verdict, page. No file is
// ever partial. The files are synced but the directory is not, so a folder may be lost if
// the host crashes.
//
// # JSON
//
// [JSON] writes one object, "lockproof.run/v1". Times are in nanoseconds where
// the name ends in _ns.
//
//	schema, subject, backend, server
//	exit_code     what the command exits with: 0, 1, 2 or 3
//	errors[]      other errors, such as an output that could not be written;
//	              absent if there were none
//	verdict       "ok", "violation", "unknown"
//	message       one sentence
//	seed, seeds, failed, undecided
//	              the first seed, how many were run, how many failed, and how
//	              many were undecided
//	seeds_wanted  how many were requested; absent for a time budget and for a
//	              single run
//	repeat        the command that runs the same seeds again; absent unless the
//	              first was drawn by --seed random
//	vacuous       why an ok would prove nothing; absent otherwise
//	interrupted, store_contract_broken
//	              absent unless true; an interrupted run is never "ok"
//	ttl_ns
//	classes       the worst verdict of each class of properties: safety, notice,
//	              liveness
//	properties[]  name, class, verdict (also "n/a"), detail; lock, at, count,
//	              size_ns, events, informational where they apply
//	coverage      acquires, grants, contended, expired, takeovers, lost,
//	              indefinite, ..., unanswered_requests; faults, by kind, of a single run
//	trace_hash    sixteen hex digits; for a sweep, over the hashes of all seeds;
//	              absent for live and interrupted runs
//	throughput    store_ops, events, virtual_seconds;
//	              wall_seconds, store_ops_per_second, x_real_time: in wall time,
//	              with as many cores as were used;
//	              core_seconds, store_ops_per_core_second, x_real_time_per_core:
//	              in CPU time, that is, per dedicated core;
//	              absent for live runs
//	latency       uncontended, contended, hand_off: count, p50_ns, p90_ns,
//	              p99_ns, max_ns
//	failover      the same, and over_ttl: p50, p90, p99, max in multiples of ttl
//	failures[]    seed, verdict, class, property, message, shrunk (absent unless
//	              true), replay ("" if no command repeats it): the first few runs
//	              that failed ("violation"), then the first few that were
//	              undecided ("unknown")
//
// If a report has several sections (a simulated sweep and a live run), runs[] holds one
// such object for each, without schema, exit_code and errors. The top-level object then
// has the worst verdict with its message, the worst verdict of each property, and all
// failures. Coverage, throughput and latency cannot be summed and are in runs[] only.
// Different subjects and backends are joined with "+". A section that could not be run is
// included as "unknown".
//
// For the probes of a lock, or a replay of one, [JSON] writes "lockproof.probe/v1". Among
// several sections, the fields from library on are in runs[].probing.
//
//	schema, exit_code, errors[], subject, backend, server, verdict, message,
//	interrupted, ttl_ns, trace_hash, wall_seconds
//	              as above
//	library       the subject's description of itself
//	findings[]    id, kind, also[], title, limitation, warning, accepted, advice;
//	              probe: the clearest probe, which showed the symptom in shown of
//	              runs, or may need earlier[]; skipped: how many probes contain its
//	              script and were not run; symptom; probes[]: the names of all that
//	              showed it; story[]; replay
//	seen[]        harm that was seen, but is no violation
//	coverage      the bounds up to which the run was exhaustive (probe.Coverage)
//	contract      what the lock declares (history.Contract)
//	profile       what was measured without faults (history.Profile)
//	calls[]       step, ops[]: the victim's requests without faults
//	not_tested[]  what, why
//	notes[]
//	planned       the number of probes, including those that were not run
//	probes[]      name; status: "ok", "violation", "warning", "limitation",
//	              "not reached" or "unknown"; reason; symptoms[]
package report
