<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="9" failures="2" errors="1" time="0.002">
  <testsuite name="reference on the simulator, seed 42" tests="9" failures="2" errors="1" skipped="2" time="0.002">
    <testcase name="mutual-exclusion" classname="lockproof.reference.sim.findings" time="0.000">
      <failure message="mutual-exclusion">1. mutual-exclusion&#xA;    0.212s  c0  acquired (grant 1, token 1)&#xA;    0.900s  c1  acquire starts&#xA;    3.553s  c0  renewed&#xA;    6.878s  c0  renewal starts&#xA;    6.900s  c0  fault: is paused&#xA;   17.050s  c1  acquired (grant 2, token 2)&#xA;   18.512s  c0  is told that the lock is lost: the record names c1&#xA;   c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2):&#xA;   overlap 1.462s&#xA;   seed 42&#xA;   replay: locksim run --subject reference --backend sim --clients 3 --duration 40s --faults clock-rate,crash,lose-reply,pause,store-restart --seed 42</failure>
    </testcase>
    <testcase name="mutual-exclusion" classname="lockproof.reference.sim.rules" time="0.000">
      <failure message="c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s"></failure>
    </testcase>
    <testcase name="loss-notification" classname="lockproof.reference.sim.rules" time="0.000">
      <skipped message="no holder reached an end of validity, and no notice is promised"></skipped>
    </testcase>
    <testcase name="progress" classname="lockproof.reference.sim.rules" time="0.000">
      <error message="nobody wanted a lock after 40s"></error>
    </testcase>
    <testcase name="termination" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.sim.promises" time="0.000">
      <skipped message="no access was recorded"></skipped>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <system-out>mutual-exclusion</system-out>
  </testsuite>
</testsuites>
