-------------------------------- MODULE Lock --------------------------------
(***************************************************************************)
(* See ../reference/lock-protocol.md. A lock is one record in a store with *)
(* compare-and-swap. Clients may crash, pause and give up, and the network *)
(* may lose, delay, repeat and reorder their messages.                     *)
(*                                                                         *)
(* There are no reads, which only adds behaviors. A client writes on top   *)
(* of the current record, and may have seen each heartbeat since it was    *)
(* stored. It may learn at any later time that its entry was a holder.     *)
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
    MaxQueue,    \* with 0, clients only try
    MaxInFlight, \* writes of one client on one revision
    WallClock,   \* TRUE for takeover by wall clock
    Successor,   \* TRUE if a release may name its successor
    Synchronous, \* TRUE if writes are applied at once and waiters renew in time
    MaxCrashes,  \* if Synchronous; otherwise there is no limit
    Broken       \* a mutation of subjects/reference/rules.go, or "none"

VARIABLES
    now,
    rec,    \* the record in the store
    net,    \* the writes in flight that name its revision
    seen,   \* when each of its heartbeats was stored
    last,   \* the write that stored it; only the properties use this
    client,
    crashes
vars == <<now, rec, net, seen, last, client, crashes>>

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

Entries(r) == r.holders \cup Range(r.queue)
Attempts(entries) == {e.attempt : e \in entries}
Own(c, entries) == {e \in entries : e.attempt = Attempt(c)}
Holds(c) == Own(c, rec.holders) # {}
HasEntry(c) == Own(c, Entries(rec)) # {}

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

Expired == {e \in Entries(rec) : now >= ExpiresAt(e)}
Valid(c) == client[c].state = "holding" /\ now < client[c].end

(***************************************************************************)
(* Changes to a record, as in lock/rules.go.                               *)
(***************************************************************************)
Enqueue(r, e) ==
    IF Broken = "queue-ignored" \/ (Broken = "reader-passes-writer" /\ e.mode = "shared" /\ r.mode = "shared")
    THEN [r EXCEPT !.queue = <<e>> \o @]
    ELSE [r EXCEPT !.queue = Append(@, e)]

Replace(r, e) ==
    LET New(old) == IF old.attempt = e.attempt THEN e ELSE old
    IN  [r EXCEPT !.holders = {New(h) : h \in @}, !.queue = [i \in DOMAIN @ |-> New(@[i])]]

\* The mutation makes the grant that follows this removal repeat the token.
Remove(r, gone, mutation) ==
    LET holders == r.holders \ gone
        queue == SelectSeq(r.queue, LAMBDA e : e \notin gone)
    IN  [holders |-> holders, queue |-> queue, mode |-> IF holders = {} THEN "none" ELSE r.mode,
         token |-> IF Broken = mutation /\ r.holders # {} /\ holders = {} /\ queue # <<>> THEN r.token - 1 ELSE r.token]

Compatible(held, want) ==
    /\ held = "shared" \/ Broken = "reader-joins-writer"
    /\ want = "shared" \/ Broken = "writer-joins-readers"

NextToken(r, mode) ==
    IF Broken = "reader-token-not-raised" /\ mode = "shared" /\ r.token > 0 THEN r.token ELSE r.token + 1

RECURSIVE Grant(_)
Grant(r) ==
    LET first == Head(r.queue)
        granted == [r EXCEPT !.holders = @ \cup {first}, !.queue = Tail(@)]
    IN  IF r.queue = <<>> THEN r
        ELSE IF r.holders = {} THEN Grant([granted EXCEPT !.mode = first.mode, !.token = NextToken(r, first.mode)])
        ELSE IF Compatible(r.mode, first.mode) THEN Grant(granted)
        ELSE r

\* The records that r may advance to. A client that saw a heartbeat late does not know yet that it has expired.
Advance(r) == {Grant(Remove(r, gone, "token-not-raised")) : gone \in IF Synchronous THEN {Expired} ELSE SUBSET Expired}

(***************************************************************************)
(* The store. Once it applies a write, all others in flight name an old    *)
(* revision and will conflict, as will a duplicate.                        *)
(***************************************************************************)
Store(w, clients) ==
    /\ rec' = w.new
    /\ last' = w
    /\ net' = {}
    /\ seen' = [h \in {Heartbeat(e) : e \in Entries(w.new)} |-> IF h \in DOMAIN seen THEN seen[h] ELSE now]
    /\ client' = [c \in Client |->
           LET own == {e \in w.new.holders : e.attempt = <<c, clients[c].serial>>}
           IN  IF own = {} THEN clients[c] ELSE [clients[c] EXCEPT !.granted = (CHOOSE e \in own : TRUE).sent]]

