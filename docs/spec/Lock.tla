-------------------------------- MODULE Lock --------------------------------
(***************************************************************************)
(* The protocol of ../protocol.md: a lock is one record in a store with    *)
(* compare-and-swap. Its clients may crash, pause and give up, and the     *)
(* network loses, delays, repeats and reorders what they send.             *)
(*                                                                         *)
(* Two simplifications make more possible, and never less:                 *)
(*                                                                         *)
(*  - Nobody reads. A contender acts on the record as it is, and knows     *)
(*    since when each heartbeat has been there. One that reads later, or   *)
(*    gets an old answer, waits for longer or meets a conflict.            *)
(*  - A client may learn at any time, however late, that the record names  *)
(*    it or did so, whether by a reply, a read or a watch.                 *)
(*                                                                         *)
(* Time is true time in whole ticks. Of the clocks, only the error counts: *)
(* over one lease, each may be fast or slow by up to Drift.                *)
(***************************************************************************)
EXTENDS Integers, Sequences, FiniteSets, TLC

CONSTANTS
    Client,    \* who wants the lock
    Modes,     \* the modes in which they want it: "exclusive", "shared"
    TTL,       \* length of a lease
    Drift,     \* error of a clock over a lease
    MaxQueue,  \* places in the queue
    MaxOpen,   \* writes of one client that may be on their way to replace one revision
    Successor, \* TRUE if a release may make a waiter the next holder
    Settled,   \* TRUE if requests arrive at once and whoever is alive acts in time
    Crashes,   \* how many crashes there may be once it has settled
    Broken     \* a rule that is broken on purpose, or "none": see lock/mutant.go

VARIABLES
    now,    \* true time
    rec,    \* the record in the store
    net,    \* writes that were sent. Each may be applied at any time, or never
    seen,   \* since when each heartbeat has been in the record
    client, \* what each client does and knows
    crashed \* number of crashes
vars == <<now, rec, net, seen, client, crashed>>

Max(a, b) == IF a > b THEN a ELSE b
Range(s) == {s[i] : i \in 1..Len(s)}

(***************************************************************************)
(* Holders and waiters have the same fields. sent is no part of the real   *)
(* record: it is when this write of theirs was sent, which they look up by *)
(* the beat. Nobody else may use it.                                       *)
(***************************************************************************)
Id(c) == <<c, client[c].attempt>>
Me(c) == [id |-> Id(c), mode |-> client[c].mode, sent |-> now,
          beat |-> IF Broken = "equal-beats" THEN 0 ELSE client[c].beat]

Names(S, id) == \E h \in S : h.id = id
Holds(c) == Names(rec.holders, Id(c))
Waits(c) == Names(Range(rec.queue), Id(c))

(***************************************************************************)
(* Time. A holder counts from when it sent the write, a contender from     *)
(* when it received the heartbeat: leaseEnd and takeoverAt in              *)
(* lock/rules.go.                                                          *)
(***************************************************************************)
Margin == IF Broken = "no-drift-margin" THEN 0 ELSE Drift
Longest(d) == d + Drift  \* what a slow clock takes for d
Shortest(d) == d - Drift \* what a fast clock takes for d

LeaseEnd(sent) ==
    CASE Broken = "no-local-end"     -> now + 2 * TTL
      [] Broken = "lease-from-reply" -> now + Longest(TTL - Margin)
      [] OTHER                       -> sent + Longest(TTL - Margin)

SameHeartbeat(a, b) == a.id = b.id /\ (a.beat = b.beat \/ Broken = "beat-ignored")

SeenAt(h) == CHOOSE t \in {s.at : s \in {s \in seen : SameHeartbeat(s, h)}} :
                 \A s \in seen : SameHeartbeat(s, h) => t <= s.at

TakeoverAt(h) == SeenAt(h) + Shortest((IF Broken = "early-takeover" THEN TTL \div 2 ELSE TTL) + Margin)

Live == {h \in rec.holders : now < TakeoverAt(h)}

\* What a contender may leave of the holders: those who may be alive, and any of the others, because
\* it may not have seen for long enough that they are silent.
Left == {Live \cup late : late \in SUBSET (rec.holders \ Live)}

(***************************************************************************)
(* Grants: compatible, grantToken and grant in lock/rules.go.              *)
(***************************************************************************)
Together(held, want) ==
    CASE Broken = "reader-joins-writer"  -> want = "shared"
      [] Broken = "writer-joins-readers" -> held = "shared"
      [] OTHER                           -> held = "shared" /\ want = "shared"

