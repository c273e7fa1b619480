// Submits a task twice a second, and prints its ID.
const { setTimeout: sleep } = require('node:timers/promises')
const { Queue } = require('bullmq')
const connection = require('./connection')

async function main() {
  const queue = new Queue('work', { connection })
  for (;;) {
    const id = `t${Date.now()}`
    await queue.add('work', { id }, { attempts: 5 })
    console.log(id)
    await sleep(500)
  }
}

main()