Apply(w) == Store(w, client) /\ UNCHANGED <<now, crashes>>

\* Client c, whose state becomes k, sends the changed record, advanced. A write that changes nothing
\* only makes others conflict, which is the same as losing them.
Write(c, k, op, changed) ==
    /\ Cardinality({w \in net : w.attempt[1] = c}) < MaxInFlight
    /\ \E new \in Advance(changed) :
        LET w == [attempt |-> <<c, k.serial>>, op |-> op, new |-> new]
            clients == [client EXCEPT ![c] = [k EXCEPT !.beat = @ + 1]]
        IN  /\ new # rec /\ Len(new.queue) <= MaxQueue
            /\ IF Synchronous THEN Store(w, clients)
               ELSE net' = net \cup {w} /\ client' = clients /\ UNCHANGED <<rec, seen, last>>
    /\ UNCHANGED <<now, crashes>>

(***************************************************************************)
(* Clients. granted is when a client sent the last heartbeat that has been *)
(* among the holders, and end is when its lease ends.                      *)
(***************************************************************************)
Become(c, k) == client' = [client EXCEPT ![c] = k] /\ UNCHANGED <<now, rec, net, seen, last>>

NextAttempt(c, mode) ==
    [client[c] EXCEPT !.state = "waiting", !.mode = mode, !.serial = @ + 1, !.granted = Never, !.end = 0]

Acquire(c, mode) == client[c].state = "idle" /\ Become(c, NextAttempt(c, mode)) /\ UNCHANGED crashes

Renewed(c) == \E e \in Own(c, Entries(rec)) : e.sent = now

\* A waiter appends its entry or renews it, with a new id. It may be a holder without knowing.
Join(c) ==
    LET e == NewEntry(c, client[c]) IN
    /\ client[c].state = "waiting"
    /\ Synchronous => ~Renewed(c)
    /\ Write(c, client[c], "heartbeat", IF HasEntry(c) THEN Replace(rec, e) ELSE Enqueue(rec, e))

\* A client without an entry may pass the queue if it removes all holders. If Synchronous, a holder is
\* never late, so they have crashed.
PassQueue(c) ==
    /\ client[c].state = "waiting" /\ ~HasEntry(c)
    /\ rec.holders # {} /\ rec.holders \subseteq Expired /\ rec.queue # <<>>
    /\ Synchronous => \A h \in rec.holders, d \in Client : h.attempt = Attempt(d) => client[d].state = "idle"
    /\ Write(c, client[c], "pass",
             Remove([rec EXCEPT !.queue = <<NewEntry(c, client[c])>> \o @], rec.holders, "token-not-raised"))

\* A client receives a record in which it is a holder. A lost lease stays lost.
Learn(c) ==
    LET k == client[c] IN
    /\ k.state = "waiting" \/ Valid(c)
    /\ k.granted # Never /\ LeaseEnd(k.granted) > Max(now, k.end)
    /\ Become(c, [k EXCEPT !.state = "holding", !.end = LeaseEnd(k.granted)]) /\ UNCHANGED crashes

Renew(c) ==
    /\ Valid(c)
    /\ \E h \in Own(c, rec.holders) :
        Write(c, client[c], "heartbeat", Replace(rec, [NewEntry(c, client[c]) EXCEPT !.id = h.id]))

\* The code retries after a conflict; here it is as if the last try were the first.
Downgrade(c) ==
    LET k == NextAttempt(c, "shared") IN
    /\ "shared" \in Modes /\ client[c].state = "holding" /\ client[c].mode = "exclusive"
    /\ Holds(c) \/ Broken = "downgrade-blind"
    /\ Write(c, k, "downgrade", [rec EXCEPT !.holders = {NewEntry(c, k)}, !.mode = "shared",
                                            !.token = IF Broken = "downgrade-same-token" THEN @ ELSE @ + 1])

\* To release or to stop waiting, a client first ends its lease and then removes its entry.
\* One that has none only advances the record.
Release(c) ==
    /\ client[c].state \in {"waiting", "holding"}
    /\ Become(c, [client[c] EXCEPT !.state = "leaving"]) /\ UNCHANGED crashes

