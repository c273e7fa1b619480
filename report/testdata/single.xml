<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="8" failures="1" errors="1" time="0.002">
  <testsuite name="reference on the simulator, seed 42" tests="8" failures="1" errors="1" skipped="2" time="0.002">
    <properties>
      <property name="subject" value="reference"></property>
      <property name="backend" value="sim"></property>
      <property name="seeds" value="1"></property>
      <property name="verdict" value="violation"></property>
      <property name="seed" value="42"></property>
      <property name="trace_hash" value="0000000001f00ba9"></property>
    </properties>
    <testcase name="mutual-exclusion" classname="lockproof.reference.sim.safety" time="0.000">
      <failure message="c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s" type="violation">seed 42: mutual-exclusion: c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s&#xA;locksim run --subject reference --backend sim --clients 3 --duration 40s --faults clock-rate,crash,lose-reply,pause,store-restart --seed 42&#xA;</failure>
    </testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: an order of 4 grants fits</system-out>
    </testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: no stale access and no lost update in 4 accesses, 1 rejected</system-out>
    </testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.sim.safety" time="0.000">
      <skipped message="no access was recorded"></skipped>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: tokens rose in 4 grants</system-out>
    </testcase>
    <testcase name="loss-notice" classname="lockproof.reference.sim.notice" time="0.000">
      <skipped message="no holder reached an end of validity, and no notice is promised"></skipped>
    </testcase>
    <testcase name="progress" classname="lockproof.reference.sim.liveness" time="0.000">
      <error message="nobody wanted a lock after 40s" type="unknown">seed 42: mutual-exclusion: c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s&#xA;locksim run --subject reference --backend sim --clients 3 --duration 40s --faults clock-rate,crash,lose-reply,pause,store-restart --seed 42&#xA;</error>
    </testcase>
    <testcase name="call-returns" classname="lockproof.reference.sim.liveness" time="0.000">
      <system-out>ok: every release, renewal and close returned in time</system-out>
    </testcase>
    <system-out>mutual-exclusion: c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s&#xA;Promised: mutual exclusion, leases of at least 9.9s, holds of at least 9.8s, a successful release proves that the lock was held, no grant to a client that holds the lock, an ended lease stays ended, fencing tokens.</system-out>
  </testsuite>
</testsuites>
