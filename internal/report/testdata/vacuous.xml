<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="9" failures="0" errors="1" time="2.500">
  <testsuite name="reference on the simulator, seeds 1-300" tests="9" failures="0" errors="1" skipped="1" time="2.500">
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
      <error message="no violation, but that proves nothing: no lock was taken over in 300 runs">no violation, but that proves nothing: no lock was taken over in 300 runs</error>
    </testcase>
    <system-out>no violation, but that proves nothing: no lock was taken over in 300 runs</system-out>
  </testsuite>
</testsuites>
