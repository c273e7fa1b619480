// A Bull worker that finishes its job before it exits.
const Queue = require('bull')

async function work(job) {
  const reply = await fetch(process.env.LOCKPROOF_WORK, { method: 'POST', body: job.data.id })
  if (!reply.ok) throw new Error('the task has failed')
}

const queue = new Queue('work', process.env.REDIS_URL, {
  settings: { lockDuration: 3000, stalledInterval: 1000, maxStalledCount: 5 },
})
queue.on('error', console.error)
queue.process(work)

process.once('SIGTERM', async () => {
  await queue.close()
  process.exit(0)
})
