// A BullMQ worker and its producer: tasks.mjs work|load.
// A job's lock lasts 2 s, and a check that runs every 1 to 2 s requeues the jobs that have none.
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Queue, Worker } from 'bullmq'

const connection = { host: process.env.REDIS_HOST, port: Number(process.env.REDIS_PORT) }
const report = error => console.error('error:', error.message)

async function task({ id }) {
  const reply = await fetch(process.env.LOCKPROOF_WORK, { method: 'POST', body: id })
  if (!reply.ok) throw new Error('the task has failed')
}

function work() {
  const options = { connection, lockDuration: 2000, stalledInterval: 1000, maxStalledCount: 25, drainDelay: 1 }
  const worker = new Worker('tasks', job => task(job.data), options).on('error', report)
  process.once('SIGTERM', () => worker.close())
}

async function load() {
  const queue = new Queue('tasks', { connection }).on('error', report)
  for (;;) {
    const id = randomBytes(4).toString('hex')
    await queue.add('task', { id }, { attempts: 25 })
    console.log(id)
    await sleep(500)
  }
}

await { work, load }[process.argv[2]]()
