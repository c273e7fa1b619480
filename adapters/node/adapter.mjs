// A lock under test: a name that only one socket can listen on (Linux's abstract namespace; Node has no
// flock). Put your library in its place, at the four marks.
//
// lockproof.cjs lists what else an adapter can have: waiting, tokens, read locks, reentrancy.

import { run } from './lockproof.cjs' // first, so that it can keep other output off the protocol

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'

run({
  name: 'a socket lock in Node',
  lease: 'connection', // or 'fixed' if it expires, 'renewed' if it is renewed, 'permanent' if it outlasts a crash

  connect(env) {
    // EDIT 1: connect to env.host and env.port, and to no other address.
    if (!env.directory) throw new Error('this lock needs --backend none')
  },

  async tryAcquire(call) {
    // EDIT 2: try once to acquire call.key, for call.env.ttl milliseconds. Return null if it is held.
    // If the lease expires and nothing renews it, add call.validFor(call.env.ttl).
    const name = createHash('sha256').update(`${call.env.directory}/${call.key}`).digest('hex')
    const socket = createServer().listen(`\0${name}`)
    try {
      await once(socket, 'listening')
    } catch (error) {
      if (error.code === 'EADDRINUSE') return null
      throw error
    }
    return socket
  },

  async release(socket) {
    // EDIT 3: release what tryAcquire returned. Throw the kit's Lost if it was no longer held.
    await once(socket.close(), 'close')
  },

  // EDIT 4: if the library can tell a holder of a loss, write isValid(lock), or set lossCallback: true
  // and give the library call.lost.
})