NextToken(want) ==
    IF \/ Broken = "token-not-raised" /\ rec.holders # {}
       \/ Broken = "reader-token-not-raised" /\ want = "shared" /\ rec.token > 0
    THEN rec.token ELSE rec.token + 1

Without(queue, ids) == SelectSeq(queue, LAMBDA w : w.id \notin ids)

\* Those in the queue whose turn is before that of c. Readers next to each other have the same turn,
\* and who has no place comes last.
Ahead(c) ==
    LET line == IF Waits(c) THEN rec.queue ELSE Append(rec.queue, Me(c))
        mine == CHOOSE i \in 1..Len(line) : line[i].id = Id(c)
    IN  {line[i].id : i \in {i \in 1..mine - 1 : \E j \in i..mine : line[j].mode = "exclusive"}}

Granted(c, others) ==
    LET queue == Without(rec.queue, Ahead(c) \cup {Id(c)})
        mode == client[c].mode
    IN  IF others # {}
        THEN [rec EXCEPT !.holders = others \cup {Me(c)}, !.queue = queue]
        ELSE [rec EXCEPT !.holders = {Me(c)}, !.queue = queue, !.mode = mode, !.token = NextToken(mode)]

Freed(c) ==
    LET left == {h \in rec.holders : h.id # Id(c)}
    IN  [rec EXCEPT !.holders = left, !.queue = Without(@, {Id(c)}), !.mode = IF left = {} THEN "none" ELSE @]

Succeeded(free, next) == \* the same write makes a waiter the holder
    [free EXCEPT !.holders = {next}, !.queue = Without(@, {next.id}), !.mode = "exclusive",
                 !.token = IF Broken = "successor-token-not-raised" THEN @ ELSE @ + 1]

(***************************************************************************)
(* The store. A write names the revision that it replaces, and is applied  *)
(* only if that is the current one. So a second copy never is.             *)
(***************************************************************************)
Knows(k, id, new) == \* what a client can learn from the record new
    IF ~Names(new.holders, id) THEN k
    ELSE LET h == CHOOSE h \in new.holders : h.id = id
         IN  [k EXCEPT !.named = h.sent, !.given = h \in Range(rec.queue)]

\* From then on, all that is on its way names an old revision. It will never be applied.
Store(new, clients) ==
    /\ rec' = [new EXCEPT !.rev = rec.rev + 1]
    /\ net' = {}
    /\ seen' = {s \in seen : Broken = "equal-beats" \/ \E h \in new.holders : SameHeartbeat(s, h)}
              \cup {[id |-> h.id, beat |-> h.beat, at |-> now] : h \in new.holders \ rec.holders}
    /\ client' = [c \in Client |-> Knows(clients[c], Id(c), new)]

Apply(m) ==
    /\ m.old = rec.rev
    /\ Store(m.new, client)
    /\ UNCHANGED <<now, crashed>>

WriteAs(c, k, new) == \* k is what the client does and knows from then on
    LET clients == [client EXCEPT ![c] = [k EXCEPT !.beat = @ + 1,
                                                   !.named = IF Broken = "unanswered-is-success" THEN now ELSE @]]
    IN  /\ UNCHANGED <<now, crashed>>
        /\ IF Settled
           THEN Store(new, clients)
           ELSE /\ Cardinality({m \in net : m.from = c}) < MaxOpen
                /\ net' = net \cup {[from |-> c, old |-> rec.rev, new |-> new]}
                /\ client' = clients
                /\ UNCHANGED <<rec, seen>>

Write(c, new) == WriteAs(c, client[c], new)

(***************************************************************************)
(* The clients. Each attempt to acquire the lock has an id of its own, and *)
(* each write its own beat.                                                *)
(***************************************************************************)
Never == -1

Set(c, new) == client' = [client EXCEPT ![c] = new] /\ UNCHANGED <<now, rec, net, seen, crashed>>

Believes(c) == client[c].does = "hold" /\ now < client[c].until

NextAttempt(c, mode) ==
    [does |-> "wait", mode |-> mode, attempt |-> client[c].attempt + 1, beat |-> client[c].beat,
     named |-> Never, given |-> FALSE, until |-> 0]

Acquire(c, mode) == client[c].does = "nothing" /\ Set(c, NextAttempt(c, mode))

\* Whoever is not first leaves a free lock alone for a while. That is a courtesy: safety does not
\* depend on it. Once the network has settled, those who are alive write within that time.
MyTurn(c) ==
    \/ ~Settled
    \/ Broken = "queue-ignored"
    \/ Broken = "reader-passes-writer" /\ rec.mode = "shared" /\ client[c].mode = "shared"
    \/ \A d \in Client : client[d].does = "wait" => Id(d) \notin Ahead(c)

MayTake(c, others) == ~Holds(c) /\ MyTurn(c) /\ (others = {} \/ Together(rec.mode, client[c].mode))

Take(c) ==
    /\ client[c].does = "wait"
    /\ \E others \in IF Settled THEN {Live} ELSE Left : MayTake(c, others) /\ Write(c, Granted(c, others))

\* A waiter writes its place, or renews it.
Queue(c) ==
    /\ client[c].does = "wait"
    /\ rec.holders # {} /\ ~Holds(c)
    /\ IF Waits(c)
       THEN Write(c, [rec EXCEPT !.queue = [i \in 1..Len(@) |-> IF @[i].id = Id(c) THEN Me(c) ELSE @[i]]])
       ELSE Len(rec.queue) < MaxQueue /\ Write(c, [rec EXCEPT !.queue = Append(@, Me(c))])

\* A lease counts from when the write was sent. That of a successor counts from when it sent its
\* place. An ended lease stays ended.
Learn(c) ==
    LET k == client[c]
        end == LeaseEnd(IF k.given /\ Broken = "successor-from-notice" THEN now ELSE k.named)
    IN  /\ k.does = "wait" \/ Believes(c)
        /\ k.named # Never
        /\ end > Max(now, k.until)
        /\ Set(c, [k EXCEPT !.does = "hold", !.until = end])

\* Who still waits renews if it learns too late that the record names it. A reader leaves out those that
\* have died.
Renew(c) ==
    /\ client[c].does = "wait" \/ Believes(c)
    /\ Holds(c)
    /\ \E others \in Left : Write(c, [rec EXCEPT !.holders = {h \in others : h.id # Id(c)} \cup {Me(c)}])

\* A writer stops believing, and puts a reader in its place, which is another attempt. The lock tries
\* again after a conflict; here it is as if it had begun with the last try.
Downgrade(c) ==
    LET k == NextAttempt(c, "shared")
        reader == [Me(c) EXCEPT !.id = <<c, k.attempt>>, !.mode = "shared"]
    IN  /\ "shared" \in Modes /\ client[c].does = "hold" /\ client[c].mode = "exclusive"
        /\ Holds(c) \/ Broken = "downgrade-blind"
        /\ WriteAs(c, k, [rec EXCEPT !.holders = {reader}, !.mode = "shared",
                                     !.token = IF Broken = "downgrade-same-token" THEN @ ELSE @ + 1])

\* The belief ends before anything is written. Who gives up waiting does the same. Whether a release
\* names a successor depends on how long that one has waited, which does not matter here. Once it has
\* settled, that is the first in the queue: whoever is passed for ever, by the holders' choice, is forgotten.
Release(c) == client[c].does \in {"wait", "hold"} /\ Set(c, [client[c] EXCEPT !.does = "leave"])

Leave(c) ==
    LET free == Freed(c) IN
    /\ client[c].does = "leave"
    /\ Holds(c) \/ Waits(c)
    /\ \/ Write(c, free)
       \/ /\ Successor /\ Holds(c)
          /\ free.holders = {} \/ Broken = "successor-joins-readers"
          /\ \E next \in Range(free.queue) :
              /\ next.mode = "exclusive"
              /\ Settled => next = Head(free.queue)
              /\ Write(c, Succeeded(free, next))

Forget(c) ==
    /\ client[c].does = "leave" /\ ~Holds(c) /\ ~Waits(c)
    /\ Set(c, [client[c] EXCEPT !.does = "nothing"])

\* The heartbeat goes on from the record that the release has written.
RenewFreed(c) ==
    /\ Broken = "heartbeat-not-joined"
    /\ client[c].does = "leave" /\ client[c].until > now /\ rec.holders = {}
    /\ Write(c, [rec EXCEPT !.holders = {Me(c)}, !.mode = client[c].mode])

\* What was sent is still on its way.
Crash(c) ==
    /\ client[c].does # "nothing"
    /\ Settled => crashed < Crashes
    /\ client' = [client EXCEPT ![c].does = "nothing"]
    /\ crashed' = crashed + 1
    /\ UNCHANGED <<now, rec, net, seen>>

Tick ==
    /\ Settled => \A c \in Client : client[c].does = "wait" => ~Holds(c) /\ ~MayTake(c, Live)
    /\ now' = now + 1
    /\ UNCHANGED <<rec, net, seen, client, crashed>>

Init ==
    /\ now = 0
    /\ rec = [rev |-> 0, token |-> 0, mode |-> "none", holders |-> {}, queue |-> <<>>]
    /\ net = {}
    /\ seen = {}
    /\ client = [c \in Client |-> [does |-> "nothing", mode |-> "none", attempt |-> 0, beat |-> 0,
                                   named |-> Never, given |-> FALSE, until |-> 0]]
    /\ crashed = 0

Next ==
    \/ Tick
    \/ \E m \in net : Apply(m)
    \/ \E c \in Client :
        \/ \E mode \in Modes : Acquire(c, mode)
        \/ Take(c) \/ Queue(c) \/ Learn(c) \/ Renew(c) \/ Downgrade(c)
        \/ Release(c) \/ Leave(c) \/ Forget(c) \/ RenewFreed(c)
        \/ Crash(c)

Spec == Init /\ [][Next]_vars

(***************************************************************************)
(* Safety                                                                  *)
(***************************************************************************)
MutualExclusion ==
    \A c, d \in Client : c # d /\ Believes(c) /\ Believes(d) =>
        client[c].mode = "shared" /\ client[d].mode = "shared"

\* Nobody believes whom the record does not name.
NamedByRecord == \A c \in Client : Believes(c) => Holds(c)

\* Each grant has a greater token than all before. Only readers who join others have theirs.
Ids(r) == {h.id : h \in r.holders}
TokensRise ==
    [][ \/ Ids(rec') \subseteq Ids(rec)
        \/ rec'.token > rec.token
        \/ rec.mode = "shared" /\ rec'.mode = "shared" /\ Ids(rec) \cap Ids(rec') # {} ]_rec

(***************************************************************************)
(* Liveness, once it has settled: holders release the lock, and clients do *)
(* what they can. Whoever waits is granted the lock or gives up, even if   *)
(* holders and other waiters have died.                                    *)
(***************************************************************************)
Fair ==
    /\ WF_vars(Tick)
    /\ \A c \in Client :
        /\ SF_vars(~Waits(c) /\ Queue(c))
        /\ WF_vars(Take(c) \/ Leave(c) \/ Forget(c))
        /\ WF_vars(client[c].does = "wait" /\ Learn(c))
        /\ WF_vars(client[c].does = "wait" /\ Renew(c))
        /\ WF_vars(client[c].does = "hold" /\ Release(c))

FairSpec == Spec /\ Fair

NobodyIsForgotten == \A c \in Client : client[c].does = "wait" ~> client[c].does # "wait"

(***************************************************************************)
(* Numbers grow without end, but what anybody can compare does not. States *)
(* that differ in nothing else are one for TLC. So it checks any number of *)
(* grants, renewals and crashes.                                           *)
(***************************************************************************)
Age(t) == LET most == TTL + Drift - Margin IN IF now - t > most THEN most ELSE now - t

Entry(h) ==
    LET c == h.id[1]
        mine == client[c].attempt = h.id[2]
    IN  << c, h.mode,
           CASE mine /\ client[c].does \in {"wait", "hold"} -> Age(h.sent)
             [] mine /\ client[c].does = "leave"            -> -1
             [] OTHER                                       -> -2,
           IF h \in rec.holders THEN Age(SeenAt(h)) ELSE -1 >>

Entries(r) == <<{Entry(h) : h \in r.holders}, [i \in 1..Len(r.queue) |-> Entry(r.queue[i])], r.mode>>

Matters(k) ==
    CASE k.does = "wait"                   -> <<k.mode, k.named = Never, Age(k.named), k.given>>
      [] k.does = "hold" /\ now < k.until -> <<k.mode, k.until - now, Age(k.named), k.given>>
      [] Broken # "none"                  -> <<k.does, k.mode, now < k.until>>
      [] OTHER                             -> k.does

View ==
    << Entries(rec), {<<m.from, Entries(m.new)>> : m \in net},
       [c \in Client |-> Matters(client[c])],
       IF Settled THEN crashed ELSE 0,
       IF Broken = "equal-beats" THEN {<<s.id, Age(s.at)>> : s \in seen} ELSE {} >>

Symmetry == Permutations(Client)
=============================================================================
