// A BullMQ worker that finishes its job before it exits. The scheduler requeues stalled jobs.
const { QueueScheduler, Worker } = require('bullmq')
const connection = require('./connection')

async function work(job) {
  const reply = await fetch(process.env.LOCKPROOF_WORK, { method: 'POST', body: job.data.id })
  if (!reply.ok) throw new Error('the task has failed')
}

const scheduler = new QueueScheduler('work', { connection, stalledInterval: 1000, maxStalledCount: 5 })
const worker = new Worker('work', work, { connection, lockDuration: 3000 })
scheduler.on('error', console.error)
worker.on('error', console.error)

process.once('SIGTERM', async () => {
  await worker.close()
  await scheduler.close()
  process.exit(0)
})
