-------------------------------- MODULE Lock --------------------------------
(***************************************************************************)
(* See ../reference/lock-protocol.md. A lock is a lease record in a store  *)
(* with compare-and-swap, and a queue that only decides who tries when.    *)
(* Clients may crash, pause and give up, and the network may lose, delay,  *)
(* repeat and reorder their messages.                                      *)
(*                                                                         *)
(* Reads may be stale by any amount, so they need no action of their own.  *)
(* A client may have seen each heartbeat since it was stored, and may      *)
(* learn at any later time that its entry was a holder. It writes on top   *)
(* of the current record, because a write on a stale one has no effect.    *)
(*                                                                         *)
(* Time is true time in ticks. A clock is modeled by its error over one    *)
(* lease. All entries have the same ttl.                                   *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets, TLC

CONSTANTS
    Client,
    Modes,       \* a subset of {"exclusive", "shared"}
    TTL,
    Drift,       \* the greatest error of a clock over TTL
    MaxQueue,    \* with 0, clients try at any time, as if the queue were lost or wrong
    MaxInFlight, \* writes of one client on one revision
    WallClock,   \* TRUE for takeover by wall clock
    Successor,   \* TRUE if a release may name its successor
    Synchronous, \* TRUE if writes are applied at once and waiters use their turns
    MaxCrashes,  \* if Synchronous; otherwise there is no limit
    Broken       \* a mutation of subjects/reference/rules.go, or "none"

VARIABLES
    now,
    rec,    \* the lease record in the store
    queue,  \* the waiting tickets
    net,    \* the writes in flight that name its revision
    seen,   \* when each of its heartbeats was stored
    last,   \* the write that stored it; only the properties use this
    client,
    crashes
vars == <<now, rec, queue, net, seen, last, client, crashes>>

Max(a, b) == IF a > b THEN a ELSE b
Range(s) == {s[i] : i \in DOMAIN s}
Never == -1

(***************************************************************************)
(* Entries. Two fields are not in the real record: attempt is the call of  *)
(* Acquire that wrote the entry, and sent is when. The owner looks both up *)
(* by id and beat.                                                         *)
(***************************************************************************)
Attempt(c) == <<c, client[c].serial>>
NewEntry(c, k) == [attempt |-> <<c, k.serial>>, id |-> <<c, k.beat>>, beat |-> k.beat, mode |-> k.mode, sent |-> now]

Attempts(entries) == {e.attempt : e \in entries}
Own(c, entries) == {e \in entries : e.attempt = Attempt(c)}
Holds(c) == Own(c, rec.holders) # {}
Queued(c) == Own(c, Range(queue)) # {}

(***************************************************************************)
(* Leases. The owner counts from when it sent a heartbeat, on a clock that *)
(* may be slow. Others count from when they saw it, on one that may be     *)
(* fast. Wall clocks within their bounds show expires_ms no earlier than   *)
(* sent + TTL, so WallClock only adds behaviors.                           *)
(***************************************************************************)
Margin == IF Broken = "no-drift-margin" THEN 0 ELSE Drift

LeaseEnd(sent) ==
    IF Broken = "no-local-end" THEN now + 2 * TTL
    ELSE (IF Broken = "lease-from-reply" THEN now ELSE sent) + (TTL - Margin) + Drift

Heartbeat(e) == IF Broken = "beat-ignored" THEN <<e.id>> ELSE <<e.id, e.beat>>

ExpiresAt(e) ==
    IF WallClock THEN e.sent + TTL
    ELSE seen[Heartbeat(e)] + ((IF Broken = "early-takeover" THEN TTL \div 2 ELSE TTL) + Margin) - Drift

Expired == {e \in rec.holders : now >= ExpiresAt(e)}
Valid(c) == client[c].state = "holding" /\ now < client[c].end

(***************************************************************************)
(* Changes to a record, as in lock/rules.go.                               *)
(***************************************************************************)
Replace(r, e) == [r EXCEPT !.holders = {IF h.attempt = e.attempt THEN e ELSE h : h \in @}]

Remove(r, gone) == [r EXCEPT !.holders = @ \ gone, !.mode = IF r.holders \subseteq gone THEN "none" ELSE @]

\* The current record without expired holders. A client that saw a heartbeat late does not know yet that it has expired.
Pruned(c) == {Remove(rec, gone \ Own(c, rec.holders)) : gone \in IF Synchronous THEN {Expired} ELSE SUBSET Expired}

Compatible(held, want) ==
    /\ held = "shared" \/ Broken = "reader-joins-writer"
    /\ want = "shared" \/ Broken = "writer-joins-readers"

Open(r, mode) == r.holders = {} \/ Compatible(r.mode, mode)

KeepsToken(e) ==
    \/ Broken = "token-not-raised" /\ rec.holders # {}
    \/ Broken = "reader-token-not-raised" /\ e.mode = "shared" /\ rec.token > 0
    \/ Broken = "waiter-token-not-raised" /\ Queued(e.attempt[1])

Admit(r, e) ==
    IF r.holders # {} THEN [r EXCEPT !.holders = @ \cup {e}]
    ELSE [holders |-> {e}, mode |-> e.mode, successor |-> {}, token |-> IF KeepsToken(e) THEN r.token ELSE r.token + 1]

(***************************************************************************)
(* The queue, as in lock/queue.go. A live waiter's turn is long enough, so *)
(* a client passes only dead ones. The write that takes the lock says      *)
(* which tickets it serves; the real one has the number of the last.       *)
(***************************************************************************)
Live(t) == t.attempt = Attempt(t.attempt[1]) /\ client[t.attempt[1]].state = "waiting"

Ahead(c) == {queue[i] : i \in {i \in DOMAIN queue : \A j \in 1..i : queue[j].attempt # Attempt(c)}}

HasTurn(c) ==
    \/ MaxQueue = 0 \/ c \in rec.successor
    \/ Broken = "queue-ignored" \/ (Broken = "reader-passes-writer" /\ client[c].mode = "shared" /\ rec.mode = "shared")
    \/ /\ \A t \in Ahead(c) : ~Live(t)
       /\ \A s \in rec.successor : client[s].state # "waiting"

Served(c) == Own(c, Range(queue)) \cup IF c \in rec.successor THEN {} ELSE {t \in Ahead(c) : ~Live(t)}

(***************************************************************************)
(* The store. Once it applies a write, all others in flight name an old    *)
(* revision and will conflict, as will a duplicate.                        *)
(***************************************************************************)
Store(w, clients) ==
    /\ rec' = w.new
    /\ queue' = SelectSeq(queue, LAMBDA t : t \notin w.served)
    /\ last' = w
    /\ net' = {}
    /\ seen' = [h \in {Heartbeat(e) : e \in w.new.holders} |-> IF h \in DOMAIN seen THEN seen[h] ELSE now]
    /\ client' = [c \in Client |->
           LET own == {e \in w.new.holders : e.attempt = <<c, clients[c].serial>>}
           IN  IF own = {} THEN clients[c] ELSE [clients[c] EXCEPT !.granted = (CHOOSE e \in own : TRUE).sent]]

Apply(w) == Store(w, client) /\ UNCHANGED <<now, crashes>>

\* Client c, whose state becomes k, sends a new record. A write that changes nothing only makes
\* others conflict, which is the same as losing them.
Write(c, k, op, new) ==
    LET w == [attempt |-> <<c, k.serial>>, op |-> op, new |-> new, served |-> IF op = "take" THEN Served(c) ELSE {}]
        clients == [client EXCEPT ![c] = [k EXCEPT !.beat = @ + 1]]
    IN  /\ Cardinality({other \in net : other.attempt[1] = c}) < MaxInFlight
        /\ new # rec
        /\ IF Synchronous THEN Store(w, clients)
           ELSE net' = net \cup {w} /\ client' = clients /\ UNCHANGED <<rec, queue, seen, last>>
        /\ UNCHANGED <<now, crashes>>

(***************************************************************************)
(* Clients. granted is when a client sent the last heartbeat that has been *)
(* among the holders, and end is when its lease ends.                      *)
(***************************************************************************)
Become(c, k) == client' = [client EXCEPT ![c] = k] /\ UNCHANGED <<now, rec, queue, net, seen, last>>

NextAttempt(c, mode) ==
    [client[c] EXCEPT !.state = "waiting", !.mode = mode, !.serial = @ + 1, !.granted = Never, !.end = 0]

Acquire(c, mode) == client[c].state = "idle" /\ Become(c, NextAttempt(c, mode)) /\ UNCHANGED crashes

\* Every write of the queue drops the tickets that have expired.
Enqueue(c) ==
    /\ client[c].state = "waiting" /\ ~Queued(c) /\ ~Holds(c)
    /\ queue' = Append(SelectSeq(queue, Live), [attempt |-> Attempt(c), mode |-> client[c].mode])
    /\ Len(queue') <= MaxQueue
    /\ UNCHANGED <<now, rec, net, seen, last, client, crashes>>

\* A waiter writes an entry with a new id. It may be a holder already without knowing.
Take(c) ==
    LET e == NewEntry(c, client[c]) IN
    /\ client[c].state = "waiting"
    /\ IF Holds(c) THEN (Synchronous => now >= LeaseEnd(client[c].granted)) /\ Write(c, client[c], "heartbeat", Replace(rec, e))
       ELSE HasTurn(c) /\ \E r \in Pruned(c) : Open(r, e.mode) /\ Write(c, client[c], "take", Admit(r, e))

\* A client receives a record in which it is a holder. A lost lease stays lost.
Learn(c) ==
    LET k == client[c] IN
    /\ k.state = "waiting" \/ Valid(c)
    /\ k.granted # Never /\ LeaseEnd(k.granted) > Max(now, k.end)
    /\ Become(c, [k EXCEPT !.state = "holding", !.end = LeaseEnd(k.granted)]) /\ UNCHANGED crashes

Renew(c) ==
    /\ Valid(c)
    /\ \E h \in Own(c, rec.holders), r \in Pruned(c) :
        Write(c, client[c], "heartbeat", Replace(r, [NewEntry(c, client[c]) EXCEPT !.id = h.id]))

\* The code retries after a conflict; here it is as if the last try were the first.
Downgrade(c) ==
    LET k == NextAttempt(c, "shared") IN
    /\ "shared" \in Modes /\ client[c].state = "holding" /\ client[c].mode = "exclusive"
    /\ Holds(c) \/ Broken = "downgrade-blind"
    /\ Write(c, k, "downgrade", [rec EXCEPT !.holders = {NewEntry(c, k)}, !.mode = "shared",
                                            !.token = IF Broken = "downgrade-same-token" THEN @ ELSE @ + 1])

\* To release or to stop waiting, a client first ends its lease and then removes its entry.
Release(c) ==
    /\ client[c].state \in {"waiting", "holding"}
    /\ Become(c, [client[c] EXCEPT !.state = "leaving"]) /\ UNCHANGED crashes

Leave(c) ==
    LET named == IF Successor /\ rec.mode = "exclusive" THEN {{d} : d \in {d \in Client : Queued(d) /\ client[d].mode = "exclusive"}} ELSE {}
    IN  /\ client[c].state = "leaving" /\ Holds(c)
        /\ \E r \in Pruned(c), s \in {{}} \cup named :
            Write(c, client[c], "leave",
                  [Remove(r, IF Broken = "release-drops-readers" THEN r.holders ELSE Own(c, r.holders)) EXCEPT !.successor = s])

\* An attempt ends, which is a crash if it leaves an entry behind. Its writes stay in flight.
Stop(c) ==
    /\ client[c].state # "idle"
    /\ Become(c, [client[c] EXCEPT !.state = "idle"])
    /\ crashes' = IF Synchronous /\ Holds(c) THEN crashes + 1 ELSE crashes
    /\ crashes' <= MaxCrashes

Tick ==
    /\ Synchronous => \A c \in Client : client[c].state = "waiting" => ~Holds(c)
    /\ now' = now + 1
    /\ UNCHANGED <<rec, queue, net, seen, last, client, crashes>>

Init ==
    /\ now = 0 /\ net = {} /\ seen = <<>> /\ last = [op |-> "none"] /\ crashes = 0
    /\ rec = [token |-> 0, mode |-> "none", holders |-> {}, successor |-> {}] /\ queue = <<>>
    /\ client = [c \in Client |-> [state |-> "idle", mode |-> "none", serial |-> 0, beat |-> 0, granted |-> Never, end |-> 0]]

Next ==
    \/ Tick
    \/ \E w \in net : Apply(w)
    \/ \E c \in Client :
        \/ \E mode \in Modes : Acquire(c, mode)
        \/ Enqueue(c) \/ Take(c) \/ Learn(c) \/ Renew(c) \/ Downgrade(c) \/ Release(c) \/ Leave(c) \/ Stop(c)

Spec == Init /\ [][Next]_vars

(***************************************************************************)
(* Safety.                                                                 *)
(***************************************************************************)
MutualExclusion ==
    \A c, d \in Client : c # d /\ Valid(c) /\ Valid(d) => client[c].mode = "shared" /\ client[d].mode = "shared"

ValidLeaseIsHolder == \A c \in Client : Valid(c) => Holds(c)

\* Each grant has a greater token than all before, except that readers who join others share theirs.
TokensIncrease ==
    [][ \/ rec'.token > rec.token
        \/ /\ rec'.token = rec.token
           /\ \/ Attempts(rec'.holders) \subseteq Attempts(rec.holders)
              \/ rec.mode = "shared" /\ rec'.mode = "shared" /\ Attempts(rec.holders) \cap Attempts(rec'.holders) # {} ]_rec

\* Nobody takes the lock while a live waiter is ahead, except a named successor. A client that found
\* the queue empty has no ticket, and may pass those who arrive while its write is in flight. With
\* MaxQueue = 0 nobody is ahead, so this says nothing.
ServesWaiter(w) == \E t \in w.served : Live(t)

FIFO ==
    [][ last'.op = "take" /\ (Synchronous \/ ServesWaiter(last')) =>
        LET c == last'.attempt[1] IN c \in rec.successor \/ \A t \in Ahead(c) : ~Live(t) ]_rec

\* Only its owner writes the record while an exclusive lease is valid.
NobodyCompetes ==
    \A c \in Client : Valid(c) /\ client[c].mode = "exclusive" => \A w \in net : w.attempt[1] = c

(***************************************************************************)
(* Liveness, if Synchronous, with TTL > 1, room in the queue and no named  *)
(* successors: a waiter gets the lock unless it gives up, even if holders  *)
(* and other waiters crash.                                                *)
(***************************************************************************)
FairSpec ==
    /\ Spec /\ WF_vars(Tick)
    /\ \A c \in Client :
        /\ WF_vars(Enqueue(c) \/ Take(c))
        /\ WF_vars((client[c].state = "waiting" /\ Learn(c)) \/ (client[c].state = "holding" /\ Release(c)) \/ Leave(c))

NoStarvation == \A c \in Client : client[c].state = "waiting" ~> client[c].state # "waiting"

(***************************************************************************)
(* Times, tokens, ids and beats grow without bound, but only their         *)
(* differences matter. TLC identifies states with the same View, so it     *)
(* checks any number of grants, renewals and crashes.                      *)
(***************************************************************************)
Left(t) == Max(0, t - now)
MayLearn(c) == client[c].state = "waiting" \/ Valid(c)

EntryView(e) ==
    LET c == e.attempt[1] IN
    << e.mode,
       IF WallClock \/ Heartbeat(e) \in DOMAIN seen THEN Left(ExpiresAt(e)) ELSE Never,
       IF e.attempt # Attempt(c) \/ client[c].state = "idle" THEN <<>>
       ELSE <<c, IF MayLearn(c) THEN Left(LeaseEnd(e.sent)) ELSE 0>> >>

RecordView(r) == <<{EntryView(e) : e \in r.holders}, r.mode, r.successor>>

QueueView == LET live == SelectSeq(queue, Live) IN [i \in DOMAIN live |-> live[i].attempt[1]]

ClientView(c) ==
    LET k == client[c] IN
    IF MayLearn(c) THEN <<k.state, k.mode, Left(k.end), IF k.granted = Never THEN 0 ELSE Left(LeaseEnd(k.granted))>>
    ELSE <<k.state, k.state = "holding" /\ k.mode = "shared">>

View ==
    << RecordView(rec), QueueView,
       {<<w.attempt[1], w.op, ServesWaiter(w), w.new.token - rec.token, RecordView(w.new)>> : w \in net},
       [c \in Client |-> ClientView(c)], crashes >>

Symmetry == Permutations(Client)
=============================================================================
