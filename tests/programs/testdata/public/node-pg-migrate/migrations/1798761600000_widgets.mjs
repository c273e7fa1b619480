import { setTimeout as sleep } from 'node:timers/promises'

export async function up(pgm) {
  console.log('migration begins')
  await pgm.db.query('CREATE TABLE IF NOT EXISTS widgets (id integer PRIMARY KEY)')
  await sleep(500)
  console.log('migration ends')
}
