// Lockproof's adapter kit for Node: makes a lock library testable by locksim.
//
//   import { run } from './lockproof.cjs'
//   import Redis from 'ioredis'
//   import { Mutex } from 'redis-semaphore'
//
//   let redis
//   run({
//     lease: 'renewed',
//     lossCallback: true,
//     connect(env) { redis = new Redis(env.port, env.host) },
//     async tryAcquire(call) {
//       const options = { lockTimeout: call.env.ttl, acquireAttemptsLimit: 1, onLockLost: call.lost }
//       const mutex = new Mutex(redis, call.key, options)
//       return (await mutex.tryAcquire()) && mutex
//     },
//     release: mutex => mutex.release(),
//   })
//
// The kit speaks the subject protocol (docs/reference/subject-protocol.md) on standard input and output. From its
// import on, whatever else is written to process.stdout goes to standard error. An unhandled rejection is
// logged and does not end the process. Durations are in milliseconds. It needs Node 26 and nothing else.
'use strict'

const { AsyncLocalStorage } = require('node:async_hooks')
const { randomUUID } = require('node:crypto')
const { readFileSync, realpathSync } = require('node:fs')
const { pathToFileURL } = require('node:url')

/**
 * A lock library under test. Each client has one adapter. Write tryAcquire and release, and of
 * the rest what the library has. All functions but remaining, token and promises may be async. An exception
 * fails the call and leaves its outcome open; a release that failed may be called again.
 *
 * A process may host many clients. The kit runs the entry file again for each, so that they share imported
 * modules, but not the file's own variables.
 *
 * @template Lock whatever tryAcquire or acquire returns
 * @typedef {object} Adapter
 * @property {string} [name] The library and its version, for reports.
 * @property {'fixed' | 'renewed' | 'connection' | 'permanent'} [lease] The kind of lease: it expires after env.ttl,
 *   is renewed in the background, lasts as long as the holder's connection or process, or outlasts a crash for good.
 *   Harm that follows from the kind of lease is a violation unless that is declared.
 * @property {boolean} [sharedByThreads] Set it if the library says that a lock belongs to a client, and does not
 *   exclude that client's concurrent calls.
 * @property {number} [maxClockSkew] How far the wall clocks of two hosts may differ, in milliseconds. Set it only
 *   if the library says that it needs synchronized clocks.
 * @property {(env: Env) => unknown} [connect] Connects to the server. It is called again until it succeeds.
 * @property {(call: Call) => Lock | Promise<Lock>} tryAcquire Tries once to acquire call.key. Returns the
 *   lock, or null, undefined or false if another client holds it.
 * @property {(lock: Lock) => unknown} release Throws Lost if the library says that the lock was no longer held.
 *   If the library's release can be cancelled, keep the call beside the lock, and use call.signal here.
 * @property {(call: Call) => Promise<Lock>} [acquire] Like tryAcquire, but waits in the library's own way.
 *   Without it, the kit polls tryAcquire. It must settle soon after call.signal aborts. If it returns no lock,
 *   the library has stopped waiting.
 * @property {boolean} [lossCallback] Set it if the library calls back on a loss, and pass it call.lost.
 * @property {(lock: Lock) => boolean | Promise<boolean>} [isValid] The library's "do I still hold it?". True is a
 *   claim about now: if another client holds the lock then, that is a violation whatever the fault. A mere flag that
 *   a background task sets belongs in the loss callback. A holder that gets an exception or no answer does not use
 *   the lock.
 * @property {(lock: Lock) => number} [remaining] The time that the library says is left of the lease.
 * @property {(lock: Lock) => number | bigint | string} [token] The fencing token, a positive integer.
 * @property {boolean} [shared] Set it if the library has read locks, and look at call.shared.
 * @property {(lock: Lock, call: Call) => Lock | Promise<Lock>} [reenter] Acquires the lock again as its holder.
 *   Returns the inner lock, or none if it is refused.
 * @property {boolean} [readInWrite] With shared and reenter, a writer also calls tryAcquire for the read lock. Set it
 *   to false if it must not.
 * @property {(lock: Lock, call: Call) => Lock | Promise<Lock>} [downgrade] Turns an exclusive lock into a shared
 *   one and returns that. After an exception, lock is released.
 * @property {number} [permits] The number of holders that a semaphore admits.
 * @property {() => unknown} [close] Closes the client. Write it only if that is said to release its locks.
 * @property {() => unknown} [disconnect] Stops the library's timers and reconnection once the harness has cut this
 *   client off for good, even if connect failed. It only saves CPU time, and is not tested.
 * @property {boolean} [manyClients] Set it to false if each client needs its own process.
 * @property {boolean} [needsExpiry] Set it if the server must remove keys that have not been written for env.ttl.
 * @property {(env: Env) => object} [promises] What the library promises beyond mutual exclusion, such as { tokens: true }.
 */

