// A mutex on etcd, with a watchdog that renews it and with fencing tokens.
//
// Each attempt has its own lease, and creates the key with it in a transaction, only if the key is absent. The key's
// creation revision is the token. Releasing revokes the lease, which cannot affect another holder, however late it
// arrives. A hold is valid for nine tenths of the ttl from before its last successful keep-alive was sent, by the
// monotonic clock. When that time is over, or etcd no longer knows the lease, the hold is lost for good.
import etcd3 from 'etcd3'

const { Etcd3, EtcdLeaseInvalidError } = etcd3

const within = ms => ({ deadline: Date.now() + ms })

class Hold {
  #lease
  #ttl
  #onLost
  #validUntil = 0
  #ended = false
  #expiry
  #renewal

  constructor(lease, token, ttl, sent, onLost) {
    this.token = token
    this.#lease = lease
    this.#ttl = ttl
    this.#onLost = onLost
    this.#extend(sent)
    this.#renewal = setInterval(() => this.#renew(), ttl / 4)
  }

  /** The milliseconds for which the holder may still use the lock. */
  remaining() {
    return this.#ended ? 0 : Math.max(0, this.#validUntil - performance.now())
  }

  /** Ends the hold at once. If it fails, it may be called again, and the lease expires anyway. */
  async release() {
    this.#end()
    await this.#lease.revoke(within(this.#ttl / 2))
  }

  #extend(sent) {
    this.#validUntil = Math.max(this.#validUntil, sent + 0.9 * this.#ttl)
    clearTimeout(this.#expiry)
    this.#expiry = setTimeout(() => this.#lose(), this.remaining())
  }

  async #renew() {
    if (!this.remaining()) return this.#lose()
    const sent = performance.now()
    try {
      await this.#lease.keepaliveOnce(within(this.#ttl / 2))
      if (this.remaining()) this.#extend(sent)
    } catch (error) {
      if (error instanceof EtcdLeaseInvalidError) this.#lose()
    }
  }

  #lose() {
    if (this.#ended) return
    this.#end()
    this.#onLost()
  }

  #end() {
    this.#ended = true
    clearTimeout(this.#expiry)
    clearInterval(this.#renewal)
  }
}

export class Locks {
  constructor(address, ttlSeconds) {
    this.ttl = ttlSeconds * 1000
    this.etcd = new Etcd3({
      hosts: address,
      defaultCallOptions: context => (context.isStream ? {} : within(this.ttl / 2)),
      grpcOptions: { 'grpc.max_reconnect_backoff_ms': 1000 },
    })
  }

  /** Returns a Hold, or null if the lock is taken. */
  async tryLock(key, onLost) {
    const sent = performance.now()
    const lease = this.etcd.lease(this.ttl / 1000, { autoKeepAlive: false, ...within(this.ttl / 2) })
    let hold = null
    try {
      const id = await lease.grant()
      const reply = await this.etcd
        .if(key, 'Create', '==', 0)
        .then(this.etcd.put(key).value('held').lease(id), this.etcd.get(key))
        .else(this.etcd.get(key))
        .commit()
      // The client may have repeated the transaction, so the key's lease says who won.
      const [record] = reply.responses.at(-1).response_range.kvs
      if (record.lease !== id) return null
      if (performance.now() - sent > this.ttl / 2) throw new Error('the grant came too late')
      hold = new Hold(lease, record.create_revision, this.ttl, sent, onLost)
      return hold
    } finally {
      if (!hold) await lease.revoke(within(this.ttl / 2)).catch(() => {}) // it expires anyway
    }
  }

  disconnect() {
    this.etcd.close()
  }
}
