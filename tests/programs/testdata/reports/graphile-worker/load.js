const { setTimeout: sleep } = require('node:timers/promises')
const { makeWorkerUtils } = require('graphile-worker')

async function main() {
  const queue = await makeWorkerUtils({ connectionString: process.env.DATABASE_URL })
  for (;;) {
    const id = `t${Date.now()}`
    await queue.addJob('work', { id })
    console.log(id)
    await sleep(500)
  }
}

main()
