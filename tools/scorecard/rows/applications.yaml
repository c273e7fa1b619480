# Unmodified programs. The versions must be those that examples/singleton/run.sh installs.

- id: kubernetes-python
  title: Kubernetes Python client
  library: {adapter: kubernetes-python, registry: program, name: kubernetes, backend: kubernetes}
  version: {number: 37.0.3}
  application: controller
  usage: >-
    `LeaderElection` on a Lease. It cannot try, cancel or release, so it is tested in a small controller that exits in
    `onstopped_leading`.
  docs: https://github.com/kubernetes-client/python/tree/master/kubernetes/base/leaderelection
  bugs:
    - title: A leader whose renewal gets no answer is never told to stop
      findings: [leader/interrupted/late-work]
      cause: >-
        `LeaseLock` sends its requests with no timeout, and `renew_loop` looks at `renew_deadline` only between them.
        While one hangs, `onstopped_leading` is not called, and another candidate takes the Lease.
      script: hanging_renewal.py
      status: undocumented
      note: >-
        Not in the package's README or comments, or the issues that a search for its deadline and timeouts found.
        Kubernetes fixed the same fault in its Go client in 2018 (pull request 65094).
      report: kubernetes-python-hanging-renewal.md
    - title: After a pause, the old leader goes on for renew_deadline although it has seen its successor
      findings: [leader/paused/late-work]
      cause: >-
        `renew_loop` treats a Lease that names another holder like any failed renewal, and tries again until
        `renew_deadline`, which it counts from the end of the pause.
      script: paused_leader.py
      status: undocumented
      note: >-
        Not in the same places. It takes a pause that is longer than the lease. It follows client-go, which warns that
        it does not guarantee a single leader; this package has no such warning.
      report: kubernetes-python-paused-leader.md
    - title: A standby whose wall clock steps forward takes a valid Lease
      findings: [leader/clock/late-work]
      cause: >-
        `try_acquire_or_renew` measures with `time.time()` for how long it has seen the same record. If the clock steps
        forward by more than the lease, and the leader does not renew between two reads, the lease seems to have ended.
      script: clock_step.py
      status: undocumented
      note: Not in the package's README, or the issues that a search for clocks found.
      report: kubernetes-python-clock-step.md

- id: etcdctl
  title: etcdctl lock
  library: {adapter: etcdctl, registry: program, backend: etcd}
  version: {number: 3.4.16}
  application: etcdctl
  usage: It runs a shell script that works ten times a second.
  docs: https://github.com/etcd-io/etcd/blob/main/etcdctl/README.md#lock-options-lockname-command-arg1-arg2-
  bugs:
    - title: The command runs on after the lock is lost
      findings: [leader/interrupted/late-work]
      cause: >-
        With a command, `lockUntilSignal` waits only for that to end, and does not watch its session. After an outage or
        a pause that is longer than `--ttl`, the command runs beside that of the next holder for as long as it likes.
      script: command_goes_on.py
      status: documented
      source: https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease
      note: >-
        Only in general: etcd warns that a lease does not guarantee mutual exclusion, and the command gets
        `ETCD_LOCK_REV`, with which it can fence. The README of etcdctl does not promise to stop it, but says that the
        lock "will be held until etcdctl is terminated". 3.4.16 is from 2021; the script shows the same with etcdctl
        3.7.5.
      report: etcdctl-command-goes-on.md
    - title: A waiter whose session has expired starts its command without the lock
      findings: [standby/paused/late-work]
      cause: '`Mutex.Lock` returns when all older keys are gone, and does not check that its own key still exists.'
      script: expired_waiter.py
      status: fixed
      source: https://github.com/etcd-io/etcd/pull/11408
      note: >-
        That pull request added the check in 2019, but 3.4.16, the newest release on conda-forge, does not have it. The
        script does not show the bug with etcdctl 3.7.5.
    - title: The command runs on if etcdctl alone is killed
      findings: [leader/orphaned/late-work]
      cause: >-
        Nothing ties the command to etcdctl. After `kill -9`, the lease expires, and the command runs beside that of the
        next holder.
      script: orphaned_command.py
      status: documented
      source: https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease
      note: >-
        By the same general warning. Its README does not promise to stop the command. It cannot happen in a container or
        a systemd unit that ends with that process.
      report: etcdctl-orphaned-command.md

