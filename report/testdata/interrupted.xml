<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="10" failures="0" errors="2" time="2.500">
  <testsuite name="reference on the simulator, seeds from 1" tests="9" failures="0" errors="1" skipped="0" time="2.500">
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
    <testcase name="not-interrupted" classname="lockproof.reference.sim" time="0.000">
      <error message="interrupted after 300 of 100,000 seeds; no violation until then" type="unknown">interrupted after 300 of 100,000 seeds; no violation until then</error>
    </testcase>
    <system-out>interrupted after 300 of 100,000 seeds; no violation until then</system-out>
  </testsuite>
  <testsuite name="reference on nats" tests="1" failures="0" errors="1" skipped="0" time="0.000">
    <properties>
      <property name="subject" value="reference"></property>
      <property name="backend" value="nats"></property>
      <property name="seeds" value="0"></property>
      <property name="verdict" value="unknown"></property>
    </properties>
    <testcase name="could-be-run" classname="lockproof.reference.nats" time="0.000">
      <error message="interrupted before there was a result" type="unknown">interrupted before there was a result</error>
    </testcase>
    <system-out>interrupted before there was a result</system-out>
  </testsuite>
</testsuites>
