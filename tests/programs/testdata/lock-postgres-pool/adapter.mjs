import { Lost, run } from './lockproof.cjs'

import { Locks } from './locks.mjs'

let locks

run({
  name: 'row locks with a pool',
  lease: 'fixed',
  promises: () => ({ tokens: true }),

  async connect({ host, port, user, password, ttl }) {
    locks ??= new Locks({ host, port, user, password, database: 'postgres' }, ttl)
    await locks.migrate()
  },
  tryAcquire: call => locks.tryLock(call.key),
  acquire: call => locks.lock(call.key, call.signal),
  async release(lock) {
    if (!(await locks.unlock(lock))) throw new Lost()
  },
  remaining: lock => lock.remaining(),
  token: lock => lock.token,
  disconnect: () => locks?.disconnect(),
})
