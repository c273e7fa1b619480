<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="10" failures="0" errors="2" time="2.500">
  <testsuite name="reference on the simulator, seeds from 1" tests="9" failures="0" errors="1" skipped="1" time="2.500">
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
    <testcase name="decided" classname="lockproof.reference.sim.run" time="0.000">
      <error message="interrupted after 300 of 100,000 seeds; no violation until then">interrupted after 300 of 100,000 seeds; no violation until then</error>
    </testcase>
    <system-out>interrupted after 300 of 100,000 seeds; no violation until then</system-out>
  </testsuite>
  <testsuite name="reference on nats" tests="1" failures="0" errors="1" time="0.000">
    <testcase name="decided" classname="lockproof.reference.nats.run" time="0.000">
      <error message="interrupted before there was a result">interrupted before there was a result</error>
    </testcase>
    <system-out>interrupted before there was a result</system-out>
  </testsuite>
</testsuites>
