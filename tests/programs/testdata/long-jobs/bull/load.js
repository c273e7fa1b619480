// Submits a task twice a second, and prints its ID.
const { setTimeout: sleep } = require('node:timers/promises')
const Queue = require('bull')

async function main() {
  const queue = new Queue('work', process.env.REDIS_URL)
  for (;;) {
    const id = `t${Date.now()}`
    await queue.add({ id }, { attempts: 5 })
    console.log(id)
    await sleep(500)
  }
}

main()
