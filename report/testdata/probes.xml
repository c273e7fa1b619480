<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="13" failures="3" errors="0" time="12.000">
  <testsuite name="mylock 1.0 on redis" tests="13" failures="3" errors="0" skipped="9" time="12.000">
    <properties>
      <property name="subject" value="exec:python3 mylock.py"></property>
      <property name="backend" value="redis"></property>
      <property name="probes" value="8"></property>
      <property name="verdict" value="violation"></property>
    </properties>
    <testcase name="release/late/two-holders" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="A late release removes the next holder&#39;s lock" type="violation">1. A late release removes the next holder&#39;s lock         release/2/delay-request&#xA;     0.001s  victim     SETNX lock vic1 -&gt; 1              acquire starts&#xA;     0.002s  victim     PEXPIRE lock 1000 -&gt; 1            acquired&#xA;     0.452s  victim     GET lock -&gt; vic1                  release starts&#xA;     0.453s  victim     DEL lock                          delayed&#xA;     0.460s  contender  SETNX lock con1 -&gt; 0              x6 until 0.960s&#xA;     1.060s  contender  SETNX lock con1 -&gt; 1&#xA;     1.061s  contender  PEXPIRE lock 1000 -&gt; 1            acquired&#xA;     1.070s  victim     DEL lock -&gt; 1                     arrives, released&#xA;     1.231s  observer   SETNX lock obs1 -&gt; 1&#xA;     1.232s  observer   PEXPIRE lock 1000 -&gt; 1            acquired: two holders&#xA;   seen in 3 of 3 runs&#xA;   id release/late/two-holders&#xA;   replay: locksim replay runs/mylock/1 --allow-exec&#xA;</failure>
    </testcase>
    <testcase name="acquire/crash/stuck" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="A crash during acquire leaves the lock held for ever" type="violation">2. A crash during acquire leaves the lock held for ever          acquire/1/crash&#xA;     0.001s  victim     SETNX lock vic1 -&gt; 1             acquire starts, applied&#xA;     0.002s  victim     crashes&#xA;     0.060s  observer   SETNX lock obs1 -&gt; 0              x40 until 3.960s&#xA;     4.060s  observer   nobody holds it: stuck&#xA;   the victim did not send PEXPIRE, which follows SETNX if there is no fault&#xA;   the observer was not granted the lock within 4s, though nobody held it&#xA;   seen in 3 of 3 runs&#xA;   id acquire/crash/stuck&#xA;   replay: locksim replay runs/mylock/2 --allow-exec&#xA;</failure>
    </testcase>
    <testcase name="A.acquire+A.read-in-write+A.leave/no-fault/two-holders" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="Two holders, without any fault" type="violation">3. Two holders, without any fault&#xA;     A  acquires exclusive&#xA;     A  acquires shared, inside its exclusive lease&#xA;     A  releases the inner lease&#xA;        1.5 leases pass&#xA;     C  acquires exclusive           two holders&#xA;   A stopped renewing: it sent nothing after 0.002s, though it usually renews&#xA;   every 300ms&#xA;   seen in 3 of 3 runs; 1 longer script fails in the same way; skipped 1,200&#xA;   probes with these calls&#xA;   id A.acquire+A.read-in-write+A.leave/no-fault/two-holders&#xA;   replay: locksim replay runs/mylock/3 --allow-exec&#xA;</failure>
    </testcase>
    <testcase name="lock/any/lease-dropped" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <skipped message="warning: A brief fault costs the holder its lease"></skipped>
      <system-out>4. A brief fault costs the holder its lease (warning)       hold/1/reset-request&#xA;     0.001s  victim     SETNX lock vic1 -&gt; 1              acquire starts&#xA;     0.002s  victim     PEXPIRE lock 1000 -&gt; 1            acquired&#xA;     0.300s  victim     PEXPIRE lock 1000&#xA;                                  in background, not delivered: connection reset&#xA;     0.302s  victim     is told that the lock is lost     after a brief fault&#xA;   the victim lost its lease&#xA;   seen in 3 of 3 runs&#xA;   a warning fails the run only with --strict&#xA;   id lock/any/lease-dropped&#xA;   replay: locksim replay runs/mylock/4 --allow-exec&#xA;</system-out>
    </testcase>
    <testcase name="hold/stale-holder" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <skipped message="limitation: A holder outlives its lease"></skipped>
      <system-out>5. A holder outlives its lease (limitation)                         hold/0/pause&#xA;     0.001s  victim     SETNX lock vic1 -&gt; 1              acquire starts&#xA;     0.002s  victim     PEXPIRE lock 1000 -&gt; 1            acquired&#xA;     0.010s  victim     is paused&#xA;     0.020s  contender  SETNX lock con1 -&gt; 0              x10 until 0.920s&#xA;     1.020s  contender  SETNX lock con1 -&gt; 1&#xA;     1.021s  contender  PEXPIRE lock 1000 -&gt; 1&#xA;                            acquired: the victim still believes that it holds it&#xA;   Finish well within the lease, or use a lock with fencing tokens.&#xA;   seen in 3 of 3 runs&#xA;   id hold/stale-holder&#xA;   replay: locksim replay runs/mylock/5 --allow-exec&#xA;</system-out>
    </testcase>
    <testcase name="A.acquire+A.release" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000"></testcase>
    <testcase name="A.acquire+A.read-in-write+A.leave" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: two-holders"></skipped>
    </testcase>
    <testcase name="A.acquire+A.read-in-write+A.leave+B.wait" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: two-holders"></skipped>
    </testcase>
    <testcase name="acquire/1/crash" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: stuck"></skipped>
    </testcase>
    <testcase name="acquire/2/lose-reply" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="not reached: the victim did not send that request"></skipped>
    </testcase>
    <testcase name="hold/0/pause" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="limitation: two-holders"></skipped>
    </testcase>
    <testcase name="hold/1/reset-request" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="warning: lease-dropped"></skipped>
    </testcase>
    <testcase name="release/2/delay-request" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: two-holders"></skipped>
    </testcase>
    <system-out>3 findings in 8 probes; 1 warning, 1 limitation, 1 not reached; A late release removes the next holder&#39;s lock</system-out>
  </testsuite>
</testsuites>
