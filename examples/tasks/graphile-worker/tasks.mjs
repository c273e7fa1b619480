// A Graphile Worker and its producer: tasks.mjs setup|work|load.
// A dead worker's job stays locked for a fixed 4 hours, which no probe can wait for, so jobs get one attempt.
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeWorkerUtils, run, runMigrations } from 'graphile-worker'

const options = { connectionString: process.env.DATABASE_URL, maxPoolSize: 3 }

async function task({ id }) {
  console.log(`begin ${id}`)
  await sleep(300)
  console.log(`end ${id}`)
}

async function setup() {
  await runMigrations(options)
}

async function work() {
  const runner = await run({ ...options, concurrency: 1, pollInterval: 500, taskList: { task } })
  await runner.promise
}

async function load() {
  const queue = await makeWorkerUtils(options)
  for (;;) {
    const id = randomBytes(4).toString('hex')
    await queue.addJob('task', { id }, { maxAttempts: 1 })
    console.log(id)
    await sleep(500)
  }
}

await { setup, work, load }[process.argv[2]]()
