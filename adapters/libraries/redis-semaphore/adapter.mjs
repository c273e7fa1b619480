// redis-semaphore's Mutex: a lease on one Redis server that is renewed in the background.

import { run } from './lockproof.cjs'

import Redis from 'ioredis'
import { Mutex } from 'redis-semaphore'

let redis

run({
  name: 'redis-semaphore',
  lossCallback: true,

  connect({ host, port, password }) {
    redis = new Redis({ host, port, password }).on('error', error => console.error(error.message))
  },

  async tryAcquire(call) {
    const mutex = new Mutex(redis, call.key, {
      lockTimeout: call.env.ttl,
      refreshInterval: call.renew ? call.env.renewEvery : 0,
      acquireAttemptsLimit: 1,
      onLockLost: call.lost,
    })
    return (await mutex.tryAcquire()) && mutex
  },

  release: mutex => mutex.release(),
})
