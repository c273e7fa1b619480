// One of three servers is down or silent, and nobody can acquire a free lock. Three databases stand for the servers.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import Redis from 'ioredis'
import Redlock from 'redlock'

const [host, port] = (process.env.SERVER ?? 'localhost:6379').split(',')[0].split(':')
const password = process.env.SERVER_PASSWORD
const ttl = 1000, wait = 30

async function run(fault, options) {
  let cut = false
  const sockets = []
  const proxy = net.createServer(client => {
    const server = net.connect(port, host).on('data', data => cut || client.write(data))
    sockets.push(client.on('data', data => cut || server.write(data)))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const servers = [{ host, port }, { host, port }, { host: '127.0.0.1', port: proxy.address().port }]
    .map((address, db) => new Redis({ ...address, db, password, ...options }).on('error', () => {}))
  await Promise.all(servers.map(server => once(server, 'ready')))
  if (fault === 'silent') cut = true
  if (fault === 'down') proxy.close(), sockets.forEach(socket => socket.destroy())
  await sleep(200)
  const acquire = new Redlock(servers).acquire([randomUUID()], ttl).then(() => 'acquired', e => e.message)
  return Promise.race([acquire, sleep(wait * 1000, 'waiting')])
}

const [control, silent, down, noQueue, silentNoQueue] = await Promise.all([run(), run('silent'), run('down'),
  run('down', { enableOfflineQueue: false }), run('silent', { enableOfflineQueue: false })])
console.log({ control, silent, down, noQueue, silentNoQueue })
if (control === 'acquired' && silent === 'waiting' && down === 'waiting') {
  console.log('control: with all three servers up, the lock was acquired')
  console.log(`reproduced: with one of three servers down, or silent, an acquire of a free lock had not returned after ${wait} leases`)
} else console.log('not reproduced')
process.exit()
