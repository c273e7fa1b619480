import { setTimeout as sleep } from 'node:timers/promises'

export async function up(db) {
  console.log('migration begins')
  await db.schema.createTable('widgets').ifNotExists().addColumn('id', 'integer', c => c.primaryKey()).execute()
  await sleep(500)
  console.log('migration ends')
}
