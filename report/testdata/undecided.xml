<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="8" failures="0" errors="1" time="2.500">
  <testsuite name="reference on the simulator, seeds 1-300" tests="8" failures="0" errors="1" skipped="0" time="2.500">
    <properties>
      <property name="subject" value="reference"></property>
      <property name="backend" value="sim"></property>
      <property name="seeds" value="300"></property>
      <property name="verdict" value="unknown"></property>
      <property name="seed" value="1"></property>
      <property name="trace_hash" value="00000000deadbeef"></property>
    </properties>
    <testcase name="mutual-exclusion" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.sim.safety" time="0.000">
      <error message="seed 58: gave up on lock orders after 1000000 steps" type="unknown">seed 58: lock-linearizability: gave up on lock orders after 1000000 steps&#xA;locksim run --subject reference --backend sim --clients 3 --duration 40s --faults latency --seed 58&#xA;</error>
    </testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.sim.safety" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="loss-notice" classname="lockproof.reference.sim.notice" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="progress" classname="lockproof.reference.sim.liveness" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <testcase name="call-returns" classname="lockproof.reference.sim.liveness" time="0.000">
      <system-out>ok: held in 300 seeds</system-out>
    </testcase>
    <system-out>2 of 300 seeds ended unknown; lock-linearizability: seed 58: gave up on lock orders after 1000000 steps</system-out>
  </testsuite>
</testsuites>
