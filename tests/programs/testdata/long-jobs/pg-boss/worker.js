// A pg-boss worker that stops gracefully, and then exits.
const PgBoss = require('pg-boss')

async function work(job) {
  const reply = await fetch(process.env.LOCKPROOF_WORK, { method: 'POST', body: job.data.id })
  if (!reply.ok) throw new Error('the task has failed')
}

async function main() {
  const boss = new PgBoss({ connectionString: process.env.DATABASE_URL, maintenanceIntervalSeconds: 1 })
  boss.on('error', console.error)
  await boss.start()
  await boss.work('work', { newJobCheckInterval: 500 }, work)

  process.once('SIGTERM', async () => {
    await boss.stop({ graceful: true, timeout: 30000 })
    process.exit(0)
  })
}

main()
