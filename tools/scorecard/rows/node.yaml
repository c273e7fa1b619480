# Libraries for Node.js.

- id: redis-semaphore
  title: redis-semaphore
  library:
    adapter: redis-semaphore
    registry: npm
    name: redis-semaphore
    requires: &ioredis
      - ioredis@6.2.0
      - '@ioredis/commands@2.4.0'
      - debug@4.4.3
      - denque@2.1.0
      - ms@2.1.3
      - redis-errors@1.2.0
      - standard-as-callback@2.1.0
    backend: redis
  version: {number: 5.8.0, option: wait}
  usage: '`Mutex` on ioredis, with automatic refresh and its own waiting. The holder stops when `onLockLost` is called.'
  docs: https://github.com/swarthy/redis-semaphore#example-with-lost-lock-handling
  bugs:
    - title: A holder that is cut off is not told that it has lost the lock
      findings: [renewal/any/told-late]
      cause: >-
        `onLockLost` is called only when Redis answers a refresh with a refusal. While a refresh has no answer,
        `_processRefresh` skips the next ones, and nothing compares the time with `lockTimeout`. It takes a partition
        without a reset that lasts longer than the lease.
      script: silent_partition.mjs
      status: documented
      source: https://github.com/swarthy/redis-semaphore/issues/199
      note: >-
        The README promises the callback only when a refresh detects the loss. In that issue, about a refresh that times
        out, the maintainer calls connection errors out of scope, and advises the `error` event of ioredis. In our test
        that fired only with `socketTimeout`, which is off by default.
      report: redis-semaphore-silent-partition.md

- id: redlock
  title: redlock
  library:
    adapter: redlock-node
    registry: npm
    name: redlock
    requires: *ioredis
    backend: redis-quorum
  version:
    number: 4.2.0
    requires: [bluebird@3.7.2]
  usage: >-
    `Redlock` on ioredis and three independent servers, with its default retries. Nothing extends the lock, and its
    README describes no deadline. Version 5 has only betas.
  docs: https://www.npmjs.com/package/redlock/v/4.2.0
  bugs:
    - title: One unreachable server of three stalls every acquire
      cause: >-
        `_lock` waits for every server's reply, with no timeout. If a server is down, ioredis queues the command until it
        has failed to reconnect 20 times, and a lease that is shorter than that has expired by then.
        `enableOfflineQueue: false` helps in that case, but not if the server is silent. The probes judge progress only
        after a fault has ended.
      script: one_server_down.mjs
      status: reported
      source: https://github.com/mike-marcacci/node-redlock/issues/262
      note: That issue is about version 5. The README says that redlock does not care if a minority of servers fail.
      report: redlock-one-server-down.md

- id: etcd3
  title: etcd3
  library:
    adapter: etcd3
    registry: npm
    name: etcd3
    # It also needs @grpc/proto-loader 0.7, which npm installs below it. That series ended with 0.7.15.
    requires:
      - '@grpc/grpc-js@1.14.7'
      - '@grpc/proto-loader@0.8.1'
      - '@js-sdsl/ordered-map@4.4.2'
      - '@protobufjs/aspromise@1.1.2'
      - '@protobufjs/base64@1.1.2'
      - '@protobufjs/codegen@2.0.5'
      - '@protobufjs/eventemitter@1.1.1'
      - '@protobufjs/fetch@1.1.1'
      - '@protobufjs/float@1.0.2'
      - '@protobufjs/path@1.1.2'
      - '@protobufjs/pool@1.1.0'
      - '@protobufjs/utf8@1.1.2'
      - '@types/node@26.6.12'
      - ansi-regex@5.0.1
      - ansi-styles@4.3.0
      - bignumber.js@9.3.1
      - cliui@8.0.1
      - cockatiel@3.2.1
      - color-convert@2.0.1
      - color-name@1.1.4
      - emoji-regex@8.0.0
      - escalade@3.2.0
      - get-caller-file@2.0.5
      - is-fullwidth-code-point@3.0.0
      - lodash.camelcase@4.3.0
      - long@5.3.2
      - protobufjs@7.6.6
      - require-directory@2.1.1
      - string-width@4.2.3
      - strip-ansi@6.0.1
      - undici-types@8.9.0
      - wrap-ansi@7.0.0
      - y18n@5.0.8
      - yargs@17.7.3
      - yargs-parser@21.1.1
    backend: etcd
  version: {number: 1.1.2}
  ttl: 2s # the minimum of a server with the default settings
  usage: >-
    An `Election` for each lock, with one campaign for each acquire. A try resigns when it sees another leader. The
    leader stops when its campaign reports an error. Failover takes about 2s with one lock. With many, canceled watches
    open the client's circuit breaker for 5s.
  docs: https://microsoft.github.io/etcd3/classes/election.html
  bugs:
    - title: After a lost reply, a candidate waits for itself and blocks all others
      findings: [acquire/interrupted/stuck]
      cause: >-
        When the client repeats the transaction that created its key, `Campaign.start` waits for all keys older than the
        reply's revision, and not older than its own. If anything was written to etcd in between, that includes its own
        key, whose lease it keeps renewing.
      script: waits_for_itself.mjs
      status: undocumented
      note: >-
        Not in the documentation of Election, or the issues that a search for elections found. Issue 158, which is
        closed, has elections without a leader after a restart of etcd; we could not tell whether the cause is the same.
      report: etcd3-waits-for-itself.md
    - title: A candidate whose lease has expired is elected beside the leader
      findings: [acquire/interrupted/two-holders]
      cause: >-
        `Campaign.waitForElected` returns when there is no older key, and does not check that its own key still exists.
        After an outage that outlasts the lease, the campaign emits `elected`. In the script, `error`
        followed, so a leader that stops on it overlaps only briefly. The probe `hand-off/2/partition` shows that overlap
        as a limitation, because a late reply could explain it too.
      script: expired_candidate.mjs
      status: undocumented
      note: >-
        Issue 158, which is closed, has two leaders after an outage; we could not tell whether the cause is the same.
        The documentation says that "only one can be the leader at a time". In etcd's Go client, `Mutex` has the check,
        but `Election`, which this library follows, does not (pull request 22387).
      report: etcd3-expired-candidate.md

