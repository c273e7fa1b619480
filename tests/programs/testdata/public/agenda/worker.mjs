import { setTimeout as sleep } from 'node:timers/promises'
import { MongoBackend } from '@agendajs/mongo-backend'
import { Agenda } from 'agenda'

const backend = new MongoBackend({ address: process.env.MONGODB_URI })
const agenda = new Agenda({ backend, processEvery: '1 second', defaultLockLifetime: 3000 })
agenda.on('error', error => console.error(error))

agenda.define('work', async job => {
  console.log(`begin ${job.attrs.data.id}`)
  await sleep(300)
  console.log(`end ${job.attrs.data.id}`)
})

process.on('SIGTERM', async () => {
  await agenda.drain()
  process.exit(0)
})
await agenda.start()
