import { setTimeout as sleep } from 'node:timers/promises'
import Queue from 'bee-queue'

const redis = { host: process.env.REDIS_HOST, port: Number(process.env.REDIS_PORT) }
const queue = new Queue('tasks', { redis, stallInterval: 2000 })
queue.on('error', error => console.error(error))

queue.process(async job => {
  console.log(`begin ${job.data.id}`)
  await sleep(300)
  console.log(`end ${job.data.id}`)
})
queue.checkStalledJobs(1000, error => error && console.error(error))

process.on('SIGTERM', async () => {
  await queue.close(30_000)
  process.exit(0)
})