- id: proper-lockfile
  title: proper-lockfile
  library:
    adapter: proper-lockfile
    registry: npm
    name: proper-lockfile
    requires: [graceful-fs@4.2.11, retry@0.12.0, signal-exit@3.0.7]
    backend: none
  version: {number: 4.1.2}
  ttl: 5s # the least that its README allows
  usage: A lock directory whose time is updated in the background. The holder stops when `onCompromised` is called.
  docs: https://github.com/moxystudio/node-proper-lockfile#usage
  bugs:
    - title: Two processes can both take over a stale lock
      findings: [takeover-burst/no-fault/two-holders, acquire/late/two-holders, lock/undeclared-sharing/two-holders]
      cause: >-
        `acquireLock` finds the directory stale, removes it and creates it again, in separate steps. A second process
        that has also found it stale can remove the new one. It takes a crash, and two tries at nearly the same time.
        The two tries can also come from one process.
      script: takeover_race.mjs
      status: reported
      source: https://github.com/moxystudio/node-proper-lockfile/issues/121
      note: The issue was open in the copy that we read.
      report: proper-lockfile-takeover-race.md
    - title: A process whose clock is ahead takes a lock that is held
      findings: [lock/clock/two-holders]
      cause: >-
        `isLockStale` compares the time that the holder wrote with the contender's own clock. It takes a clock that is
        ahead by more than `stale` minus `update`, which is 5 s by default. The holder is told at its next update.
      script: clock_skew.mjs
      status: undocumented
      note: >-
        The README offers locking between machines, and does not mention clocks. A search of the issues found no report
        of two holders; in pull request 6 the maintainer says that a clock should only be changed gradually.
      report: proper-lockfile-clock-skew.md
    - title: A late release removes the next holder's lock
      findings:
        - release/late/two-holders
        - A.release/after-fault/two-holders
        - A.release+pass/after-fault/lease-lost
      cause: >-
        `unlock` removes the directory, whoever created it. It takes an `rmdir`, or a reply to `mkdir`, that is held up
        until the lock is stale and has been taken over. A third process can then acquire it before the holder is told.
      script: late_release.mjs
      status: undocumented
      note: >-
        The README warns only of a lock that is removed by hand. A search of the issues found no report; issue 121 is
        about the same `rmdir` in a takeover.
      report: proper-lockfile-late-release.md
    - title: A late update ends the next holder's lock, and the old holder is not told
      findings: [renewal/late/lease-lost, renewal/any/never-told, renewal/any/told-late]
      cause: >-
        `updateLock` checks the time with `stat` and sets it with `utimes`, and accepts a success however late it is.
        After a takeover between the two, the new directory has the old holder's time. It takes a delay there of more
        than `stale` minus `update`, which is 5 s by default.
      script: late_update.mjs
      status: undocumented
      note: >-
        The README says that updates which take too long are detected. A search of the issues found no report; pull
        request 74 lets a late holder continue on purpose, if the time is still its own.
      report: proper-lockfile-late-update.md
    - title: A lock is reported as compromised after a successful release
      findings: [lock/any/lost-after-release]
      cause: >-
        `updateLock` checks for a release after `utimes`, but not after `stat`. If a release overtakes that `stat`, the
        directory is missing and `onCompromised` is called, which by default throws an uncaught exception.
      script: compromised_after_release.mjs
      status: undocumented
      note: >-
        The README does not mention it, and a search of the issues found no report. Commit 09d78de, perhaps of a pull
        request, has the missing check.
      report: proper-lockfile-compromised-after-release.md
