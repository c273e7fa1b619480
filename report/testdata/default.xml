<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="16" failures="0" errors="0" time="26.500">
  <testsuite name="reference on the simulator, seeds 1-300" tests="8" failures="0" errors="0" skipped="0" time="2.500">
    <properties>
      <property name="subject" value="reference"></property>
      <property name="backend" value="sim"></property>
      <property name="seeds" value="300"></property>
      <property name="verdict" value="ok"></property>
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
    <system-out>no violation in 300 seeds</system-out>
  </testsuite>
  <testsuite name="reference on nats (nats-server 2.15.2), seed 42" tests="8" failures="0" errors="0" skipped="0" time="24.000">
    <properties>
      <property name="subject" value="reference"></property>
      <property name="backend" value="nats"></property>
      <property name="seeds" value="1"></property>
      <property name="verdict" value="ok"></property>
      <property name="seed" value="42"></property>
    </properties>
    <testcase name="mutual-exclusion" classname="lockproof.reference.nats.safety" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.nats.safety" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.nats.safety" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.nats.safety" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.nats.safety" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <testcase name="loss-notice" classname="lockproof.reference.nats.notice" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <testcase name="progress" classname="lockproof.reference.nats.liveness" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <testcase name="call-returns" classname="lockproof.reference.nats.liveness" time="0.000">
      <system-out>ok: held throughout</system-out>
    </testcase>
    <system-out>7 properties held&#xA;Promised: mutual exclusion, leases of at least 10s, holds of at least 10s, a successful release proves that the lock was held, no grant to a client that holds the lock, an ended lease stays ended, fencing tokens.</system-out>
  </testsuite>
</testsuites>
