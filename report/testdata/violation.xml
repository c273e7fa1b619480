<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="8" failures="1" errors="1" time="2.500">
  <testsuite name="reference on the simulator, seeds 1-300" tests="8" failures="1" errors="1" skipped="2" time="2.500">
    <properties>
      <property name="subject" value="reference"></property>
      <property name="backend" value="sim"></property>
      <property name="seeds" value="300"></property>
      <property name="verdict" value="violation"></property>
      <property name="seed" value="1"></property>
      <property name="trace_hash" value="00000000deadbeef"></property>
    </properties>
    <testcase name="mutual-exclusion" classname="lockproof.reference.sim.safety" time="0.000">
      <failure message="seed 42: c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s" type="violation">seed 42: mutual-exclusion: c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s&#xA;locksim replay &#39;runs/reference 42&#39;&#xA;</failure>
    </testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.sim.safety" time="0.000">
      <skipped message="no access was recorded"></skipped>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="loss-notice" classname="lockproof.reference.sim.notice" time="0.000">
      <skipped message="no holder reached an end of validity, and no notice is promised"></skipped>
    </testcase>
    <testcase name="progress" classname="lockproof.reference.sim.liveness" time="0.000">
      <error message="seed 42: nobody wanted a lock after 40s" type="unknown">seed 42: mutual-exclusion: c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s&#xA;locksim replay &#39;runs/reference 42&#39;&#xA;</error>
    </testcase>
    <testcase name="call-returns" classname="lockproof.reference.sim.liveness" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <system-out>1 of 300 seeds failed; mutual-exclusion: seed 42: c0 held orders 212ms-18.512s (grant 1); c1 acquired it at 17.05s (grant 2): overlap 1.462s</system-out>
  </testsuite>
</testsuites>
