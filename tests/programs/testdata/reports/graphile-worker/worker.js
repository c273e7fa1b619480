const { setTimeout: sleep } = require('node:timers/promises')
const { run } = require('graphile-worker')

async function work({ id }) {
  console.log(`begin ${id}`)
  await sleep(300)
  console.log(`end ${id}`)
}

run({ connectionString: process.env.DATABASE_URL, pollInterval: 1000, taskList: { work } })
  .then(runner => runner.promise)
  .catch(error => {
    console.error(error)
    process.exit(1)
  })
