-------------------------------- MODULE Lock --------------------------------
(***************************************************************************)
(* The lock of ../lock/protocol.md: an exclusive lease on a key,           *)
(* and shared mode on top of it. Calls try at any time, so nothing here    *)
(* depends on the queue, which is in Queue.tla.                            *)
(*                                                                         *)
(* Clients may crash, pause and give up. Writes and replies may be lost,   *)
(* late or repeated. Reads may be stale by any amount, so they need no     *)
(* action of their own. A write that is based on an old revision has no    *)
(* effect (rule 1), which leaves three things that a stale read can do.    *)
(* Any key may seem absent, a reader may find its id in an old record, and *)
(* a reader's key may seem to have no holder because it once had none.     *)
(*                                                                         *)
(* Time is true time in ticks, and timers count down. A clock is modeled   *)
(* by its error over one lease. All leases have the same ttl.              *)
(***************************************************************************)
EXTENDS Integers, FiniteSets, TLC

CONSTANTS
    Writer, Reader, \* the ids of calls
    LockKey,        \* the key of the lock's record; a reader's key is its id
    Nobody,
    TTL,
    Drift,          \* the greatest error of a clock over TTL
    MaxInFlight,    \* for each call: so many creates, and so many other writes
    Reliable,       \* TRUE if each write is applied and answered at once, to allow for more calls
    WallClock,      \* TRUE for takeover by wall clock
    Deletion,       \* TRUE if the lock's record may be deleted, as readers' keys always may
    FirstToken,     \* TRUE if a reader may find the read token too small, and raise it
    Broken          \* the rule that clients get wrong, or "none"

VARIABLES
    store,   \* the current version of each key
    opensIn, \* for each key, the ticks until others may replace its holder
    net,     \* the writes in flight that the store may still apply
    call,    \* the state of each call
    known,   \* the readers whose ids others may have seen
    evicted, \* the readers whose keys have at some time existed without a holder
    granted  \* the latest grant; only TokenOrder uses this
vars == <<store, opensIn, net, call, known, evicted, granted>>

Call == Writer \cup Reader
Key == {LockKey} \cup Reader
KeyOf(c) == IF c \in Reader THEN c ELSE LockKey

Absent == [exists |-> FALSE, holder |-> Nobody, token |-> 0, readers |-> {}, readToken |-> 0]
Deletable(k) == k # LockKey \/ Deletion

Max(a, b) == IF a > b THEN a ELSE b
Min(a, b) == IF a < b THEN a ELSE b

(***************************************************************************)
(* A call is "acquiring" its key, has "leased" it, is "holding" the lock,  *)
(* or is "done".                                                           *)
(***************************************************************************)
NewCall == [
    state |-> "acquiring",
    left |-> 0,      \* ticks until its lease ends
    reply |-> {},    \* its last applied write, while the reply is on its way
    awaits |-> {},   \* for a writer, the readers that it found in the record
    listings |-> {}] \* for a reader, the read tokens of all versions that have listed it
Done == [NewCall EXCEPT !.state = "done"]

Leased(c) == call[c].state \in {"leased", "holding"}
Holds(c) == call[c].state = "holding" /\ call[c].left > 0

(***************************************************************************)
(* The four rules. A holder's clock may be slow, and that of the others    *)
(* fast, so both allow a margin. The age of a write is the time since it   *)
(* was first sent.                                                         *)
(***************************************************************************)
Margin == IF Broken = "no-drift-margin" THEN 0 ELSE Drift
LongestLease == (TTL - Margin) + Drift
ShortestWait == ((IF Broken = "early-takeover" THEN TTL \div 2 ELSE TTL) + Margin) - Drift

\* Rule 1. A new version makes all writes in flight conflict, duplicates included. The exception
\* is a create, because "absent" recurs: it may be applied after each deletion.
Survives(w, k) == KeyOf(w.by) # k \/ (w.create /\ Deletable(k) /\ ~Reliable) \/ Broken = "blind-write"
Matches(w) == w.create => ~store[KeyOf(w.by)].exists

Put(k, new, wait) ==
    /\ store' = [store EXCEPT ![k] = new]
    /\ opensIn' = [opensIn EXCEPT ![k] = wait]
    /\ net' = {w \in net : Survives(w, k)}

\* Rule 2. The lease that the reply to w gives.
LeaseFrom(w) == IF Broken = "lease-from-reply" THEN LongestLease ELSE LongestLease - w.age

\* Rule 3. Others may see a version as soon as it is stored. Wall clocks that are within their
\* bounds pass expires_ms no earlier than TTL after the write was sent.
WaitAfter(w) ==
    CASE Broken = "renewal-ignored" /\ store[KeyOf(w.by)].holder = w.by -> opensIn[KeyOf(w.by)]
      [] WallClock -> Max(0, TTL - w.age)
      [] OTHER -> ShortestWait

Open(k) == store[k].holder = Nobody \/ opensIn[k] = 0

\* Rule 4.
TakenBy(c, v) ==
    [v EXCEPT !.exists = TRUE, !.holder = c,
              !.token = IF Broken = "token-not-raised" /\ v.holder # Nobody THEN @ ELSE @ + 1]

(***************************************************************************)
(* Writes that give a lease travel through net. One that is never applied  *)
(* is lost. At the limit of MaxInFlight, a new write displaces an old one. *)
(***************************************************************************)
Send(c, base, new) ==
    LET w == [by |-> c, create |-> ~base.exists, new |-> new, age |-> 0]
        alike == {other \in net : other.by = c /\ other.create = w.create}
    IN  /\ IF Cardinality(alike) < MaxInFlight THEN net' = net \cup {w}
           ELSE \E old \in alike : net' = (net \ {old}) \cup {w}
        /\ UNCHANGED <<store, opensIn, known, evicted, granted>>

WithoutReaders(v, gone) ==
    [v EXCEPT !.readers = @ \ gone, !.readToken = IF v.readers \subseteq gone THEN 0 ELSE @]

\* Any write of the lock's record may drop readers that were evicted before. Clients leave that to
\* the owner of the list, but only to save requests, so the model has no owner.
Swept(v) == {WithoutReaders(v, gone) : gone \in SUBSET (v.readers \cap evicted)}

\* A call that finds its own id, after a write in doubt, writes again. The last case is a create
\* after a stale read, after old news from a watch, or on a wrong guess. If the key exists and is
\* never deleted, such a create can only conflict, so it is left out.
Take(c) ==
    LET k == KeyOf(c) IN
    /\ call[c].state = "acquiring"
    /\ \/ store[k].holder = c /\ Send(c, store[k], store[k])
       \/ store[k].holder # c /\ Open(k) /\ \E v \in Swept(store[k]) : Send(c, v, TakenBy(c, v))
       \/ Deletable(k) /\ Send(c, Absent, TakenBy(c, Absent))
    /\ UNCHANGED call

\* A writer drops the readers that it has evicted so far. If that empties the list, Receive grants
\* the lock. A client that first renews once more holds it for a part of that time.
Renew(c) ==
    LET v == store[KeyOf(c)] IN
    /\ Leased(c) /\ v.holder = c
    /\ \E new \in IF Broken = "renewal-drops-readers" THEN {WithoutReaders(v, Reader)} ELSE Swept(v) : Send(c, v, new)
    /\ IF Broken = "lease-without-reply" THEN call' = [call EXCEPT ![c].left = LongestLease] ELSE UNCHANGED call

ClearReaders(c) ==
    LET v == store[LockKey] IN
    /\ call[c].state = "leased" /\ v.holder = c
    /\ call[c].awaits \subseteq evicted \/ Broken = "readers-not-evicted"
    /\ Send(c, v, WithoutReaders(v, Reader))
    /\ UNCHANGED call

Apply(w) ==
    /\ Matches(w)
    /\ Put(KeyOf(w.by), w.new, WaitAfter(w))
    /\ call' = IF call[w.by].state # "done" /\ LeaseFrom(w) > 0 THEN [call EXCEPT ![w.by].reply = {w}] ELSE call
    /\ UNCHANGED <<known, evicted, granted>>

\* A reply starts or extends the lease. A writer holds the lock once it has written a record
\* without readers. A reader may now tell others its id.
Receive(c, w) ==
    LET grant == /\ c \in Writer /\ call[c].state # "holding"
                 /\ w.new.readers = {} \/ Broken = "writer-joins-readers"
    IN  /\ call' = [call EXCEPT
               ![c].state = IF grant \/ @ = "holding" THEN "holding" ELSE "leased",
               ![c].left = Max(@, LeaseFrom(w)),
               ![c].reply = {},
               ![c].awaits = IF grant THEN {} ELSE IF Leased(c) THEN @ ELSE w.new.readers]
        /\ known' = known \cup ({c} \cap Reader)
        /\ granted' = IF grant THEN [token |-> w.new.token, shared |-> FALSE] ELSE granted
        /\ UNCHANGED <<store, opensIn, net, evicted>>

\* A reader is in once it sees its id in any version of the lock's record.
Enter(r) ==
    /\ call[r].state = "leased"
    /\ \E token \in call[r].listings : granted' = [token |-> token, shared |-> TRUE]
    /\ call' = [call EXCEPT ![r].state = "holding"]
    /\ UNCHANGED <<store, opensIn, net, known, evicted>>

\* To release or to give up, a call first ends its lease. It has crashed if Free never follows.
Stop(c) ==
    /\ call' = [call EXCEPT ![c] = Done]
    /\ UNCHANGED <<store, opensIn, net, known, evicted, granted>>

(***************************************************************************)
(* Writes that leave a key without a holder take one step, and anybody may *)
(* make them. Their conditions stay true for as long as the revision does, *)
(* so such a step also stands for a write that was sent long ago. That     *)
(* includes a create on a wrong guess, which is applied after a deletion.  *)
(***************************************************************************)
Vacated(v) == [v EXCEPT !.exists = TRUE, !.holder = Nobody]

\* A writer that gives up drops the readers that it has evicted. A reader that leaves its key
\* without a holder has evicted itself, since others cannot tell who wrote that version.
Free(c) ==
    LET v == store[KeyOf(c)] IN
    /\ call[c].state = "done" /\ v.holder = c
    /\ \E new \in IF Broken = "release-drops-readers" THEN {WithoutReaders(v, Reader)} ELSE Swept(v) :
        Put(KeyOf(c), Vacated(new), 0)
    /\ evicted' = evicted \cup ({c} \cap Reader)
    /\ UNCHANGED <<call, known, granted>>

\* Anybody may rewrite the open record, and leave its token as it is. A failed call does so to make
\* its write in doubt conflict, and a reader to shorten the list.
Rewrite ==
    /\ Open(LockKey) \/ Broken = "tidied-under-writer"
    /\ \E new \in Swept(store[LockKey]) : Put(LockKey, Vacated(new), 0)
    /\ UNCHANGED <<call, known, evicted, granted>>

\* This is Prune, the end of an eviction, or the second half of a release that deletes.
Delete(k) ==
    /\ Deletable(k) /\ store[k].exists /\ Open(k)
    /\ store[k].readers \subseteq evicted \/ Broken = "deleted-with-readers"
    /\ Put(k, Absent, 0)
    /\ UNCHANGED <<call, known, evicted, granted>>

Listable == IF Broken = "listed-before-key" THEN Reader ELSE known

\* A reader that finds the read token below its Config.FirstToken replaces it, even if it is listed
\* already. To keep the model finite, no reader sees that happen twice.
MayRaise == FirstToken /\ \A r \in Reader : Cardinality(call[r].listings) < 2

\* A reader lists itself, and any others of which it has ever seen a ticket.
List(ids) ==
    /\ Open(LockKey) \/ Broken = "reader-joins-writer"
    /\ \E v \in Swept(Vacated(store[LockKey])), raise \in {FALSE, MayRaise} :
        LET token == IF Broken = "reader-token-not-raised" /\ v.token > 0 THEN v.token ELSE v.token + 1
            readToken == IF v.readers = {} \/ raise THEN token ELSE v.readToken
        IN  /\ Put(LockKey, [v EXCEPT !.token = token, !.readToken = readToken, !.readers = @ \cup ids], 0)
            /\ call' = [c \in Call |->
                   IF c \in v.readers \cup ids /\ call[c].state # "done"
                   THEN [call[c] EXCEPT !.listings = @ \cup {readToken}] ELSE call[c]]
    /\ UNCHANGED <<known, evicted, granted>>

\* An eviction is a write of the reader's open key. To find no key would not do, since any key may
\* seem absent. A client learns of an eviction from the reply to its own write, or by seeing the key
\* without a holder. That read may be stale, so r stays in evicted whatever becomes of its key.
\*
\* A reader that is still acquiring its key must not be evicted, because it would take the key again.
Evict(r) ==
    /\ r \in Listable \/ Broken = "evicted-before-listed"
    /\ IF Broken = "evicted-by-read" THEN UNCHANGED <<store, opensIn, net>>
       ELSE Open(r) /\ Put(r, Vacated(store[r]), 0)
    /\ evicted' = evicted \cup {r}
    /\ UNCHANGED <<call, known, granted>>

(***************************************************************************)
(* Time. A lease that has ended stays lost, whatever reply may still come. *)
(***************************************************************************)
Older(w) == [w EXCEPT !.age = Min(@ + 1, LongestLease)]

Expire(k) ==
    CASE Broken = "no-local-end" -> [k EXCEPT !.left = 1]
      [] Broken = "lost-lease-renewed" -> k
      [] Broken = "key-created-twice" -> [k EXCEPT !.state = "acquiring"]
      [] OTHER -> Done

Later(k) ==
    LET next == [k EXCEPT !.left = Max(0, @ - 1), !.reply = {w \in {Older(old) : old \in @} : LeaseFrom(w) > 0}]
    IN  IF k.left = 1 THEN Expire(next) ELSE next

Tick ==
    /\ opensIn' = [k \in Key |-> Max(0, opensIn[k] - 1)]
    /\ net' = {Older(w) : w \in net}
    /\ call' = [c \in Call |-> Later(call[c])]
    /\ UNCHANGED <<store, known, evicted, granted>>

(***************************************************************************)
(* Real calls never share an id. To model any number of them, an id stands *)
(* for a new call once no trace of the old one is left.                    *)
(***************************************************************************)
Writes == net \cup UNION {call[c].reply : c \in Call}

Recycle(c) ==
    /\ call[c].state = "done"
    /\ IF c \in Reader THEN ~store[c].exists ELSE store[LockKey].holder # c
    /\ c \notin store[LockKey].readers \cup UNION {w.new.readers : w \in Writes} \cup UNION {call[d].awaits : d \in Call}
    /\ call' = [call EXCEPT ![c] = NewCall]
    /\ net' = {w \in net : w.by # c}
    /\ known' = known \ {c}
    /\ evicted' = evicted \ {c}
    /\ UNCHANGED <<store, opensIn, granted>>

Init ==
    /\ store = [k \in Key |-> Absent]
    /\ opensIn = [k \in Key |-> 0]
    /\ net = {}
    /\ call = [c \in Call |-> NewCall]
    /\ known = {}
    /\ evicted = {}
    /\ granted = [token |-> 0, shared |-> FALSE]

Deliver ==
    \/ \E w \in net : Apply(w)
    \/ \E c \in Call : \E w \in call[c].reply : Receive(c, w)

Act ==
    \/ Tick
    \/ Rewrite
    \/ \E c \in Call : Take(c) \/ Renew(c) \/ Stop(c) \/ Free(c) \/ Recycle(c)
    \/ \E c \in Writer : ClearReaders(c)
    \/ \E r \in Reader : Enter(r) \/ Evict(r)
    \/ \E ids \in SUBSET Listable \ {{}} : List(ids)
    \/ \E k \in Key : Delete(k)

Next == Deliver \/ ((Reliable => Writes = {}) /\ Act)

Spec == Init /\ [][Next]_vars

(***************************************************************************)
(* Properties.                                                             *)
(***************************************************************************)
MutualExclusion == \A c \in Writer, d \in Call : Holds(c) /\ Holds(d) => c = d

\* These three are the reason for MutualExclusion.
LeaseKeepsKeyClosed == \A c \in Call : call[c].left > 0 => store[KeyOf(c)].holder = c /\ ~Open(KeyOf(c))

EvictionIsFinal == \A r \in evicted : call[r].state = "done"

ReaderStaysListed == \A r \in Reader : call[r].left > 0 /\ call[r].listings # {} => r \in store[LockKey].readers

\* Each grant has a greater token than the one before, except that a reader may have the same as
\* another reader. If the read token is raised, the readers on the list may enter with the old one
\* or the new one. Tokens restart when the lock's record is deleted.
TokenOrder ==
    [][ ~Deletion /\ (\E c \in Call : call[c].state # "holding" /\ call'[c].state = "holding") =>
        \/ granted'.token > granted.token
        \/ (granted'.token = granted.token \/ FirstToken) /\ granted.shared /\ granted'.shared ]_vars

(***************************************************************************)
(* The lock's tokens grow without bound, but only their order matters, and *)
(* those of readers' keys are not used. TLC identifies states that have    *)
(* the same View, so it checks any number of grants.                       *)
(***************************************************************************)
View ==
    LET versions == {store[LockKey]} \cup {w.new : w \in {w \in Writes : w.by \in Writer}}
        tokens == {granted.token} \cup UNION {{v.token, v.readToken} : v \in versions} \cup UNION {call[r].listings : r \in Reader}
        Rank(token) == IF Deletion THEN 0 ELSE Cardinality({other \in tokens : other < token})
        VersionView(k, v) == IF k = LockKey THEN [v EXCEPT !.token = Rank(@), !.readToken = Rank(@)] ELSE [v EXCEPT !.token = 0]
        WritesView(writes) == {[w EXCEPT !.new = VersionView(KeyOf(w.by), @)] : w \in writes}
    IN  << [k \in Key |-> VersionView(k, store[k])], opensIn, WritesView(net),
           [c \in Call |-> [call[c] EXCEPT !.reply = WritesView(@), !.listings = {Rank(token) : token \in @}]],
           known, evicted, Rank(granted.token), granted.shared /\ ~Deletion >>

Symmetry == Permutations(Writer) \cup Permutations(Reader)
=============================================================================
