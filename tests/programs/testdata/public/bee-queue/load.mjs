import { setTimeout as sleep } from 'node:timers/promises'
import Queue from 'bee-queue'

const redis = { host: process.env.REDIS_HOST, port: Number(process.env.REDIS_PORT) }
const queue = new Queue('tasks', { redis, isWorker: false })
for (;;) {
  const id = `t${Date.now()}`
  await queue.createJob({ id }).retries(5).save()
  console.log(id)
  await sleep(500)
}