Leave(c) ==
    LET gone == IF Broken = "successor-joins-readers" /\ Holds(c) /\ rec.queue # <<>>
                THEN rec.holders ELSE Own(c, Entries(rec))
        r == Remove(rec, gone, "successor-token-not-raised")
    IN  /\ client[c].state = "leaving"
        /\ \/ Write(c, client[c], "leave", r)
           \/ /\ Successor /\ Holds(c) /\ rec.mode = "exclusive"
              /\ \E s \in Range(r.queue) :
                  /\ s # Head(r.queue) /\ s.mode = "exclusive"
                  /\ Write(c, client[c], "successor", [r EXCEPT !.queue = <<s>> \o SelectSeq(@, LAMBDA e : e # s)])

\* An attempt ends, which is a crash if it leaves an entry behind. Its writes stay in flight.
Stop(c) ==
    /\ client[c].state # "idle"
    /\ Become(c, [client[c] EXCEPT !.state = "idle"])
    /\ crashes' = IF Synchronous /\ HasEntry(c) THEN crashes + 1 ELSE crashes
    /\ crashes' <= MaxCrashes

Tick ==
    /\ Synchronous => \A c \in Client : client[c].state = "waiting" /\ HasEntry(c) => Renewed(c)
    /\ now' = now + 1
    /\ UNCHANGED <<rec, net, seen, last, client, crashes>>

Init ==
    /\ now = 0 /\ net = {} /\ seen = <<>> /\ last = <<>> /\ crashes = 0
    /\ rec = [token |-> 0, mode |-> "none", holders |-> {}, queue |-> <<>>]
    /\ client = [c \in Client |-> [state |-> "idle", mode |-> "none", serial |-> 0, beat |-> 0, granted |-> Never, end |-> 0]]

Next ==
    \/ Tick
    \/ \E w \in net : Apply(w)
    \/ \E c \in Client :
        \/ \E mode \in Modes : Acquire(c, mode)
        \/ Join(c) \/ PassQueue(c) \/ Learn(c) \/ Renew(c) \/ Downgrade(c) \/ Release(c) \/ Leave(c) \/ Stop(c)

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

\* Nobody else removes a waiter whose entry has not expired, and nobody gets ahead of it, except a named
\* successor, the reader that a holder downgrades to, and a client that takes over.
Ahead(r, i) == Attempts(r.holders \cup Range(SubSeq(r.queue, 1, i - 1)))
FIFO ==
    [][ \A i \in DOMAIN rec.queue : rec.queue[i] \notin Expired =>
        LET waiter == rec.queue[i].attempt
            exempt == CASE last'.op = "successor" -> Attempts(rec'.holders)
                        [] last'.op \in {"downgrade", "pass"} -> {last'.attempt}
                        [] OTHER                  -> {}
        IN  \/ waiter \in Attempts(rec'.holders)
            \/ waiter = last'.attempt /\ last'.op = "leave"
            \/ \E j \in DOMAIN rec'.queue : rec'.queue[j].attempt = waiter /\ Ahead(rec', j) \subseteq Ahead(rec, i) \cup exempt ]_rec

(***************************************************************************)
(* Liveness, if Synchronous, with TTL > 1, room in the queue and no named  *)
(* successors: a waiter gets the lock unless it gives up, even if holders  *)
(* and other waiters crash.                                                *)
(***************************************************************************)
FairSpec ==
    /\ Spec /\ WF_vars(Tick)
    /\ \A c \in Client :
        /\ WF_vars(Join(c))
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

RecordView(r) == <<{EntryView(e) : e \in r.holders}, [i \in DOMAIN r.queue |-> EntryView(r.queue[i])], r.mode>>

ClientView(c) ==
    LET k == client[c] IN
    IF MayLearn(c) THEN <<k.state, k.mode, Left(k.end), IF k.granted = Never THEN 0 ELSE Left(LeaseEnd(k.granted))>>
    ELSE <<k.state, k.state = "holding" /\ k.mode = "shared">>

View ==
    << RecordView(rec), {<<w.attempt[1], w.op, w.new.token - rec.token, RecordView(w.new)>> : w \in net},
       [c \in Client |-> ClientView(c)], crashes >>

Symmetry == Permutations(Client)
=============================================================================
