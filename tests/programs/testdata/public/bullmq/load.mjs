import { setTimeout as sleep } from 'node:timers/promises'
import { Queue } from 'bullmq'

const queue = new Queue('tasks', { connection: { host: process.env.REDIS_HOST, port: Number(process.env.REDIS_PORT) } })
for (;;) {
  const id = `t${Date.now()}`
  await queue.add('work', { id }, { attempts: 5 })
  console.log(id)
  await sleep(500)
}
