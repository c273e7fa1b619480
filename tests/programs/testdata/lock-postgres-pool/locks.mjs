// Locks in the rows of a table, with a pool of connections, fixed leases and fencing tokens.
//
// One statement takes a row if it is new or has expired by the database's clock, which must not jump ahead, and
// increases its token. Rows are never deleted, so tokens only grow. A release names its token, and so cannot free a
// later holder's lock. Nothing depends on a connection. The holder's time counts from before its request, on the
// monotonic clock. If the reply to a grant is lost, the lock stays taken until it expires.
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'

// Concurrent CREATE TABLE IF NOT EXISTS can fail, so the statements are one transaction under an advisory lock.
const MIGRATE = `
  SELECT pg_advisory_xact_lock(7411);
  CREATE TABLE IF NOT EXISTS locks (name text PRIMARY KEY, token bigint NOT NULL, expires_at timestamptz NOT NULL)`
const TAKE = `
  INSERT INTO locks AS l VALUES ($1, 1, clock_timestamp() + $2::interval)
  ON CONFLICT (name) DO UPDATE SET token = l.token + 1, expires_at = clock_timestamp() + $2::interval
  WHERE l.expires_at <= clock_timestamp() RETURNING token`
const FREE = `UPDATE locks SET expires_at = '-infinity' WHERE name = $1 AND token = $2`

const FIRST_BACKOFF_MS = 20
const MAX_BACKOFF_MS = 400

export class Locks {
  constructor(connection, ttl) {
    this.ttl = ttl
    this.pool = new pg.Pool({
      ...connection,
      max: 4,
      connectionTimeoutMillis: ttl,
      query_timeout: ttl,
      statement_timeout: ttl,
    })
    this.pool.on('error', error => console.error('idle connection:', error.message))
  }

  async migrate() {
    await this.pool.query(MIGRATE)
  }

  /** Returns the lock, or null if it is taken. Use it only while remaining() is positive. */
  async tryLock(name) {
    const validUntil = performance.now() + 0.95 * this.ttl
    const { rows } = await this.pool.query(TAKE, [name, `${this.ttl} milliseconds`])
    if (rows.length === 0) return null
    const lock = { name, token: rows[0].token, remaining: () => Math.max(0, validUntil - performance.now()) }
    if (lock.remaining() > 0) return lock
    await this.unlock(lock)
    throw new Error('the grant came too late')
  }

  /** Waits for the lock, with exponential back-off and jitter, until signal aborts. */
  async lock(name, signal) {
    for (let backoff = FIRST_BACKOFF_MS; ; backoff = Math.min(2 * backoff, MAX_BACKOFF_MS)) {
      const lock = await this.tryLock(name)
      if (lock) return lock
      await sleep(backoff * (0.5 + Math.random() / 2), undefined, { signal })
    }
  }

  /** Reports whether nobody else has had the lock meanwhile. It may be repeated. */
  async unlock(lock) {
    lock.remaining = () => 0
    const { rowCount } = await this.pool.query(FREE, [lock.name, lock.token])
    return rowCount === 1
  }

  disconnect() {
    return this.pool.end()
  }
}
