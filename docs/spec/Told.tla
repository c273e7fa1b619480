-------------------------------- MODULE Told --------------------------------
(***************************************************************************)
(* Lock.tla with one more variable, which describes each step. From it,    *)
(* tools/tlacheck replays a counterexample against the lock's code.        *)
(***************************************************************************)
EXTENDS Lock

VARIABLE told

Owner(e) == e.attempt[1]

Call(c) ==
    LET k == client[c]
        next == client'[c]
    IN  CASE k.state = "idle" /\ next.state = "waiting"    -> <<next.mode, c>>
          [] k.state = "holding" /\ next.state = "waiting" -> <<"downgrade", c>>
          [] k.state # "leaving" /\ next.state = "leaving" -> <<"release", c>>
          [] next.end > k.end                              -> <<"learn", c>>
          [] OTHER                                         -> <<>>

\* A step may be a call and a write at once.
Words ==
    << IF now' > now THEN <<"tick">> ELSE <<>>,
       {Call(c) : c \in Client},
       IF rec' = rec THEN <<>>
       ELSE <<"write", Owner(last'), {Owner(e) : e \in rec'.holders}, [i \in DOMAIN rec'.queue |-> Owner(rec'.queue[i])]>> >>

ToldSpec == Init /\ told = <<>> /\ [][Next /\ told' = Words]_<<vars, told>>
=============================================================================
