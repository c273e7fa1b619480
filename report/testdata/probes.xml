<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="lockproof" tests="8" failures="2" errors="0" time="12.000">
  <testsuite name="mylock 1.0 on redis" tests="8" failures="2" errors="0" skipped="5" time="12.000">
    <properties>
      <property name="subject" value="exec:python3 mylock.py"></property>
      <property name="backend" value="redis"></property>
      <property name="probes" value="5"></property>
      <property name="verdict" value="violation"></property>
    </properties>
    <testcase name="release/late/two-holders" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="A late release removes the next holder&#39;s lock" type="violation">1. A late release removes the next holder&#39;s lock         release/2/delay-request&#xA;     0.001s  victim     SETNX lock vic1 -&gt; 1              acquire starts&#xA;     0.002s  victim     PEXPIRE lock 1000 -&gt; 1            acquired&#xA;     0.452s  victim     GET lock -&gt; vic1                  release starts&#xA;     0.453s  victim     DEL lock                          delayed&#xA;     0.460s  contender  SETNX lock con1 -&gt; 0              x6 until 0.960s&#xA;     1.060s  contender  SETNX lock con1 -&gt; 1&#xA;     1.061s  contender  PEXPIRE lock 1000 -&gt; 1            acquired&#xA;     1.070s  victim     DEL lock -&gt; 1                     arrives, released&#xA;     1.231s  observer   SETNX lock obs1 -&gt; 1&#xA;     1.232s  observer   PEXPIRE lock 1000 -&gt; 1            acquired: two holders&#xA;   seen in 3 of 3 runs&#xA;   id release/late/two-holders&#xA;   replay: locksim replay runs/mylock/1 --allow-exec&#xA;</failure>
    </testcase>
    <testcase name="acquire/crash/stuck" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <failure message="A crash during acquire leaves the lock held for ever" type="violation">2. A crash during acquire leaves the lock held for ever          acquire/1/crash&#xA;     0.001s  victim     SETNX lock vic1 -&gt; 1             acquire starts, applied&#xA;     0.002s  victim     crashes&#xA;     0.060s  observer   SETNX lock obs1 -&gt; 0              x40 until 3.960s&#xA;     4.060s  observer   nobody holds it: stuck&#xA;   the victim did not send PEXPIRE, which follows SETNX if there is no fault&#xA;   the observer was not granted the lock within 4s, though nobody held it&#xA;   seen in 3 of 3 runs&#xA;   id acquire/crash/stuck&#xA;   replay: locksim replay runs/mylock/2 --allow-exec&#xA;</failure>
    </testcase>
    <testcase name="hold/stale-holder" classname="lockproof.exec:python3 mylock_py.redis.findings" time="0.000">
      <skipped message="limitation: A holder outlives its lease"></skipped>
      <system-out>3. A holder outlives its lease (limitation)                         hold/0/pause&#xA;     0.001s  victim     SETNX lock vic1 -&gt; 1              acquire starts&#xA;     0.002s  victim     PEXPIRE lock 1000 -&gt; 1            acquired&#xA;     0.010s  victim     is paused&#xA;     0.020s  contender  SETNX lock con1 -&gt; 0              x10 until 0.920s&#xA;     1.020s  contender  SETNX lock con1 -&gt; 1&#xA;     1.021s  contender  PEXPIRE lock 1000 -&gt; 1&#xA;                            acquired: the victim still believes that it holds it&#xA;   Finish well within the lease, or use a lock with fencing tokens.&#xA;   seen in 3 of 3 runs&#xA;   id hold/stale-holder&#xA;   replay: locksim replay runs/mylock/3 --allow-exec&#xA;</system-out>
    </testcase>
    <testcase name="turn" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000"></testcase>
    <testcase name="acquire/1/crash" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: the observer was not granted the lock within 4s, though nobody held it"></skipped>
    </testcase>
    <testcase name="acquire/2/lose-reply" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="not reached: the victim did not send that request"></skipped>
    </testcase>
    <testcase name="hold/0/pause" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="limitation: the victim&#39;s lease had ended without its knowledge"></skipped>
    </testcase>
    <testcase name="release/2/delay-request" classname="lockproof.exec:python3 mylock_py.redis.probes" time="0.000">
      <skipped message="violation: the contender held lock when the observer acquired it"></skipped>
    </testcase>
    <system-out>2 findings, 2 of 5 probes; 1 limitation, 1 not reached; A late release removes the next holder&#39;s lock</system-out>
  </testsuite>
</testsuites>
