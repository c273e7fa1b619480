// redis-semaphore's Mutex: a lease on one Redis server that is renewed in the background.
// The argument "wait" uses the library's own waiting, which old versions cannot abort.

import { run } from './lockproof.cjs'

import Redis from 'ioredis'
import { Mutex } from 'redis-semaphore'

let redis

async function acquire(call, options, signal) {
  const mutex = new Mutex(redis, call.key, {
    lockTimeout: call.env.ttl,
    refreshInterval: call.renew ? call.env.renewEvery : 0,
    onLockLost: call.lost,
    ...options,
  })
  return (await mutex.tryAcquire(signal)) && mutex
}

run({
  name: 'redis-semaphore',
  lease: 'renewed',
  lossCallback: true,

  connect({ host, port, password }) {
    redis = new Redis({ host, port, password }).on('error', error => console.error(error.message))
  },

  tryAcquire: call => acquire(call, { acquireAttemptsLimit: 1 }),
  acquire: process.argv.includes('wait') && (call => acquire(call, { retryInterval: call.env.pollEvery }, call.signal)),
  release: mutex => mutex.release(),
  disconnect: () => redis.disconnect(),
})
