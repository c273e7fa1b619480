// Package report renders results as terminal text ([Terminal]), JSON ([JSON]), JUnit XML
// ([JUnit]), an HTML page with lanes and diagrams ([HTML]) and a run folder ([WriteFolder]).
//
// A [Section] of random runs or of probes is first turned into one view: a verdict, findings and tables.
// Each format renders that once. Package story tells how a finding came about. Begin with
// section.go and view.go.
//
// # Guarantees
//
// A report only presents verdicts; it checks nothing. The same result renders to the same
// bytes on every machine, except that a page and a Markdown file name the date and the version of
// Lockproof. The page of one run and its Markdown file are made to be sent: they refer to no other
// file, and the paths of this machine are taken out of them.
//
// A page is a single self-contained file that is readable without
// JavaScript, in print, and in light and dark mode. Text from a history, a server or a
// scenario is untrusted: it is escaped in HTML and XML, and control characters never
// reach a terminal. Any history can be drawn, even a malformed one. For a long history
// only the events around the violation are drawn, and the page says so.
//
// A run folder is created atomically and never replaces another run. If the disk is full,
// it has the files that fit, in this order: scenario, history, verdict, race file, Markdown, page.
// No file is ever partial. The files are synced but the directory is not, so a folder may be lost if
// the host crashes.
//
// # JSON
//
// [JSON] writes one object, "lockproof.result/v1". Times are in nanoseconds where the name ends in _ns.
// Most fields are absent if they are empty or false.
//
//	schema, subject, backend, server, ttl_ns, wall_seconds
//	other_subject that of the clients c1, c3 and so on, if there are two subjects
//	exit_code     what the command exits with: 0, 1, 2 or 3
//	errors[]      other errors, such as an output that could not be written
//	verdict       "ok", "violation" or "unknown"; message says it in a sentence
//	interrupted   an interrupted run is never "ok"
//	fast_forward  idle time was skipped, and all times but wall_seconds are the programs'
//	warnings[]    what qualifies the verdict; also not_tested[] and notes[]
//	repeat        the command that runs the same seeds again, after --seed random
//	trace_hash    sixteen hex digits, for simulated runs that were not interrupted
//	findings[]    title, advice, story[], replay; id and also[], for a baseline;
//	              grade: "violation", "warning" or "limitation";
//	              accepted, unconfirmed: if so, a violation does not fail the run;
//	              symptom (verdict.Symptom), clients[];
//	              subjects[]: that of c0, c1 and so on, if there are two;
//	              run: the seed or probe of the story; it was seen in shown of runs;
//	              probes[]: all that showed it; earlier[]: probes that it may need;
//	              race: the text of its race file, or no_race: why it has none;
//	              markdown: the path of the file to send to a maintainer
//
// Random runs add:
//
//	seed, seeds, seeds_wanted, failed, undecided
//	              the first seed, and how many were run, requested, and did not pass
//	replays[]     the commands that repeat the first few seeds that did not pass
//	promised, store_contract_broken, properties[] (verdict.Property)
//	vacuous       why an ok would prove nothing
//	coverage      acquires, grants, takeovers, faults and so on (linearizability.Coverage)
//	throughput    store_ops, unanswered_requests, events, virtual_seconds;
//	              in wall time: store_ops_per_second, x_real_time; in CPU time:
//	              core_seconds, store_ops_per_core_second, x_real_time_per_core
//	latency       uncontended, uncontended_healed, contended, hand_off, failover:
//	              count, max_ns and, with enough samples, p50_ns, p90_ns and p99_ns
//
// A run in a comparison of stores ([Comparison]) also has:
//
//	comparison    faults: the name of the group; condition: the fault during the benchmarks;
//	              acquire, failover: samples, median_ns, max_ns, requests_per_grant, overloaded
//
// Probes add:
//
//	library       the subject's description of itself
//	bounds        how far the run was exhaustive (workload.Coverage)
//	contract      what the lock declares (history.Contract)
//	profile       what was measured without faults (history.Profile)
//	calls[]       step, ops[]: the requests of each call without faults
//	planned       the number of probes, including those that were not run
//	probes[]      name, reason, symptoms[]; status: "ok", "violation", "warning",
//	              "limitation", "no takeover", "not reached" or "unknown"
//
// If a report has several sections, such as simulated seeds and a live run, runs[] has an object for each. The
// top level is then the first with the worst verdict, with the findings of all.
package report
