-------------------------------- MODULE Trace -------------------------------
(***************************************************************************)
(* Is what the code did a behavior of Lock.tla? A run is all that the      *)
(* store applied, in order. Each write must be a step that Lock.tla allows *)
(* at the time at which it was sent, and produce the same record. That     *)
(* determines the clients' steps in between. If a write is no such step,   *)
(* TLC reports a deadlock.                                                 *)
(***************************************************************************)
EXTENDS Lock

VARIABLES
    run, \* which of the runs
    next \* its next write

(***************************************************************************)
(* A write w has                                                           *)
(*   client, serial  the attempt that sent it;                             *)
(*   wants           the mode of the heartbeat that it writes, or "none"   *)
(*                   if it writes none;                                    *)
(*   sent, at        when it was sent and when it was applied;             *)
(*   token, mode, holders, queue  the new record, with entries as in       *)
(*                   Logged;                                               *)
(*   valid           the clients whose lease was valid when it was applied.*)
(***************************************************************************)
Logged(e) == <<e.attempt, e.mode, e \notin Entries(rec)>>

Same(new, w) ==
    /\ new.token = w.token
    /\ new.mode = w.mode
    /\ {Logged(e) : e \in new.holders} = w.holders
    /\ [i \in DOMAIN new.queue |-> Logged(new.queue[i])] = w.queue

Leaves(w) == w.wants = "none"

Pass(t) == now' = t /\ UNCHANGED <<rec, net, seen, last, client, crashes>>

\* Those whose lease was valid must have learned of it, and so must a holder that writes: its write
\* may be applied so late that the lease has ended by then.
Unaware(w) ==
    {c \in w.valid \cup {d \in {w.client} : Valid(d)} :
        client[c].granted # Never /\ LeaseEnd(client[c].granted) > Max(now, client[c].end)}

\* A holder may be paused between checking its lease and sending the renewal.
Decided(c, w) ==
    IF ~Leaves(w) /\ Valid(c) /\ w.sent >= client[c].end THEN client[c].end - 1 ELSE w.sent

Send(c, w) ==
    IF client[c].serial < w.serial
    THEN IF client[c].state = "idle" THEN Acquire(c, IF Leaves(w) THEN "exclusive" ELSE w.wants) ELSE Stop(c)
    ELSE IF Unaware(w) # {} THEN Learn(CHOOSE d \in Unaware(w) : TRUE)
    ELSE IF now < Decided(c, w) THEN Pass(Decided(c, w))
    ELSE IF Leaves(w) /\ client[c].state # "leaving" THEN Release(c)
    ELSE (Join(c) \/ PassQueue(c) \/ Renew(c) \/ Leave(c)) /\ \E m \in net' : Same(m.new, w)

Step(w) ==
    IF net = {} THEN Send(w.client, w) /\ UNCHANGED <<run, next>>
    ELSE IF now < w.at THEN Pass(w.at) /\ UNCHANGED <<run, next>>
    ELSE (\E m \in net : Apply(m)) /\ next' = next + 1 /\ UNCHANGED run

TraceInit(runs) == Init /\ run \in 1..Len(runs) /\ next = 1

TraceNext(runs) ==
    IF next > Len(runs[run]) THEN UNCHANGED <<vars, run, next>> ELSE Step(runs[run][next])

\* A lease that is valid in the code is valid in Lock.tla.
ValidInSpec(runs) ==
    IF next > Len(runs[run]) \/ net = {} THEN TRUE
    ELSE now = runs[run][next].at => \A c \in runs[run][next].valid : Valid(c)
=============================================================================
