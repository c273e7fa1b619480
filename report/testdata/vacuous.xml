<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="9" failures="0" errors="1" time="2.500">
  <testsuite name="reference on the simulator, seeds 1-300" tests="9" failures="0" errors="1" skipped="0" time="2.500">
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
      <system-out>ok: held in 300 seeds</system-out>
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
    <testcase name="not-vacuous" classname="lockproof.reference.sim" time="0.000">
      <error message="no lock was taken over in 300 runs" type="unknown">no violation in 300 seeds, but that proves nothing: no lock was taken over in 300 runs</error>
    </testcase>
    <system-out>no violation in 300 seeds, but that proves nothing: no lock was taken over in 300 runs</system-out>
  </testsuite>
</testsuites>
