-------------------------------- MODULE Queue -------------------------------
(***************************************************************************)
(* The queue of ../lock/protocol.md. It decides when a call may            *)
(* enter the lock's record: as its holder, or in its list of readers.      *)
(* Lock.tla shows that whoever enters in conflict with an earlier call is  *)
(* granted only after that call's lease, so leases are left out here.      *)
(*                                                                         *)
(* Each call is made once, and releases as soon as it is granted. A scan   *)
(* reads one key at a time, in any order. Order needs fresh scans.         *)
(***************************************************************************)
EXTENDS Integers, FiniteSets

CONSTANTS
    Writer, Reader, \* the ids of calls, as numbers, since ids break ties
    MaxFailures,    \* calls that crash, give up or lose their tickets
    Burst,          \* TRUE if all calls arrive at once and scans are snapshots, to allow for more calls
    Broken          \* the rule that clients get wrong, or "none"

VARIABLES
    queue,   \* the stored tickets
    call,    \* the state of each call
    entered, \* the calls that have been in the lock's record
    failed,  \* the calls that do not keep a ticket alive
    owed     \* for each call, the calls that the promise puts before it; only Order uses this
vars == <<queue, call, entered, failed, owed>>

Call == Writer \cup Reader
Ids(tickets) == {t.id : t \in tickets}
Conflict(c, d) == c \in Writer \/ d \in Writer

Before(s, t) == s.number < t.number \/ (s.number = t.number /\ s.id < t.id)

InTheWay(tickets, c) ==
    CASE Broken = "queue-ignored" -> {}
      [] Broken = "reader-passes-writer" /\ c \in Reader -> {}
      [] OTHER -> {t \in tickets : Conflict(t.id, c)}

\* A ticket is at the front if none before it is in its way.
AtFront(tickets, t) == InTheWay({s \in tickets : Before(s, t)}, t.id) = {}

NextNumber(tickets) ==
    IF tickets = {} THEN 1
    ELSE 1 + CHOOSE n \in {t.number : t \in tickets} : \A t \in tickets : t.number <= n

(***************************************************************************)
(* A call is "new", "arriving" until it has a ticket, "waiting" with one,  *)
(* "evicting" if it is a writer in the record, or "done".                  *)
(***************************************************************************)
NewCall == [
    state |-> "new",
    number |-> 0,   \* of its ticket
    unread |-> {},  \* the calls whose keys its scan has yet to read
    scan |-> {},    \* the other tickets that this scan has found
    leaders |-> {}] \* the readers that it will list, if this scan confirms them
In(state) == [NewCall EXCEPT !.state = state]

Scanned(c) == call[c].state \in {"arriving", "waiting"} /\ call[c].unread = {}
RecordOpen == \A c \in Writer : call[c].state # "evicting"

Scan(c, k) == [k EXCEPT !.scan = {}, !.unread = Call \ {c}]

\* The tickets in the way of a call, by its scan.
Ahead(c) ==
    InTheWay({t \in call[c].scan : call[c].state = "arriving" \/ Before(t, [id |-> c, number |-> call[c].number])}, c)

\* The other readers at the front of the queue, by a reader's scan.
Leaders(c) == IF c \in Writer THEN {} ELSE Ids({t \in call[c].scan : AtFront(call[c].scan, t)}) \cap Reader

Arrive(c) ==
    /\ call[c].state = "new"
    /\ call' = [call EXCEPT ![c] = Scan(c, In("arriving"))]
    /\ owed' = [owed EXCEPT ![c] = {d \in Ids(queue) \ (entered \cup failed) : Conflict(c, d)}]
    /\ UNCHANGED <<queue, entered, failed>>

ReadKey(c) ==
    /\ \E ids \in {IF Burst THEN call[c].unread ELSE {d} : d \in call[c].unread} :
        call' = [call EXCEPT ![c].unread = @ \ ids, ![c].scan = @ \cup {t \in queue : t.id \in ids}]
    /\ UNCHANGED <<queue, entered, failed, owed>>

\* A call takes a ticket if one is in its way, or if it has found the lock held.
TakeTicket(c) ==
    LET number == NextNumber(call[c].scan) IN
    /\ Scanned(c) /\ call[c].state = "arriving"
    /\ queue' = queue \cup {[id |-> c, number |-> number]}
    /\ call' = [call EXCEPT ![c] = Scan(c, [In("waiting") EXCEPT !.number = number])]
    /\ UNCHANGED <<entered, failed, owed>>

\* A waiter may scan again at any time: a ticket may have expired, or a watch may have reported a
\* deletion wrongly. Only a scan lets it pass a ticket.
Rescan(c) ==
    /\ Scanned(c) /\ call[c].state = "waiting" /\ call[c].leaders = {} /\ Ahead(c) # {}
    /\ call' = [call EXCEPT ![c] = Scan(c, @)]
    /\ UNCHANGED <<queue, entered, failed, owed>>

\* A waiter with a watch waits for the last ticket in its way, and one that polls for several in
\* turn. Whichever it chooses, it must scan again once all are gone.
MustRescan(c) == Ahead(c) \cap queue = {} /\ Rescan(c)

\* One scan may have found a reader but missed a writer that came just before it. The next scan
\* cannot miss that writer.
Confirm(c) ==
    /\ Scanned(c) /\ Ahead(c) = {} /\ call[c].leaders = {} /\ Leaders(c) # {}
    /\ call' = [call EXCEPT ![c] = Scan(c, [@ EXCEPT !.leaders = Leaders(c)])]
    /\ UNCHANGED <<queue, entered, failed, owed>>

Enter(c) ==
    LET company == IF Broken = "listed-after-one-scan" THEN Leaders(c) ELSE Leaders(c) \cap call[c].leaders IN
    /\ Scanned(c) /\ (RecordOpen \/ c \in entered)
    /\ Ahead(c) = {} \/ call[c].leaders # {}
    /\ entered' = entered \cup {c} \cup IF RecordOpen THEN company ELSE {}
    /\ call' = [call EXCEPT ![c] = In(IF c \in Writer THEN "evicting" ELSE "done")]
    /\ UNCHANGED <<queue, failed, owed>>

\* A reader may have been listed while tickets that come before its own were still on their way.
\* It must not wait for those, since their writers may be waiting for it.
NoticeListing(c) ==
    /\ call[c].state = "waiting" /\ c \in entered /\ Broken # "listing-unnoticed"
    /\ call' = [call EXCEPT ![c] = In("done")]
    /\ UNCHANGED <<queue, entered, failed, owed>>

\* A writer is granted once the listed readers have left.
Finish(c) ==
    /\ call[c].state = "evicting"
    /\ \A r \in entered \cap Reader : call[r].state = "done"
    /\ call' = [call EXCEPT ![c] = In("done")]
    /\ UNCHANGED <<queue, entered, failed, owed>>

\* A call may go on without knowing that its ticket has expired.
Fail(c) ==
    /\ call[c].state = "waiting" /\ Cardinality(failed) < MaxFailures
    /\ failed' = failed \cup {c}
    /\ call' \in {call, [call EXCEPT ![c] = In("done")]}
    /\ UNCHANGED <<queue, entered, owed>>

\* A ticket is deleted by its owner, or by another call once it has expired. It does not matter
\* which call that is: if the one that has deleted the first ticket stops, another is now the first.
Delete(c) ==
    /\ c \in Ids(queue)
    /\ IF c \in failed THEN Broken # "dead-ticket-kept" ELSE call[c].state \in {"evicting", "done"}
    /\ queue' = {t \in queue : t.id # c}
    /\ UNCHANGED <<call, entered, failed, owed>>

Init ==
    /\ queue = {}
    /\ call = [c \in Call |-> In(IF Burst THEN "arriving" ELSE "new")]
    /\ entered = {}
    /\ failed = {}
    /\ owed = [c \in Call |-> {}]

Progress ==
    \E c \in Call :
        \/ Arrive(c) \/ ReadKey(c) \/ TakeTicket(c) \/ MustRescan(c) \/ Confirm(c)
        \/ Enter(c) \/ NoticeListing(c) \/ Finish(c) \/ Delete(c)

Next == Progress \/ \E c \in Call : Rescan(c) \/ Fail(c)

Spec == Init /\ [][Next]_vars

\* If A's ticket is stored before B calls, and A keeps it alive, B does not enter first, unless
\* both are readers.
Order == \A b \in entered : owed[b] \subseteq entered \cup failed

\* Every step uses something up, except for a scan that a waiter need not have made, and that
\* holds up nobody else. Hence every call ends, unless all are stuck.
NobodyIsStuck == (\E c \in Call : call[c].state # "done") => ENABLED Progress
=============================================================================