- id: consul-lock
  title: consul lock
  library: {adapter: consul-lock, registry: program, backend: consul}
  version: {number: 1.7.3}
  application: consul
  usage: It runs a shell script that works ten times a second.
  docs: https://developer.hashicorp.com/consul/commands/lock
  bugs:
    - title: The child runs on while Consul does not answer
      findings: [leader/interrupted/late-work]
      cause: >-
        Only a blocking query with no timeout watches the lock, and failed renewals of the session are ignored. If
        packets are dropped, the child runs beside that of the next holder, although the documentation says that it is
        terminated if "communication is disrupted".
      script: silent_partition.py
      status: reported
      source: https://github.com/hashicorp/consul/issues/18271
      note: >-
        The issue is open. We cut the link to the agent, which is usually on the same host; issue 9788 reports 90 s of
        overlap if the agent is cut off. 1.7.3 is from 2020. No newer command was run, but the source of its `api.Lock`
        has the same gap in api v1.35.0.
      report: consul-lock-silent-partition.md
    - title: The child runs on if consul lock alone is killed
      findings: [leader/orphaned/late-work]
      cause: >-
        Nothing ties the child to `consul lock`. After `kill -9`, the session expires, and the child runs beside that of
        the next holder.
      script: orphaned_command.py
      status: undocumented
      note: >-
        The documentation promises to end the child if the lock is lost, and does not mention SIGKILL.
        Issue 2489, which is closed, asked the same only for signals that can be caught. It cannot happen in a container
        or a systemd unit that ends with that process.
      report: consul-lock-orphaned-command.md

- id: kube-scheduler
  title: kube-scheduler
  library: {adapter: kube-scheduler, registry: program, backend: kubernetes}
  version: {number: 1.34.3}
  application: kube-scheduler
  usage: With its default lease, while pods are created.
  docs: https://kubernetes.io/docs/reference/command-line-tools-reference/kube-scheduler/
  bugs:
    - title: After a pause, the old leader works for 10 s although it has seen its successor
      findings: [leader/paused/late-work]
      cause: >-
        client-go's `renew` treats a Lease that names another holder like any failed renewal, and tries again until
        `RenewDeadline`, which it counts from the end of the pause. Both schedulers bind pods meanwhile.
      script: paused_leader.py
      status: documented
      source: https://pkg.go.dev/k8s.io/client-go@v0.34.3/tools/leaderelection
      note: >-
        Only in general: client-go's election "does not guarantee that only one client is acting as a leader". It takes
        a pause of more than 15 s. client-go v0.38.0 stops at once only with its new option `Recovery`.
      report: kubernetes-paused-leader.md
    - title: A leader whose Lease requests hang binds pods for 2 s after its lease
      findings: [leader/interrupted/late-work]
      cause: >-
        It gives up 12 s after its last renewal, but client-go then tries to release the Lease before it stops the work.
        That request hangs or is retried for another 5 s, and the lease is 15 s.
      script: late_stop.py
      status: documented
      source: https://pkg.go.dev/k8s.io/client-go@v0.34.3/tools/leaderelection
      note: >-
        Only in general: client-go's election "does not guarantee that only one client is acting as a leader". Its other
        requests must still succeed, and a standby does not always take over within those 2 s. The source of client-go
        v0.38.0 has the same order; pull request 139991 proposes to change it.
      report: kube-scheduler-late-stop.md
    - title: After a pause, an old leader that stops clears its successor's Lease
      findings: [lock/any/overwrite]
      cause: >-
        client-go's `release` decides by the record that it last observed, and then overwrites the one that it has just
        read. It takes a pause of more than 15 s, during which the leader gets SIGTERM, as in the script, or a renewal
        times out, as in the probe. Any standby can then acquire the Lease while the successor still leads.
      script: stale_release.py
      status: fixed
      source: https://pkg.go.dev/k8s.io/client-go@v0.38.0/tools/leaderelection
      note: >-
        In general, client-go's election "does not guarantee that only one client is acting as a leader". By the
        source of client-go, v0.33.5 does not have the fault, v0.37.4 has it, and v0.38.0 has a fix.
      report: kube-scheduler-stale-release.md

