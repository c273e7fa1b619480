// proper-lockfile: a directory whose modification time is updated in the background.

import { Lost, run } from './lockproof.cjs'

import { join } from 'node:path'
import lockfile from 'proper-lockfile'

run({
  name: 'proper-lockfile',
  lease: 'renewed',
  lossCallback: true,
  manyClients: false, // the library keeps a table of the locks of its process

  tryAcquire: call =>
    lockfile
      .lock(join(call.env.directory, call.key), { realpath: false, stale: call.env.ttl, update: call.env.renewEvery, onCompromised: call.lost })
      .catch(error => {
        if (error.code !== 'ELOCKED') throw error
      }),

  release: unlock =>
    unlock().catch(error => {
      throw error.code === 'ERELEASED' ? new Lost() : error
    }),
})
