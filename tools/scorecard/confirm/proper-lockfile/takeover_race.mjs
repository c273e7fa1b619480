// Two processes try the same locks at once. If a crashed process has left them behind, both get some of them.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import lockfile from 'proper-lockfile'

const stale = 5000
const count = 300

// A worker tries lock number i at start + 10i ms, and keeps what it gets.
async function work({ directory, start }) {
  const got = []
  for (let i = 0; i < count; i++) {
    await sleep(Math.max(0, start + 10 * i - Date.now()))
    await lockfile.lock(join(directory, `${i}`), { realpath: false, stale, onCompromised() {} }).then(() => got.push(i), () => {})
  }
  process.send(got)
}

// Runs workers and kills them. Returns what each got.
async function race(directory, n) {
  const workers = Array.from({ length: n }, () => fork(process.argv[1]))
  await Promise.all(workers.map(w => once(w, 'message')))
  const start = Date.now() + 100
  const got = await Promise.all(workers.map(async w => (w.send({ directory, start }), (await once(w, 'message'))[0])))
  workers.forEach(w => w.kill('SIGKILL'))
  return got
}

// Returns how many locks both of two workers got.
async function shared(crash) {
  const directory = mkdtempSync(join(tmpdir(), 'takeover'))
  if (crash) await race(directory, 1).then(() => sleep(stale + 1500))
  const [a, b] = await race(directory, 2)
  rmSync(directory, { recursive: true, maxRetries: 3 })
  return a.filter(i => b.includes(i)).length
}

if (process.send) {
  process.on('message', work).send('ready')
} else {
  const control = await shared(false)
  let seen = 0
  let rounds = 0
  while (!seen && rounds++ < 5) seen = await shared(true)
  if (control === 0 && seen > 0) {
    console.log(`control: of ${count} free locks, none went to both processes`)
    console.log(`reproduced: of ${rounds * count} stale locks, ${seen} went to both processes`)
  } else console.log(`not reproduced: ${seen} stale and ${control} free locks went to both processes`)
}