- id: kube-controller-manager
  title: kube-controller-manager
  library: {adapter: kube-controller-manager, registry: program, backend: kubernetes}
  version: {number: 1.34.3}
  application: kube-controller-manager
  usage: With its default lease and one controller, while replica sets are created.
  docs: https://kubernetes.io/docs/reference/command-line-tools-reference/kube-controller-manager/
  bugs:
    - title: After a pause, the old leader works for 10 s although it has seen its successor
      findings: [leader/paused/late-work]
      cause: >-
        client-go's `renew` treats a Lease that names another holder like any failed renewal, and tries again until
        `RenewDeadline`, which it counts from the end of the pause. Both create a pod for a new replica set meanwhile,
        and the surplus is deleted again.
      script: paused_leader.py
      status: documented
      source: https://pkg.go.dev/k8s.io/client-go@v0.34.3/tools/leaderelection
      note: >-
        Only in general: client-go's election "does not guarantee that only one client is acting as a leader". It takes
        a pause of more than 15 s. client-go v0.38.0 stops at once only with its new option `Recovery`.
      report: kubernetes-paused-leader.md
    - title: After a lost reply, a leader that cannot renew works for 2 s after its lease
      findings: [leader/late/late-work]
      cause: >-
        client-go repeats a renewal that has timed out with the same `renewTime`. That leaves the Lease unchanged, so the
        standbys count its 15 s from the first write, and the leader counts its 12 s from the second, which is 5 s later.
      script: late_reply.py
      status: documented
      source: https://pkg.go.dev/k8s.io/client-go@v0.34.3/tools/leaderelection
      note: >-
        Only in general: client-go's election "does not guarantee that only one client is acting as a leader". It takes
        two faults in a row, and the leader's other requests must still succeed. The source of client-go v0.37.4 repeats
        the write in the same way.
      report: kube-controller-manager-late-reply.md

- id: redbeat
  title: RedBeat
  library: {adapter: redbeat, registry: program, backend: redis}
  version: {number: 2.4.2}
  application: redbeat
  usage: The scheduler of `celery beat`, with one periodic task.
  docs: https://github.com/sibson/redbeat
  bugs:
    - title: A standby whose clock is behind postpones the leader's tasks when it starts
      findings: [standby/clock/stuck, leader/clock/stuck]
      cause: >-
        Every instance saves the static schedule before it asks for the lock. `due_at` adds the time that remains by its
        own clock to the time of the last run by the leader's, so a task's next run is postponed by up to the difference
        between the clocks. The lock itself is not affected.
      script: late_standby.py
      status: undocumented
      note: >-
        Not in the README, the page on its design, or the issues that a search for clocks found. Pull request 233, which
        is closed, proposed not to reschedule static entries at the start.
      report: redbeat-late-standby.md

- id: yoyo
  title: yoyo-migrations
  library: {adapter: yoyo, registry: program, backend: postgres}
  version: {number: 9.0.0}
  application: yoyo
  usage: '`yoyo apply` as a job, with slow migrations.'
  docs: https://ollycope.com/software/yoyo/latest/
  bugs:
    - title: A run that is killed keeps the lock until somebody breaks it
      findings: [lock/any/stuck]
      cause: >-
        The lock is a committed row of `yoyo_lock` with no expiry, which only its holder deletes. After a crash, a
        SIGTERM or a lost connection it stays, and later runs wait for 10 s and fail.
      script: killed_apply.py
      status: documented
      source: https://manpages.ubuntu.com/manpages/questing/man1/yoyo.1.html
      note: >-
        It is a choice of design, which never lets two runs overlap: the command `yoyo break-lock` exists for it, and
        the error message names that. The manual of 8.2.0 does not say when it is needed. We could not search yoyo's
        tracker.
      report: yoyo-killed-apply.md

- id: lockrun
  title: Lockproof's lockrun
  library: {adapter: lockrun, registry: program, backend: redis}
  version: {number: unreleased}
  application: lockrun
  usage: It runs a shell script that works ten times a second.
  docs: ../docs/lock/lockrun.md

- id: election
  title: Lockproof's election
  library: {adapter: election, registry: program, backend: redis}
  version: {number: unreleased}
  application: election
  usage: A small service that works while it leads.
  docs: ../docs/lock/election.md
