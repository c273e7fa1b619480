// The toy adapter in Node. toy_test.go describes it.

import { Lost, run } from './lockproof.cjs'

import { once } from 'node:events'
import { connect } from 'node:net'
import { createInterface } from 'node:readline'

const calls = {}
let env

const orders = {
  keep: (call, name) => void (calls[name] = call),
  count: () => Object.keys(calls).length,
  caller: call => call.caller,
  throw: () => new Promise(resolve => setImmediate(() => {
    resolve()
    throw new Error('cut off')
  })),
  lose: (_, name) => calls[name].lost('a reason'),
  'valid-for': call => call.validFor(env.ttl),
  'valid-since': call => call.validFor(env.ttl, process.hrtime.bigint()),
  'await-cancel': async ({ signal }) => void (signal.aborted || (await once(signal, 'abort'))),
  cancelled: call => call.signal.aborted,
  misbehave() {
    console.log('noise')
    Promise.reject(new Error('nobody handles this'))
  },
  tell: call => [call.name, call.shared, call.renew, env.ttl, env.client, ...env.addresses.slice(1), env.directory, env.password].join(' '),
}

async function ask(hook, subject = '-', call) {
  const socket = connect(env.port, env.host)
  socket.write(`${hook} ${subject} 0\n`)
  for await (const line of createInterface({ input: socket })) {
    const [, order, argument] = /^(\S+) ?(.*)/.exec(line)
    if (order === 'return') return argument
    if (order === 'held') return null
    if (order === 'lost') throw new Lost()
    if (order === 'fail') throw new Error(argument)
    socket.write(`${(await orders[order](call, argument)) ?? 'done'}\n`)
  }
}

const plain = {
  name: 'toy',
  connect(e) {
    env = e
    return ask('connect')
  },
  tryAcquire: call => ask('try', call.key, call),
  release: lock => ask('release', lock, calls[lock]),
}

const full = {
  ...plain, lossCallback: true, shared: true, needsExpiry: true, permits: 3, lease: 'renewed', readInWrite: false,
  sharedByThreads: true,
  maxClockSkew: 250,
  acquire: call => ask('acquire', call.key, call),
  token: () => 2n ** 53n + 1n,
  reenter: (lock, call) => ask('reenter', lock, call),
  downgrade: (lock, call) => ask('downgrade', lock, call),
  close: () => ask('close'),
  disconnect: () => ask('disconnect'),
  promises: env => ({ shortest_lease: `${env.ttl}ms`, tokens: true }),
}

const asking = {
  ...plain, manyClients: false, shared: true, reenter: full.reenter,
  isValid: async lock => (await ask('valid', lock)) !== null,
  remaining: () => 7000,
}

run({ plain, full, asking }[process.argv[2]])
