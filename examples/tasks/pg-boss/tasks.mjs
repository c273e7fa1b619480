// A pg-boss worker and its producer: tasks.mjs setup|work|load.
// A job expires after 2 s, and a check that runs every 1 to 2 s retries it.
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { PgBoss } from 'pg-boss'

const mode = process.argv[2]
const boss = new PgBoss({
  connectionString: process.env.DATABASE_URL,
  max: 3,
  schedule: false,
  migrate: mode === 'setup',
  supervise: mode === 'work',
  superviseIntervalSeconds: 1,
  monitorIntervalSeconds: 1,
})
boss.on('error', error => console.error('error:', error.message))

async function task({ id }) {
  console.log(`begin ${id}`)
  await sleep(300)
  console.log(`end ${id}`)
}

async function setup() {
  await boss.createQueue('tasks', { expireInSeconds: 2, retryLimit: 25 })
  await boss.stop()
}

async function work() {
  process.once('SIGTERM', () => boss.stop())
  await boss.work('tasks', { pollingIntervalSeconds: 0.5 }, ([job]) => task(job.data))
}

async function load() {
  for (;;) {
    const id = randomBytes(4).toString('hex')
    if (!(await boss.send('tasks', { id }))) throw new Error('no job was created')
    console.log(id)
    await sleep(500)
  }
}

await boss.start()
await { setup, work, load }[mode]()
