import fs from 'node:fs/promises'
import path from 'node:path'
import { Kysely, MysqlDialect } from 'kysely'
import { FileMigrationProvider, Migrator } from 'kysely/migration'
import { createPool } from 'mysql2'

const db = new Kysely({ dialect: new MysqlDialect({ pool: createPool(process.env.DATABASE_URL) }) })
const provider = new FileMigrationProvider({ fs, path, migrationFolder: path.resolve('migrations') })

const { error } = await new Migrator({ db, provider }).migrateToLatest()
if (error) {
  console.error(error)
  process.exit(1)
}
await db.destroy()
