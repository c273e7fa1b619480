// Redlock, of the npm package redlock: a fixed lease on a majority of Redis servers.
// The argument "expiration" takes that field of a lock as its deadline. The README does not describe it.

import { run } from './lockproof.cjs'

import Redis from 'ioredis'
import Redlock from 'redlock'

let servers, once, retrying

// Both mean that no majority agreed, in versions 4 and 5.
function refused(error) {
  if (!['LockError', 'ExecutionError'].includes(error.name)) throw error
}

run({
  name: 'redlock (Node)',
  lease: 'fixed',

  connect({ addresses, password }) {
    servers = addresses.map(a => new Redis(`redis://${a}`, { password }).on('error', e => console.error(e.message)))
    once = new Redlock(servers, { retryCount: 0 })
    retrying = new Redlock(servers)
  },

  tryAcquire: call => once.acquire([call.key], call.env.ttl).catch(refused),
  acquire: call => retrying.acquire([call.key], call.env.ttl).catch(refused),
  remaining: process.argv.includes('expiration') && (lock => lock.expiration - Date.now()),
  release: lock => once.release(lock),
  disconnect: () => servers.forEach(server => server.disconnect()),
})
