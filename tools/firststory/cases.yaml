# The cases of the benchmark. The type benchCase describes the fields, and the programs describe their bugs.

# Some bugs do harm only if the holder has no deadline, or only if it can reenter. Their cases say what to expose.
- {name: lock/release_no_owner, program: buggy_redis.py, mode: release_no_owner}
- {name: lock/release_get_del, program: buggy_redis.py, mode: release_get_del}
- {name: lock/release_retry_del, program: buggy_redis.py, mode: release_retry_del}
- {name: lock/release_keeps_renewing, program: buggy_redis.py, mode: release_keeps_renewing}
- {name: lock/close_no_owner, program: buggy_redis.py, mode: close_no_owner}
- {name: lock/renew_no_owner, program: buggy_redis.py, mode: renew_no_owner}
- {name: lock/renew_dead, program: buggy_redis.py, mode: renew_dead, expose: [loss]}
- {name: lock/renew_wrong_key, program: buggy_redis.py, mode: renew_wrong_key}
- {name: lock/renew_stops_on_error, program: buggy_redis.py, mode: renew_stops_on_error, expose: [loss]}
- {name: lock/renew_third_no_owner, program: buggy_redis.py, mode: renew_third_no_owner}
- {name: lock/renew_ten_times, program: buggy_redis.py, mode: renew_ten_times}
- {name: lock/renew_error_is_success, program: buggy_redis.py, mode: renew_error_is_success}
- {name: lock/renew_recreates, program: buggy_redis.py, mode: renew_recreates, expose: [loss]}
- {name: lock/renew_ttl_units, program: buggy_redis.py, mode: renew_ttl_units}
- {name: lock/lease_from_reply, program: buggy_redis.py, mode: lease_from_reply}
- {name: lock/loss_late, program: buggy_redis.py, mode: loss_late, expose: [loss]}
- {name: lock/loss_never, program: buggy_redis.py, mode: loss_never, expose: [loss]}
- {name: lock/acquire_error_is_success, program: buggy_redis.py, mode: acquire_error_is_success}
- {name: lock/acquire_retry_assumes, program: buggy_redis.py, mode: acquire_retry_assumes}
- {name: lock/setnx_then_expire, program: buggy_redis.py, mode: setnx_then_expire}
- {name: lock/cancel_leaks, program: buggy_redis.py, mode: cancel_leaks}
- {name: lock/owner_not_unique, program: buggy_redis.py, mode: owner_not_unique}
- {name: lock/owner_hostname, program: buggy_redis.py, mode: owner_hostname}
- {name: lock/owner_per_client, program: buggy_redis.py, mode: owner_per_client}
- {name: lock/shared_stop, program: buggy_redis.py, mode: shared_stop}
- {name: lock/reenter_after_loss, program: buggy_redis.py, mode: reenter_after_loss, expose: [loss, deadline, token, reenter]}
- {name: lock/token_expires, program: buggy_redis.py, mode: token_expires}
- {name: lock/token_second_request, program: buggy_redis.py, mode: token_second_request, expose: [token]}
- {name: lock/two_faults, program: buggy_redis.py, mode: two_faults}

- {name: jobs/ack-first, program: jobs.py, mode: ack-first}
- {name: jobs/no-extend, program: jobs.py, mode: no-extend}
- {name: jobs/term-drop, program: jobs.py, mode: term-drop}
- {name: jobs/peek, program: jobs.py, mode: peek}
- {name: jobs/reap-race, program: jobs.py, mode: reap-race}
- {name: jobs/reap-lose, program: jobs.py, mode: reap-lose}
- {name: jobs/beat-dies, program: jobs.py, mode: beat-dies}
- {name: jobs/retry-twice, program: jobs.py, mode: retry-twice}
- {name: jobs/boot-recover, program: jobs.py, mode: boot-recover}
- {name: jobs/no-reconnect, program: jobs.py, mode: no-reconnect}
- {name: jobs/reap-twice, program: jobs.py, mode: reap-twice}

- {name: redis-leader/exit-releases, program: leader.py, mode: exit-releases, backend: redis}
- {name: redis-leader/no-deadline, program: leader.py, mode: no-deadline, backend: redis}
- {name: redis-leader/check-then-set, program: leader.py, mode: check-then-set, backend: redis}
- {name: redis-leader/blind-renewal, program: leader.py, mode: blind-renewal, backend: redis}
- {name: redis-leader/lease-from-reply, program: leader.py, mode: lease-from-reply, backend: redis}
- {name: redis-leader/error-ends-election, program: leader.py, mode: error-ends-election, backend: redis}

- {name: kubernetes-leader/exit-releases, program: leader.py, mode: exit-releases, backend: kubernetes}
- {name: kubernetes-leader/no-deadline, program: leader.py, mode: no-deadline, backend: kubernetes}
- {name: kubernetes-leader/check-then-set, program: leader.py, mode: check-then-set, backend: kubernetes}
- {name: kubernetes-leader/blind-renewal, program: leader.py, mode: blind-renewal, backend: kubernetes}
- {name: kubernetes-leader/lease-from-reply, program: leader.py, mode: lease-from-reply, backend: kubernetes}
- {name: kubernetes-leader/error-ends-election, program: leader.py, mode: error-ends-election, backend: kubernetes}

- {name: correct/lock, program: buggy_redis.py}
- {name: correct/lock-bare, program: buggy_redis.py, expose: [none]}
- {name: correct/jobs-plain, program: jobs.py, mode: plain}
- {name: correct/jobs-batch, program: jobs.py, mode: batch}
- {name: correct/jobs-threads, program: jobs.py, mode: threads}
- {name: correct/jobs-shards, program: jobs.py, mode: shards, load: shards}
- {name: correct/redis-leader, program: leader.py, backend: redis}
- {name: correct/kubernetes-leader, program: leader.py, backend: kubernetes}
