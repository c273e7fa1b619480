import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'bullmq'

const connection = { host: process.env.REDIS_HOST, port: Number(process.env.REDIS_PORT) }

async function work(job) {
  console.log(`begin ${job.data.id}`)
  await sleep(300)
  console.log(`end ${job.data.id}`)
}

const worker = new Worker('tasks', work, { connection, lockDuration: 2000, stalledInterval: 1000, maxStalledCount: 5 })
worker.on('error', error => console.error(error))

process.on('SIGTERM', async () => {
  await worker.close()
  process.exit(0)
})
