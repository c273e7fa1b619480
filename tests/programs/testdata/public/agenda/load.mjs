import { setTimeout as sleep } from 'node:timers/promises'
import { MongoBackend } from '@agendajs/mongo-backend'
import { Agenda } from 'agenda'

const agenda = new Agenda({ backend: new MongoBackend({ address: process.env.MONGODB_URI }) })
await agenda.ready
for (;;) {
  const id = `t${Date.now()}`
  await agenda.now('work', { id })
  console.log(id)
  await sleep(500)
}
