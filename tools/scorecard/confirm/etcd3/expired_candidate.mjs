// A is cut off after it has created its key, while it asks for older keys. Its lease expires, and B is elected.
// When A can ask again, it finds no older key, and is elected too.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import etcd3 from 'etcd3'

const server = process.env.SERVER ?? 'localhost:2379'
const [host, port] = server.split(':')
const ttl = 4

// Returns the address of a proxy. From the second request that contains name, it drops the connection's
// requests. It resets the connection when outage has returned.
async function proxy(name, outage) {
  let requests = 0
  const listener = net.createServer(client => {
    const upstream = net.connect(port, host).on('error', () => {})
    upstream.pipe(client).on('error', () => {})
    let cut = false
    client.on('data', data => {
      if (data.includes(name) && ++requests === 2) {
        cut = true
        outage().then(() => client.resetAndDestroy())
      }
      if (!cut) upstream.write(data)
    })
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${listener.address().port}`
}

// Returns the events of both candidates. A long outage lasts until B is elected, and a short one half a second.
async function run(long) {
  const name = randomUUID()
  const events = []
  const campaign = (who, hosts) =>
    new etcd3.Etcd3({ hosts }).election(name, ttl).campaign(who)
      .on('elected', () => events.push(`${who} elected`))
      .on('error', () => events.push(`${who} failed`))
  const outage = () => {
    const b = campaign('B', server)
    return long ? b.wait() : sleep(500)
  }
  campaign('A', await proxy(name, outage))
  await sleep(3000 * ttl)
  return events.join(', ')
}

const [control, seen] = await Promise.all([run(false), run(true)])
if (control === 'A elected' && seen.startsWith('B elected, A elected')) {
  console.log('control: after an outage of half a second, only A was elected')
  console.log(`reproduced: after an outage in which its lease expired, A was elected while B led (${seen})`)
} else console.log(`not reproduced: ${seen}; control: ${control}`)
process.exit()
