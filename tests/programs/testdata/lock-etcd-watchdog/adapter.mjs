import { run } from './lockproof.cjs'

import { Locks } from './mutex.mjs'

let locks

run({
  name: 'an etcd mutex with a watchdog',
  lease: 'renewed',
  lossCallback: true,
  promises: () => ({ tokens: true }),

  connect(env) {
    locks = new Locks(env.address, Math.ceil(env.ttl / 1000))
  },
  tryAcquire: call => locks.tryLock(call.key, call.lost),
  release: hold => hold.release(),
  remaining: hold => hold.remaining(),
  token: hold => hold.token,
  disconnect: () => locks?.disconnect(),
})
