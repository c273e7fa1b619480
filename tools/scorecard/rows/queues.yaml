# Schedulers and queues. The versions must be those that examples/tasks/run.sh installs.

- id: arq
  title: arq
  library: {registry: program, backend: redis}
  version: {number: 0.28.0}
  application: arq
  queue: true
  usage: A task queue for Python, tested for delivery at least once. The example has no cron job.
  bugs:
    - title: A worker that was paused makes a unique cron job run twice
      cause: >-
        `run_cron` queues every run that the worker has missed, even if another worker has finished it. Unless its result is
        kept, only the job's in-progress key holds the copy back, and that key expires after 60 s.
      script: late_cron.py
      status: reported
      source: https://github.com/python-arq/arq/issues/196
      note: >-
        The issue describes a late worker that queues a finished job again, and proposes the 60 s as a fix. arq warns
        that a canceled job may run again, but says that a unique cron job "will only be run once even if multiple
        workers are running". By its documentation, `keep_result` should prevent the copy; we did not test that.
      report: arq-late-cron.md

- id: asynq
  title: Asynq
  library: {registry: program, backend: redis}
  version: {number: v0.26.0}
  application: asynq
  queue: true
  usage: A task queue for Go, tested for delivery at least once.
  bugs:
    - title: Clock skew of over a minute between workers repeats tasks
      findings: [task/clock/ran-twice]
      cause: >-
        A worker computes the end of a task's lease of 30 s from its own clock. Another worker retries the task if that
        end is 30 s in the past by its clock.
      script: confirm.py asynq-clock
      status: documented
      source: https://github.com/hibiken/asynq/blob/v0.26.0/recoverer.go
      note: >-
        A comment there says that the 30 s allow for a "certain amount of clock skew". The README promises "at least one
        execution" of a task, and does not mention clocks.
      report: asynq-clock-skew.md

- id: bullmq
  title: BullMQ
  library: {registry: program, backend: redis}
  version: {number: 6.9.14}
  application: bullmq
  queue: true
  usage: A task queue for Node.js, tested for delivery at least once.

- id: celery
  title: Celery
  library: {registry: program, backend: redis}
  version: {number: 5.7.0}
  application: celery
  queue: true
  usage: >-
    A task queue for Python, tested for delivery at least once. Tasks are acknowledged late, and the visibility timeout
    is 3 s.
  bugs:
    - title: After a failed acknowledgment, a worker with one prefetch slot takes no more tasks
      findings: [task/interrupted/takes-no-tasks, task/late/takes-no-tasks, task/server/takes-no-tasks]
      cause: >-
        kombu's `QoS.ack` frees the task's prefetch slot only after its request to Redis has succeeded, so each failed
        acknowledgment costs a slot. A worker that has none left stays alive, but fetches nothing.
      script: confirm.py celery-ack-reset celery-ack-timeout
      status: undocumented
      note: >-
        Issues 8030 and 8091 have the same symptom after a reconnection; we could not tell whether the cause is the
        same. Celery's guide to Redis does not mention it.
      report: celery-failed-ack.md
    - title: A fault while a task is fetched loses the task, despite acks_late
      findings: [task/interrupted/task-lost, task/crashed/task-lost]
      cause: >-
        `BRPOP` removes a task from the queue before a second request records it as unacknowledged. After a lost reply
        or a crash in between, Redis has no copy.
      script: confirm.py celery-claim-reset celery-claim-crash
      status: reported
      source: https://github.com/celery/celery/issues/4354
      note: >-
        That issue describes the loss of a reply to `BRPOP` during a shutdown, and kombu's pull request 1733 addresses
        only that case. Celery's guide to tasks says that a message stays in the queue until it has been acknowledged.
        A partition and an outage of the server also lost a task each. They are grouped with this bug, but the script does not show them.
      report: celery-lost-claim.md
    - title: Clock skew between workers repeats tasks
      findings: [task/clock/ran-twice]
      cause: >-
        The visibility timeout compares the clock of the worker that fetched a task with the clock of the worker that
        restores it. The example has a timeout of 3 s; with the default, a short task needs about an hour of skew.
      script: confirm.py celery-clock
      status: documented
      source: https://docs.celeryq.dev/en/v5.6.3/userguide/tasks.html
      note: >-
        Only in general: `acks_late`, which the example sets, is meant for tasks that are idempotent. The guide to Redis
        does not say that clocks must agree.
      report: celery-clock-skew.md