const CONNECT_EVERY = 200 // between attempts to connect
const CONNECT_FAILURES = 3 // that an acquire waits through: clients that start together may collide once
const CHECK_LIMIT = 5000 // for isValid: half of what the harness allows for an answer
const OPEN_LIMIT = 2000 // for the entry file to call run again, once it is loaded
const TRIAL_SETTLES = 20 // for late errors of such a run, as when its port is in use
const DROP_GRACE = 1000 // for a dropped client's calls to end, before it is disconnected
const ROUNDING = 1 // of a lease's length by a server that counts in milliseconds
const MESSAGE_LIMIT = 2000 // characters of an error, far below the limit of a line

const context = new AsyncLocalStorage() // the Server of the channel that caused the running code
const isDropped = () => context.getStore()?.dropped

const write = process.stdout.write.bind(process.stdout)
const log = process.stderr.write.bind(process.stderr)
process.stdout.write = process.stderr.write = (text, ...rest) => log(isDropped() ? '' : text, ...rest)
process.stdout.on('error', () => process.exit(0)) // the harness is gone

/** Throw it from release, reenter or downgrade if the library says that the lease was already over. */
class Lost extends Error {}

/** The settings of a run, and how this client reaches the server. */
class Env {
  constructor({ settings, server = {}, client = 0, owner }) {
    const ms = ns => Math.ceil(ns / 1e6)
    /** Configure the library with these four where it allows that. */
    this.ttl = ms(settings.ttl_ns)
    this.renewEvery = ms(settings.renew_every_ns)
    this.pollEvery = ms(settings.poll_every_ns)
    this.requestTimeout = ms(settings.request_timeout_ns)
    /** The error of a clock's rate, such as 0.01. */
    this.maxClockDrift = settings.max_clock_drift_ppm / 1e6
    /** This client's number and name. */
    this.client = client
    this.owner = owner
    /** This client's proxy, as host:port and in parts. No fault reaches a connection to any other address. */
    this.address = server.address
    const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(server.address ?? '') ?? []
    this.host = host
    this.port = port && Number(port)
    /** One proxy for each of several servers. */
    this.addresses = server.addresses ?? (server.address ? [server.address] : [])
    /** Shared by all clients if there is no server. */
    this.directory = server.directory
    /** The bucket or table of this run, or a prefix for keys. */
    this.namespace = server.container ?? ''
    /** Credentials, if the server needs them. */
    this.user = server.user
    this.password = server.password
    this.token = server.token
    this.tls = server.tls
  }
}

/** One attempt to acquire a lock, and the hold that follows if it succeeds. */
class Call {
  #server
  #hold

  constructor(server, request, hold) {
    this.#server = server
    this.#hold = hold
    /** @type {Env} */
    this.env = server.env
    /** The lock's name. */
    this.name = request.lock
    /** The name within env.namespace. Use it unless the namespace is a table or bucket. */
    this.key = this.env.namespace ? `${this.env.namespace}-${this.name}` : this.name
    /** A read lock is wanted. */
    this.shared = Boolean(request.shared)
    /** False if the lease should not be renewed in the background. */
    this.renew = !request.no_renewal
    /**
     * A unique name for the caller. If an acquire is not granted, the next one is a retry by the same caller, and has
     * the same name. Pass it to a library that asks for an owner's ID.
     */
    this.caller = request.caller
  }

  /** @returns {AbortSignal} Aborts when the caller gives up. Each release has a new one. */
  get signal() {
    return this.#hold.signal
  }

