// A holder's packets are dropped. Its key expires and B acquires the lock, but onLockLost is not called.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import Redis from 'ioredis'
import { Mutex } from 'redis-semaphore'

const [host, port] = (process.env.SERVER ?? 'localhost:6379').split(':')
const password = process.env.SERVER_PASSWORD
const lockTimeout = 2000

async function run(partition) {
  let cut = false
  const proxy = net.createServer(client => {
    const server = net.connect(port, host).on('data', data => cut || client.write(data))
    client.on('data', data => cut || server.write(data))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')

  const key = randomUUID()
  let told = false
  const a = new Mutex(new Redis({ host: '127.0.0.1', port: proxy.address().port, password }), key, { lockTimeout, onLockLost: () => (told = true) })
  await a.acquire()
  cut = partition
  const b = new Mutex(new Redis({ host, port, password }), key, { lockTimeout, acquireTimeout: 3 * lockTimeout })
  if (await b.tryAcquire()) await sleep(10 * lockTimeout)
  return `A ${a.isAcquired && !told ? 'holds' : 'was told'}, B ${b.isAcquired ? 'holds' : 'does not'}`
}

const [control, seen] = await Promise.all([run(false), run(true)])
if (control === 'A holds, B does not' && seen === 'A holds, B holds') {
  console.log('control: while A was connected, it kept the lock and B did not get it')
  console.log("reproduced: B had held the lock for 10 times lockTimeout, and A's isAcquired was still true, without a call of onLockLost")
} else console.log(`not reproduced: ${seen}; control: ${control}`)
process.exit()
