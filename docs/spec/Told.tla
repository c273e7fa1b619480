-------------------------------- MODULE Told --------------------------------
(***************************************************************************)
(* Lock.tla with one more variable, which tells each step in a few words.  *)
(* From those of a counterexample, tools/tlacheck makes the same happen *)
(* to the lock's code in the simulator.                                    *)
(***************************************************************************)
EXTENDS Lock

VARIABLE told

Who(entries) == {h.id[1] : h \in entries}

Writer ==
    IF Settled THEN CHOOSE c \in Client : client'[c].beat > client[c].beat
    ELSE (CHOOSE m \in net : rec' = [m.new EXCEPT !.rev = rec.rev + 1]).from

Call(c) ==
    LET k == client[c]
        next == client'[c]
    IN  CASE k.does = "nothing" /\ next.does = "wait" -> <<next.mode, c>>
          [] k.does = "hold" /\ next.does = "wait"    -> <<"downgrade", c>>
          [] k.does # "leave" /\ next.does = "leave"  -> <<"release", c>>
          [] next.until > k.until                     -> <<"learn", c>>
          [] OTHER                                    -> <<>>

\* A step may be a call and a write at once.
Words ==
    << IF now' > now THEN <<"tick">> ELSE <<>>,
       {Call(c) : c \in Client},
       IF rec' # rec THEN <<"write", Writer, Who(rec'.holders), Who(Range(rec'.queue))>> ELSE <<>> >>

ToldSpec == Init /\ told = <<>> /\ [][Next /\ told' = Words]_<<vars, told>>
=============================================================================
