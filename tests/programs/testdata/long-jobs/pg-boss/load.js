// Submits a task twice a second, and prints its ID.
const { setTimeout: sleep } = require('node:timers/promises')
const PgBoss = require('pg-boss')

async function main() {
  const boss = new PgBoss({ connectionString: process.env.DATABASE_URL, noSupervisor: true, noScheduling: true })
  await boss.start()
  for (;;) {
    const id = `t${Date.now()}`
    await boss.send('work', { id }, { expireInSeconds: 3, retryLimit: 5 })
    console.log(id)
    await sleep(500)
  }
}

main()
