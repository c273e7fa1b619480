// A leader that adds to a total in Redis, by reading it and writing it back, under a fencing token.
//
// Each grant of the lock comes with a greater token. The total keeps the greatest token that it has seen, and
// refuses every access with a smaller one, reads included. Once a successor has read, no write of a former leader
// lands, so no update is lost, whatever is paused or delayed. The leader also stops by itself before its lease ends,
// counting from before its last renewal. Redis must keep its data over a restart.
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import Redis from 'ioredis'

const LOCK = 'tally:lock'
const LEASE_MS = 2000
const SAFE_MS = 1700

const redis = new Redis(process.env.REDIS_URL, {
  commandTimeout: 800,
  socketTimeout: 2000,
  enableOfflineQueue: false,
  autoResendUnfulfilledCommands: false,
  retryStrategy: () => 200,
})
redis.on('error', error => console.error('redis:', error.message))

const ACQUIRE = `
  if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then return 0 end
  return redis.call('INCR', KEYS[2])`
const IF_OWNER = `if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end`
const RENEW = `${IF_OWNER} return redis.call('PEXPIRE', KEYS[1], ARGV[2])`
const RELEASE = `${IF_OWNER} return redis.call('DEL', KEYS[1])`
const FENCE = `
  if tonumber(ARGV[1]) < tonumber(redis.call('HGET', KEYS[1], 'fence') or 0) then return 0 end
  redis.call('HSET', KEYS[1], 'fence', ARGV[1])`
const READ = `${FENCE} return redis.call('HGET', KEYS[1], 'total') or '0'`
const WRITE = `${FENCE} redis.call('HSET', KEYS[1], 'total', ARGV[2]) return 1`

let stopping = false
process.on('SIGTERM', () => (stopping = true))

// Any failure ends the term, so a write whose outcome is unknown is never followed by another with the same token.
async function term() {
  const owner = randomUUID()
  let renewed = performance.now()
  const token = await redis.eval(ACQUIRE, 2, LOCK, 'tally:tokens', owner, LEASE_MS)
  if (!token) return
  console.error('leading with token', token)
  try {
    while (!stopping) {
      const now = performance.now()
      if (now - renewed > LEASE_MS / 4) {
        if (!(await redis.eval(RENEW, 1, LOCK, owner, LEASE_MS))) return
        renewed = now
      }
      const total = await redis.eval(READ, 1, 'tally:results', token)
      if (total === 0 || performance.now() - renewed > SAFE_MS) return
      if (!(await redis.eval(WRITE, 1, 'tally:results', token, Number(total) + 1))) return
      await sleep(200)
    }
  } finally {
    await redis.eval(RELEASE, 1, LOCK, owner)
  }
}

while (!stopping) {
  await term().catch(error => console.error('standing by:', error.message))
  await sleep(200 + Math.random() * 200)
}
process.exit(0)
