// A leader that holds an etcd key, which is attached to a lease that it keeps alive itself.
//
// The key is created in a transaction, only if it is absent, and disappears only with its lease. etcd counts that
// lease from when a grant or keep-alive arrives. We count a shorter time from before we sent it, on the monotonic
// clock, and check it before each piece of work. Every term has a new lease, so a late request of an earlier term
// cannot touch another. The lease is revoked only after the work has stopped.
'use strict'

const { hostname } = require('node:os')
const { setTimeout: sleep } = require('node:timers/promises')
const { Etcd3, EtcdLeaseInvalidError } = require('etcd3')

const KEY = '/billing/leader'
const TTL_SECONDS = 3
const SAFE_MS = 2500

const within = () => ({ deadline: Date.now() + 1000 })
const etcd = new Etcd3({
  hosts: process.env.ETCD_ENDPOINTS.split(','),
  defaultCallOptions: context => (context.isStream ? {} : within()),
  grpcOptions: { 'grpc.max_reconnect_backoff_ms': 1000 },
})

let stopping = false
let validUntil = 0

async function term() {
  const asked = performance.now()
  const lease = etcd.lease(TTL_SECONDS, { autoKeepAlive: false, ...within() })
  try {
    const id = await lease.grant()
    const { succeeded } = await etcd
      .if(KEY, 'Create', '==', 0)
      .then(etcd.put(KEY).value(`${hostname()}/${process.pid}`).lease(id))
      .commit()
    if (!succeeded) return
    console.error('elected')
    validUntil = asked + SAFE_MS
    while (!stopping && performance.now() < validUntil) {
      const sent = performance.now()
      try {
        await lease.keepaliveOnce(within())
        validUntil = sent + SAFE_MS
      } catch (error) {
        if (error instanceof EtcdLeaseInvalidError) throw error
        console.error('keep-alive failed:', error.message)
      }
      await sleep(500)
    }
  } finally {
    validUntil = 0
    await lease.revoke(within())
  }
}

async function main() {
  process.on('SIGTERM', () => (stopping = true))
  let run = 0
  setInterval(() => {
    if (performance.now() < validUntil) console.log('invoice run', ++run)
  }, 200)

  while (!stopping) {
    try {
      if ((await etcd.get(KEY).string()) === null) await term()
    } catch (error) {
      console.error('standing by:', error.message)
    }
    await sleep(200 + Math.random() * 200)
  }
  process.exit(0)
}

main()