- id: db-scheduler
  title: db-scheduler
  library: {registry: program, backend: postgres}
  version: {number: 16.12.0}
  application: db-scheduler
  queue: true
  usage: A scheduler for Java, tested for delivery at least once. An execution is dead after 2 s without a heartbeat.
  bugs:
    - title: Clock skew between schedulers repeats tasks
      findings: [task/clock/ran-twice]
      cause: >-
        Heartbeats are written and compared by the schedulers' own clocks, so one whose clock is ahead revives the
        executions of the others. With the default heartbeats, that needs 25 to 30 minutes of skew.
      script: ClockSkew.java
      status: reported
      source: https://github.com/kagkarlsson/db-scheduler/issues/433
      note: >-
        The author proposes there to use the database's clock; the issue was open in the copy that we read. The README of
        6.8 says "Guarantees execution by single scheduler instance".
      report: db-scheduler-clock-skew.md

- id: dramatiq
  title: Dramatiq
  library: {registry: program, backend: redis}
  version: {number: 2.2.1}
  application: dramatiq
  queue: true
  usage: A task queue for Python, tested for delivery at least once. The heartbeat timeout is 3 s.
  bugs:
    - title: A lost reply to a fetch strands the task for as long as the worker lives
      findings: [task/interrupted/task-lost]
      cause: >-
        The fetch assigns a message to the worker on the server. If the reply is lost, the worker does not know of the
        message, and its heartbeats keep others from requeuing it.
      script: confirm.py dramatiq-claim-reset
      status: undocumented
      note: >-
        The documentation says that after a network failure, a worker's messages "will eventually be re-delivered to it
        (assuming it recovers) or another worker". This one is requeued only after the worker has ended. Issue 527 is
        similar, for delayed messages after a restart of Redis.
      report: dramatiq-lost-fetch.md
    - title: Clock skew between workers repeats tasks
      findings: [task/clock/ran-twice]
      cause: >-
        Heartbeats are written and compared by the workers' own clocks, so a worker whose clock is ahead requeues the
        messages of live workers. The example has a timeout of 3 s, and checks it at every fetch; the defaults are 60 s
        and one request in 1,000.
      script: confirm.py dramatiq-clock
      status: documented
      source: https://github.com/Bogdanp/dramatiq/blob/master/docs/source/best_practices.rst
      note: >-
        Only in general: "running your actor multiple times must be safe". The page gives failures of workers as the
        reason, and does not mention clocks.
      report: dramatiq-clock-skew.md

- id: graphile-worker
  title: Graphile Worker
  library: {registry: program, backend: postgres}
  version: {number: 0.18.1}
  application: graphile-worker
  queue: true
  usage: >-
    A task queue for Node.js, tested for delivery at most once. Jobs get one attempt, because a dead worker's job stays
    locked for 4 hours.

- id: huey
  title: Huey
  library: {registry: program, backend: redis}
  version: {number: 3.6.3}
  application: huey
  queue: true
  usage: A task queue for Python, tested for delivery at most once.

- id: pg-boss
  title: pg-boss
  library: {registry: program, backend: postgres}
  version: {number: 12.45.0}
  application: pg-boss
  queue: true
  usage: A task queue for Node.js, tested for delivery at least once.

- id: procrastinate
  title: Procrastinate
  library: {registry: program, backend: postgres}
  version: {number: 3.12.0}
  application: procrastinate
  queue: true
  usage: A task queue for Python, tested for delivery at least once. A periodic task retries the jobs of dead workers.

- id: river
  title: River
  library: {registry: program, backend: postgres}
  version: {number: v0.52.0}
  application: river
  queue: true
  usage: A task queue for Go, tested for delivery at least once.

- id: rq
  title: RQ
  library: {registry: program, backend: redis}
  version: {number: 3.1.0}
  application: rq
  queue: true
  usage: >-
    A task queue for Python, tested for delivery at least once. Jobs have retries, without which an abandoned job fails.
  bugs:
    - title: Clock skew between workers repeats tasks
      findings: [task/clock/ran-twice]
      cause: >-
        A worker computes the expiry of a started job from its own clock, and `StartedJobRegistry.cleanup` compares it
        with the clock of another worker. The skew must exceed a minute.
      script: confirm.py rq-clock
      status: undocumented
      note: >-
        We found nothing about clocks in RQ's pages on workers and exceptions, or in a copy of its issues. The job repeats
        only because the example asks for retries. The example does maintenance every 5 s; the default is 600 s.
      report: rq-clock-skew.md
