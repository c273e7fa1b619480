// A leader whose writes PostgreSQL itself fences.
//
// Taking the expired row starts a new epoch, which only the taker learns. Each write is one statement that finds
// the row with that epoch and an unexpired lease, and share-locks it until the commit. A takeover therefore comes
// wholly before the write, which then inserts nothing, or wholly after it. No clock matters for that, and no
// transaction is left open between requests. If a takeover's reply is lost, its epoch expires unused.
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'

const SERVICE = 'settlement'
const LEASE = '2 seconds'

const TAKE = `
  UPDATE leadership SET epoch = epoch + 1, expires_at = clock_timestamp() + $2::interval
  WHERE service = $1 AND expires_at <= clock_timestamp() RETURNING epoch`
const CURRENT = 'service = $1 AND epoch = $2 AND expires_at > clock_timestamp()'
const RENEW = `UPDATE leadership SET expires_at = clock_timestamp() + $3::interval WHERE ${CURRENT}`
const RESIGN = `UPDATE leadership SET expires_at = '-infinity' WHERE ${CURRENT}`
const SETTLE = `INSERT INTO settlements (epoch) SELECT epoch FROM leadership WHERE ${CURRENT} FOR SHARE`

const pool = new pg.Pool({
  connectionString: process.env.DATABASE_URL,
  max: 3,
  connectionTimeoutMillis: 1000,
  query_timeout: 1000,
  statement_timeout: 1000,
})
pool.on('error', error => console.error('idle connection:', error.message))

let stopping = false
process.on('SIGTERM', () => (stopping = true))

/** Returns the result, or undefined if the outcome is unknown. */
async function query(text, ...values) {
  try {
    return await pool.query(text, [SERVICE, ...values])
  } catch (error) {
    console.error('query failed:', error.message)
  }
}

async function lead(epoch) {
  let deposed = false
  async function repeat(ms, text, ...values) {
    while (!stopping && !deposed) {
      const result = await query(text, epoch, ...values)
      if (result?.rowCount === 0) deposed = true
      else await sleep(ms)
    }
  }
  console.error('leading in epoch', epoch)
  await Promise.all([repeat(500, RENEW, LEASE), repeat(200, SETTLE)])
  await query(RESIGN, epoch)
}

while (!stopping) {
  const taken = await query(TAKE, LEASE)
  if (taken?.rowCount) await lead(taken.rows[0].epoch)
  await sleep(300)
}
process.exit(0)
