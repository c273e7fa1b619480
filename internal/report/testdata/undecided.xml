<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="10" failures="0" errors="2" time="2.500">
  <testsuite name="reference on the simulator, seeds 1-300" tests="10" failures="0" errors="2" skipped="2" time="2.500">
    <testcase name="lock-linearizability" classname="lockproof.reference.sim.findings" time="0.000">
      <skipped message="undecided: lock-linearizability">1. lock-linearizability (undecided)&#xA;   gave up on lock orders after 1000000 steps&#xA;   seed 58; seen in 2 of 300 runs&#xA;   replay: locksim run --subject reference --backend sim --clients 3 --duration 40s --faults latency --seed 58</skipped>
    </testcase>
    <testcase name="mutual-exclusion" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="loss-notification" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="progress" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="termination" classname="lockproof.reference.sim.rules" time="0.000"></testcase>
    <testcase name="lock-linearizability" classname="lockproof.reference.sim.promises" time="0.000">
      <error message="gave up on lock orders after 1000000 steps"></error>
    </testcase>
    <testcase name="protected-effect-fenced" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <testcase name="protected-effect-unfenced" classname="lockproof.reference.sim.promises" time="0.000">
      <skipped message="held in 300 seeds"></skipped>
    </testcase>
    <testcase name="token-order" classname="lockproof.reference.sim.promises" time="0.000"></testcase>
    <testcase name="decided" classname="lockproof.reference.sim.run" time="0.000">
      <error message="2 of 300 runs ended unknown; lock-linearizability">2 of 300 runs ended unknown; lock-linearizability</error>
    </testcase>
    <system-out>2 of 300 runs ended unknown; lock-linearizability</system-out>
  </testsuite>
</testsuites>
