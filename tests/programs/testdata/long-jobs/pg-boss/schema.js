// Creates pg-boss's schema.
const PgBoss = require('pg-boss')

const boss = new PgBoss({ connectionString: process.env.DATABASE_URL, noSupervisor: true, noScheduling: true })
boss.start().then(() => process.exit(0))
