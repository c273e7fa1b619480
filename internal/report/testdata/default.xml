<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="16" failures="0" errors="0" time="26.500">
  <testsuite name="reference on the simulator, seeds 1-300" tests="8" failures="0" errors="0" skipped="1" time="2.500">
    <testcase name="mutual-exclusion" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="loss-notification" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="progress" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="termination" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.sim.promises" time="0.000">
      <skipped message="held in 300 seeds"></skipped>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <system-out>no violation</system-out>
  </testsuite>
  <testsuite name="reference on nats (nats-server 2.15.2), seed 42" tests="8" failures="0" errors="0" skipped="1" time="24.000">
    <testcase name="mutual-exclusion" classname="lockproof.reference.nats.rules" time="0.000"></testcase>
    <testcase name="loss-notification" classname="lockproof.reference.nats.rules" time="0.000"></testcase>
    <testcase name="progress" classname="lockproof.reference.nats.rules" time="0.000"></testcase>
    <testcase name="termination" classname="lockproof.reference.nats.rules" time="0.000"></testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.nats.promises" time="0.000"></testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.nats.promises" time="0.000"></testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.nats.promises" time="0.000">
      <skipped message="held throughout"></skipped>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.nats.promises" time="0.000"></testcase>
    <system-out>no violation</system-out>
  </testsuite>
</testsuites>
