<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="13" failures="3" errors="0" time="12.000">
  <testsuite name="mylock 1.0 on redis" tests="13" failures="3" errors="0" skipped="9" time="12.000">
    <testcase name="release/late/two-holders" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="A late release removes the next holder&#39;s lock">1. A late release removes the next holder&#39;s lock&#xA;    0.001s  c0  SETNX lock c0#1 -&gt; 1                            [acquire starts]&#xA;    0.002s  c0  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 1)]&#xA;    0.452s  c0  GET lock -&gt; c0#1                                [release starts]&#xA;    0.453s  c0  DEL lock                         [fault: delay-request, held up]&#xA;    0.460s  c1  SETNX lock c1#1 -&gt; 0           [acquire starts, x6 until 0.960s]&#xA;    1.060s  c1  SETNX lock c1#1 -&gt; 1&#xA;    1.061s  c1  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 2)]&#xA;    1.070s  c0  DEL lock -&gt; 1                [arrives, sent at 0.453s, released]&#xA;    1.231s  c2  SETNX lock c2#1 -&gt; 1                            [acquire starts]&#xA;    1.232s  c2  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 3)]&#xA;    1.233s  c2  =&gt; two holders&#xA;   c1 held the lock when c2 acquired it&#xA;   probe release/2/delay-request; seen in 3 of 3 runs&#xA;   id release/late/two-holders&#xA;   replay: locksim replay runs/mylock/1 --allow-exec</failure>
    </testcase>
    <testcase name="acquire/crash/stuck" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="A crash during acquire leaves the lock held for ever">2. A crash during acquire leaves the lock held for ever&#xA;    0.001s  c0  SETNX lock c0#1 -&gt; 1             [acquire starts, gets no reply]&#xA;    0.002s  c0  crashes&#xA;    0.060s  c2  SETNX lock c2#1 -&gt; 0          [acquire starts, x40 until 3.960s]&#xA;    4.060s  c2  =&gt; nobody holds it: stuck&#xA;   c2 was not granted the lock within 4s, though nobody held it&#xA;   c0 did not send PEXPIRE, which follows SETNX if there is no fault&#xA;   probe acquire/1/crash; seen in 3 of 3 runs&#xA;   id acquire/crash/stuck&#xA;   replay: locksim replay runs/mylock/2 --allow-exec</failure>
    </testcase>
    <testcase name="A.acquire+A.read-in-write+A.leave/no-fault/two-holders" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="Two holders, without any fault">3. Two holders, without any fault&#xA;    0.001s  c0  SETNX lock c0#1 -&gt; 1                            [acquire starts]&#xA;    0.002s  c0  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 1)]&#xA;    1.500s  c2  SETNX lock c2#1 -&gt; 1                            [acquire starts]&#xA;    1.501s  c2  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 3)]&#xA;    1.502s  c2  =&gt; two holders&#xA;   c0 held the lock when c2 acquired it&#xA;   c0 sent nothing from 0.002s to 10.000s, though it usually renews every 300ms&#xA;   c2 sent nothing from 1.501s to 10.000s, though it usually renews every 300ms&#xA;   probe A.acquire+A.read-in-write+A.leave; seen in 3 of 3 runs; also in 1 other&#xA;   probe; skipped 1,200 probes with these calls&#xA;   id A.acquire+A.read-in-write+A.leave/no-fault/two-holders&#xA;   replay: locksim replay runs/mylock/3 --allow-exec</failure>
    </testcase>
    <testcase name="lock/any/lease-dropped" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <skipped message="warning: A brief fault costs the holder its lease">4. A brief fault costs the holder its lease (warning)&#xA;    0.001s  c0  SETNX lock c0#1 -&gt; 1                            [acquire starts]&#xA;    0.002s  c0  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 1)]&#xA;    0.300s  c0  PEXPIRE lock 1000&#xA;                            [in background, fault: reset-request, not delivered]&#xA;    0.302s  c0  is told that the lock is lost&#xA;    0.302s  c0  =&gt; after a brief fault&#xA;   c0 lost its lease&#xA;   probe hold/1/reset-request; seen in 3 of 3 runs&#xA;   id lock/any/lease-dropped&#xA;   replay: locksim replay runs/mylock/4 --allow-exec</skipped>
    </testcase>
    <testcase name="hold/stale-holder" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <skipped message="limitation: A holder outlives its lease">5. A holder outlives its lease (limitation)&#xA;    0.001s  c0  SETNX lock c0#1 -&gt; 1                            [acquire starts]&#xA;    0.002s  c0  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 1)]&#xA;    0.010s  c0  fault: is paused&#xA;    0.020s  c1  SETNX lock c1#1 -&gt; 0          [acquire starts, x10 until 0.920s]&#xA;    1.020s  c1  SETNX lock c1#1 -&gt; 1&#xA;    1.021s  c1  PEXPIRE lock 1000 -&gt; 1                      [acquired (grant 2)]&#xA;    1.022s  c1  =&gt; c0 still holds it&#xA;   c0&#39;s lease had ended without its knowledge&#xA;   Finish well within the lease, or use a lock with fencing tokens.&#xA;   probe hold/0/pause; seen in 3 of 3 runs&#xA;   id hold/stale-holder&#xA;   replay: locksim replay runs/mylock/5 --allow-exec</skipped>
    </testcase>
    <testcase name="A.acquire+A.release" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000"></testcase>
    <testcase name="A.acquire+A.read-in-write+A.leave" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: see the findings"></skipped>
    </testcase>
    <testcase name="A.acquire+A.read-in-write+A.leave+B.wait" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: see the findings"></skipped>
    </testcase>
    <testcase name="acquire/1/crash" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: see the findings"></skipped>
    </testcase>
    <testcase name="acquire/2/lose-reply" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="not reached: c0 did not send that request"></skipped>
    </testcase>
    <testcase name="hold/0/pause" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="limitation: see the findings"></skipped>
    </testcase>
    <testcase name="hold/1/reset-request" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="warning: see the findings"></skipped>
    </testcase>
    <testcase name="release/2/delay-request" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: see the findings"></skipped>
    </testcase>
    <system-out>3 findings in 8 probes; 1 warning, 1 limitation, 1 not reached; A late release removes the next holder&#39;s lock&#xA;seen: stuck in 1 probe, such as hold, which a recorded stall may explain&#xA;the number of requests of wait varies&#xA;not tested: clock-ahead: this container forbids tracing</system-out>
  </testsuite>
</testsuites>