  /**
   * @returns {() => void} The function to call when the library reports a loss. A call after a successful release is
   *   a bug of the library. If one event stands for both a release and a loss, stop listening to it before the release.
   */
  get lost() {
    if (!this.#server.adapter.lossCallback) fatal('the adapter uses call.lost: set lossCallback: true')
    return () => this.#server.signalLoss(this.#hold)
  }

  /**
   * Says that the server grants a lease of this length, so the holder stops in time. The lease counts from
   * before the request, less a margin for clock drift. In tryAcquire, reenter and downgrade the kit knows that
   * time, and applies the lease if the call succeeds. In acquire and after a renewal, pass
   * a process.hrtime.bigint() from before the request.
   */
  validFor(ms, since) {
    const length = nanoseconds(ms * (1 - this.env.maxClockDrift) - ROUNDING)
    if (since !== undefined) this.#hold.until = since + length
    else if (this.#hold.began !== undefined) this.#hold.ifGranted = this.#hold.began + length
    else fatal('outside tryAcquire, call.validFor needs since: when the request was sent')
  }
}

/** The kit's side of a Call. */
class Hold {
  lost = false
  released // the ID of the lease whose successful release has ended the hold

  constructor(server, request, outer) {
    // A read inside a write has the holder of the outer call. turn is its last release, reenter or downgrade.
    this.holder = outer?.holder ?? { leases: new Set(), turn: Promise.resolve() }
    this.call = new Call(server, request, this)
  }

  /** Returns the lock that attempt returns, or undefined. */
  async attempt(signal, waits, attempt) {
    this.signal = signal
    this.ifGranted = undefined
    this.began = waits ? undefined : now()
    try {
      const lock = await attempt(this.call)
      return lock === null || lock === false ? undefined : lock
    } finally {
      this.began = undefined
    }
  }
}

class Server {
  waiters = new Map() // the AbortControllers of requests in progress
  leases = new Map()
  connected = false
  connectFailures = 0
  connectError = 'no answer yet'
  attempted = new Set() // functions to call after an attempt to connect
  running = new Set() // the promises of requests in progress
  ungranted // the caller of the last acquire that was not granted, until it retries
  closed = false
  dropped = false
  gone = false // dropped, and its grace is over

  constructor(adapter, channel) {
    this.adapter = adapter
    this.channel = channel
  }

  send(message) {
    if (!this.dropped) send({ ...message, channel: this.channel })
  }

  /** Handles a request. An exception would leave it unanswered, so it is fatal until the drop. */
  async handle(request) {
    const done = this.dispatch(request).catch(error => this.dropped || fatal(error))
    this.running.add(done)
    await done
    this.running.delete(done)
  }

  async drop() {
    this.dropped = true
    for (const waiter of this.waiters.values()) waiter.abort()
    const holders = new Set([...this.leases.values()].map(lease => lease.hold.holder))
    const ending = [...this.running, ...[...holders].map(holder => holder.turn.then(() => this.abandon(holder)))]
    if (this.connected && !this.closed) ending.push(quietly(() => this.adapter.close?.()))
    await within(DROP_GRACE, Promise.allSettled(ending))
    this.gone = true
    await quietly(() => this.adapter.disconnect?.())
  }

  /** Releases the leases of a dropped client, innermost first, unless closing it has done that. */
  async abandon(holder) {
    const leases = [...holder.leases].reverse()
    for (const lease of leases) this.forget(lease)
    if (this.closed) return
    for (const lease of leases) await quietly(() => this.unlock(lease))
  }

  answer(request, type, fields) {
    this.waiters.delete(request.id)
    if (request.type === 'acquire' && type !== 'ok') this.ungranted = request.caller
    this.send({ type, id: request.id, ...request.times, ...fields })
  }

  fail(request, error) {
    if (error instanceof Lost && request.lease) this.answer(request, 'lost', { at_ns: now() })
    else this.answer(request, 'error', { message: describe(error) })
  }

  cancellable(request) {
    const controller = Object.assign(new AbortController(), { type: request.type })
    this.waiters.set(request.id, controller)
    return controller.signal
  }

  async dispatch(request) {
    switch (request.type) {
      case 'describe':
        return this.describe(request)
      case 'init':
        this.env = new Env(request)
        this.answer(request, 'ok', { protocol: 1 })
        return this.connect()
      case 'acquire':
        request.caller = this.ungranted ?? randomUUID()
        this.ungranted = undefined
        return this.acquire(request, this.cancellable(request))
      case 'cancel':
        return this.waiters.get(request.id)?.abort()
      case 'check':
        return this.check(request)
      case 'release':
      case 'reenter':
      case 'downgrade':
        if (this.adapter[request.type]) return this.enqueue(request, this.cancellable(request))
        break
      case 'close':
        if (this.adapter.close) return this.close(request)
    }
    this.answer(request, 'error', { message: `the adapter cannot ${request.type}`, definite: true })
  }

  async describe(request) {
    const a = this.adapter
    const can = {
      shared: a.shared, loss: a.lossCallback || a.isValid, reentrant: a.reenter,
      downgrade: a.downgrade, close: a.close, expiry: a.needsExpiry, many_clients: await canHostMany(a),
      read_in_write: a.readInWrite !== false && a.shared && a.reenter,
    }
    this.answer(request, 'ok', {
      protocol: 1, name: a.name ?? 'a lock in Node', promises: a.promises?.(new Env(request)),
      can: Object.keys(can).filter(c => can[c]), permits: a.permits, wall_ns: Date.now() * 1e6,
      lease_kind: typeof a.lease === 'function' ? undefined : a.lease?.toString(),
      shared_by_threads: Boolean(a.sharedByThreads), max_clock_skew: `${a.maxClockSkew ?? 0}ms`,
    })
  }

  async connect() {
    while (!this.connected && !this.dropped) {
      try {
        await this.adapter.connect?.(this.env)
        this.connected = true
      } catch (error) {
        if (!this.connectFailures++) console.error(error)
        this.connectError = describe(error)
      }
      for (const wake of this.attempted) wake()
      if (!this.connected) await sleep(CONNECT_EVERY)
    }
    // A connection that took this long has missed the drop's disconnect.
    if (this.gone) await quietly(() => this.adapter.disconnect?.())
  }

  /** Resolves after the next attempt to connect, or when signal aborts. */
  nextAttempt(signal) {
    return new Promise(resolve => {
      const wake = () => {
        this.attempted.delete(wake)
        resolve()
      }
      this.attempted.add(wake)
      signal.addEventListener('abort', wake)
    })
  }

  async acquire(request, signal) {
    for (const limit = this.connectFailures + CONNECT_FAILURES; !this.connected; await this.nextAttempt(signal)) {
      if (this.connectFailures >= limit || signal.aborted) {
        return this.answer(request, 'error', { message: `cannot connect: ${this.connectError}`, definite: true })
      }
    }
    const waits = Boolean(this.adapter.acquire) && !request.try
    let hold, lock
    while (!signal.aborted) {
      hold = new Hold(this, request)
      try {
        lock = await hold.attempt(signal, waits, call => timed(request, () => this.adapter[waits ? 'acquire' : 'tryAcquire'](call)))
      } catch (error) {
        return this.fail(request, error)
      }
      if (lock !== undefined) return this.grant(request, hold, lock)
      if (request.try || (waits && !signal.aborted)) return this.answer(request, 'held')
      await sleep(this.env.pollEvery, signal)
    }
    this.answer(request, 'error', { message: 'the caller gave up', definite: !(waits && hold) })
  }

  grant(request, hold, lock) {
    // Once it is ending, isValid is not asked. If that has denied it, it may yet say yes again.
    const lease = { id: request.id, hold, lock, ending: false, denied: false }
    this.leases.set(lease.id, lease)
    hold.holder.leases.add(lease)
    hold.until = hold.ifGranted ?? hold.until
    const token = this.adapter.token && BigInt(this.adapter.token(lock))
    this.answer(request, 'ok', { token, ...this.validity(lease, now()) })
    if (hold.lost) this.send({ type: 'lost', lease: lease.id, at_ns: now() })
    if (this.dropped) return this.abandon(hold.holder)
  }

  validity({ hold, lock }, at) {
    if (this.adapter.remaining) return { at_ns: at, valid_ns: nanoseconds(this.adapter.remaining(lock)) }
    return { at_ns: at, valid_ns: hold.until === undefined ? undefined : hold.until - at }
  }

  signalLoss(hold) {
    if (hold.released && !hold.lost) this.send({ type: 'lost', lease: hold.released, at_ns: now() })
    this.lose(hold)
  }

  lose(hold) {
    if (hold.lost) return
    hold.lost = true
    const holding = [...hold.holder.leases].filter(lease => lease.hold === hold)
    for (const lease of holding) this.send({ type: 'lost', lease: lease.id, at_ns: now() })
  }

  async check(request) {
    const at = now()
    const lease = this.leases.get(request.lease)
    const asks = lease && this.adapter.isValid && !lease.ending && (lease.denied || !lease.hold.lost)
    const confirmed = Boolean(asks && (await this.ask(lease)))
    if (!lease || lease.hold.lost) this.fail(request, new Lost())
    else if (asks && !confirmed) this.answer(request, 'ok', { at_ns: at, valid_ns: 0 })
    else this.answer(request, 'ok', { confirmed, ...this.validity(lease, at) })
  }

  /** Calls isValid, and reports whether it said yes in time. */
  async ask(lease) {
    const asking = async () => {
      const valid = await this.adapter.isValid(lease.lock)
      if (!valid) this.lose(lease.hold)
      else if (lease.denied) lease.hold.lost = false
      lease.denied = !valid
      return valid
    }
    return within(CHECK_LIMIT, asking().catch(console.error))
  }

  /** Runs a release, reenter or downgrade after the earlier ones of its lock. */
  enqueue(request, signal) {
    const lease = this.leases.get(request.lease)
    if (!lease) return this.fail(request, new Lost())
    const { holder } = lease.hold
    return (holder.turn = holder.turn.then(() => {
      if (!this.leases.has(lease.id)) return this.fail(request, new Lost())
      return request.type === 'release' ? this.release(request, lease, signal) : this.derive(request, lease, signal)
    }))
  }

  forget(lease) {
    this.leases.delete(lease.id)
    lease.hold.holder.leases.delete(lease)
  }

  /** Calls release, which only signal can cancel. */
  unlock(lease, signal = new AbortController().signal) {
    lease.ending = true
    return lease.hold.attempt(signal, true, () => this.adapter.release(lease.lock))
  }

  async release(request, lease, signal) {
    try {
      await timed(request, () => this.unlock(lease, signal))
    } catch (error) {
      if (error instanceof Lost) this.forget(lease)
      return this.fail(request, error)
    }
    this.forget(lease)
    const { hold } = lease
    if (![...hold.holder.leases].some(other => other.hold === hold)) hold.released = lease.id
    this.answer(request, 'ok')
  }

  /** Answers a reenter or a downgrade. */
  async derive(request, lease, signal) {
    const downgrades = request.type === 'downgrade'
    const { name, renew, caller } = lease.hold.call
    const hold = request.shared ? new Hold(this, { ...request, lock: name, no_renewal: !renew, caller }, lease.hold) : lease.hold
    let lock
    try {
      lock = await hold.attempt(signal, false, call =>
        request.shared ? this.adapter.tryAcquire(call) : this.adapter[request.type](lease.lock, call))
      if (downgrades && lock === undefined) throw new Error('downgrade returned no lock')
    } catch (error) {
      if (downgrades) await this.unlock(lease).catch(console.error)
      return this.fail(request, error)
    } finally {
      if (downgrades) this.forget(lease)
    }
    if (downgrades) hold.lost = false // a loss until now was the writer's
    if (lock === undefined) this.answer(request, 'held')
    else await this.grant(request, hold, lock)
  }

  async close(request) {
    this.closed = true
    for (const lease of this.leases.values()) lease.ending = true
    for (const waiter of this.waiters.values()) if (waiter.type !== 'release') waiter.abort()
    try {
      if (this.connected) await this.adapter.close()
    } catch (error) {
      return this.fail(request, error)
    }
    this.answer(request, 'ok')
  }
}

const now = () => process.hrtime.bigint()
const nanoseconds = ms => BigInt(Math.floor(ms * 1e6))
const describe = error => (String(error) || 'failed').slice(0, MESSAGE_LIMIT)
const quietly = f => (async () => f())().catch(() => {})

/** Returns the result of promise, or undefined after ms. */
function within(ms, promise) {
  let timer
  const limit = new Promise(resolve => (timer = setTimeout(resolve, ms)))
  return Promise.race([promise, limit]).finally(() => clearTimeout(timer))
}

/** Calls f, and records the times for the answer to request. */
async function timed(request, f) {
  request.times ??= { started_ns: now() }
  try {
    return await f()
  } finally {
    request.times.ended_ns = now()
  }
}

/** Resolves after ms, or when signal aborts. */
function sleep(ms, signal) {
  return new Promise(resolve => {
    const wake = () => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', wake)
      resolve()
    }
    const timer = setTimeout(wake, signal?.aborted ? 0 : ms)
    signal?.addEventListener('abort', wake)
  })
}

/** Writes a message. JSON.stringify refuses a bigint, and a number would round a clock reading. */
function send(message) {
  const fields = Object.entries(message).filter(([, value]) => value !== undefined)
  write(`{${fields.map(([key, value]) => `"${key}":${typeof value === 'bigint' ? value : JSON.stringify(value)}`)}}\n`)
}

function fatal(reason) {
  context.run(undefined, console.error, 'lockproof:', reason) // even for a dropped client
  process.exit(1)
}

let handOver // once the kit serves: receives the adapter of a further run of the entry file
let loads = 0
let loading = Promise.resolve() // the last such run. They take turns, since all call the same function
let trial // while the entry file runs again only to see whether it can
const entry = require.main?.filename ?? process.argv[1]
const isCommonJS = Boolean(require.main)

/** Runs the entry file again, and returns its adapter if it has one. */
function load() {
  loading = loading.catch(() => {}).then(async () => {
    const adapter = new Promise(resolve => (handOver = resolve))
    let evaluated
    if (isCommonJS) {
      delete require.cache[entry]
      require('node:module')._load(entry, null, true) // unlike require, it sets require.main
    } else {
      evaluated = import(`${pathToFileURL(realpathSync(entry))}?client=${++loads}`)
    }
    return Promise.race([adapter, Promise.resolve(evaluated).then(() => within(OPEN_LIMIT, adapter))])
  })
  return loading
}

async function canHostMany(first) {
  trial = { failed: false }
  const second = await quietly(() => {
    // A client could get another's address from the environment.
    const setsEnvironment = /process\.env(\.\w+|\[.*\]) *=[^=]|assign\(process\.env/.test(readFileSync(entry, 'utf8'))
    return first.manyClients !== false && !setsEnvironment && within(OPEN_LIMIT, load())
  })
  if (second) await sleep(TRIAL_SETTLES)
  const { failed } = trial
  trial = undefined
  return Boolean(second) && second !== first && !failed
}

const channels = new Map() // promises of Servers

/** Hands a request to the client of its channel, once that has its adapter. */
function route(request) {
  const { type, channel } = request
  if (type === 'init') {
    const opening = load().then(adapter => {
      if (!adapter) fatal('the entry file did not call run again: set manyClients: false')
      return new Server(adapter, channel)
    })
    channels.set(channel, opening)
  }
  const handle = server => (type === 'drop' ? server.drop() : server.handle(request))
  channels.get(channel)?.then(server => context.run(server, handle, server)).catch(fatal)
  if (type === 'drop') channels.delete(channel)
}

function onUncaught(error) {
  if (trial) trial.failed = true
  else if (!isDropped() && process.listenerCount('uncaughtException') === 1) fatal(error) // else the adapter handles it
}

/**
 * Serves the harness until standard input ends, and exits.
 *
 * @template Lock
 * @param {Adapter<Lock>} adapter
 */
function run(adapter) {
  if (!adapter.tryAcquire || !adapter.release) fatal('an adapter needs tryAcquire and release')
  if (handOver) return handOver(adapter)
  handOver = () => {}
  const server = new Server(adapter)
  process.on('uncaughtException', onUncaught)
  process.on('unhandledRejection', error => console.error('unhandled rejection:', error))
  require('node:readline')
    .createInterface({ input: process.stdin })
    .on('line', line => {
      const request = JSON.parse(line)
      if (request.channel) route(request)
      else server.handle(request)
    })
    .on('close', () => process.exit(0))
}

module.exports = { run, Lost }
